using System.Buffers.Binary;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Transactions;

namespace RaftKv.Engine.State.Commands.Transactions;

/// <summary>The answer to a <see cref="ReserveKeysCommand"/>.</summary>
public enum ReservationAnswer
{
    /// <summary>The node does not lead the group, or has too many reservations.</summary>
    Refused = 0,

    Granted = 1,

    /// <summary>The caller should ask again. Its age keeps its place.</summary>
    NotYet = 2,
}

/// <summary>
/// Asks the leader to keep keys of a partition unchanged for one attempt of a transaction. The state machine knows no reservations, and answers
/// <see cref="ReservationAnswer.Refused"/>. A leader replaces that answer: see <c>KeyReservations</c>.
/// Result: Ok, and the <see cref="ReservationAnswer"/> as a number.
/// Body: id (8), age (4), duration (4), the <see cref="KeyCover"/> of the reads, that of the writes.
/// </summary>
public readonly ref struct ReserveKeysCommand : ICommand<ReserveKeysCommand>
{
    internal static CommandDefinition Definition { get; } = CommandDefinition.For<ReserveKeysCommand>(
        CommandKind.ReserveKeys, CommandTraits.ReadOnly | CommandTraits.Query | CommandTraits.IgnoresTransactions) with
    {
        ForClients = CommandDefinition.IsWellFormed<ReserveKeysCommand>,
    };

    /// <summary>Maximum of <see cref="Duration"/>. It is half the default timeout of the writes that wait.</summary>
    public const uint MaxDuration = 2_500;

    private const uint MaxReaderAge = 2_000, MaxReaderDuration = 500;

    /// <summary>A random number of the attempt.</summary>
    public ulong Id { get; init; }

    /// <summary>Milliseconds since the transaction began, without its last run.</summary>
    public uint Age { get; init; }

    /// <summary>Milliseconds from the answer until the reservation ends by itself.</summary>
    public uint Duration { get; init; }

    public KeyCover Reads { get; init; }

    public KeyCover Writes { get; init; }

    public static bool TryRead(ReadOnlySpan<byte> body, out ReserveKeysCommand command)
    {
        command = default;
        var reader = new ByteReader(body);
        if (!reader.TryReadUInt64(out var id) || !reader.TryReadUInt32(out var age) || !reader.TryReadUInt32(out var duration)
            || KeyCover.Read(ref reader) is not { } reads || KeyCover.Read(ref reader) is not { } writes)
            return false;
        command = new ReserveKeysCommand { Id = id, Age = age, Duration = duration, Reads = reads, Writes = writes };
        return reader.AtEnd && duration <= MaxDuration;
    }

    /// <summary>Lowers the age and the duration for a caller that may only read. Returns false if the body is malformed or names writes.</summary>
    public static bool TryLimitToReader(Span<byte> body)
    {
        if (!TryRead(body, out var command) || command.Writes.Count > 0)
            return false;
        BinaryPrimitives.WriteUInt32LittleEndian(body[sizeof(ulong)..], Math.Min(command.Age, MaxReaderAge));
        BinaryPrimitives.WriteUInt32LittleEndian(body[(sizeof(ulong) + sizeof(uint))..], Math.Min(command.Duration, MaxReaderDuration));
        return true;
    }

    /// <summary>Replaces the answer in the result of the state machine.</summary>
    public static void SetAnswer(PooledBuffer result, ReservationAnswer answer)
    {
        result.SetLength(CommandResult.HeadSize);
        result.WriteInt64((long)answer);
    }

    public void Encode(PooledBuffer into)
    {
        into.WriteEnvelope(CommandKind.ReserveKeys);
        into.WriteUInt64(Id);
        into.WriteUInt32(Age);
        into.WriteUInt32(Duration);
        Reads.Write(into);
        Writes.Write(into);
    }

    void ICommand<ReserveKeysCommand>.Apply(CommandContext context) => context.Reply.WriteNumber((long)ReservationAnswer.Refused);
}
