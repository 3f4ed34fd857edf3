using System.IO.Hashing;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Batches;

/// <summary>
/// Requires that a script which writes a key has seen no earlier time than the scripts that wrote it before. Times are microseconds.
/// Result: Ok; or ConditionFailed and the later time.
/// Body: first time that the script has seen (8), last one (8), horizon (8), <see cref="IsRepeated"/> (1), key (length, bytes).
/// </summary>
/// <remarks>
/// The keys of a group share 4,096 records in <see cref="Keyspace.System"/>, under <c>time/</c> and a number (2). Each has the four latest times
/// (8), latest first, with a fingerprint of their key (4). A key that is missing in a full record has at most its earliest time.
/// </remarks>
public readonly ref struct OrderTimeCommand : ICommand<OrderTimeCommand>
{
    private const int Records = 4096, Slots = 4;

    internal static CommandDefinition Definition { get; } = CommandDefinition.For<OrderTimeCommand>(
        CommandKind.OrderTime, CommandTraits.InBatch | CommandTraits.IgnoresTransactions | CommandTraits.NeedsNoSpace) with
    {
        ReadKeys = static body => TryRead(body, out var command) ? new CommandKeys(command.Key) : default,
    };

    public long First { get; init; }

    public long Last { get; init; }

    /// <summary>A later time than this one comes from a wrong clock, and is forgotten.</summary>
    public long Horizon { get; init; }

    /// <summary>True if the script has run before, and so has reserved its keys. The times of other keys cannot refuse it then.</summary>
    public bool IsRepeated { get; init; }

    public ReadOnlySpan<byte> Key { get; init; }

    public static bool TryRead(ReadOnlySpan<byte> body, out OrderTimeCommand command)
    {
        var reader = new ByteReader(body);
        var isValid = reader.TryReadInt64(out var first) & reader.TryReadInt64(out var last) & reader.TryReadInt64(out var horizon)
            & reader.TryReadByte(out var isRepeated) & reader.TryReadBytes(out var key) && reader.AtEnd && isRepeated <= 1;
        command = new OrderTimeCommand { First = first, Last = last, Horizon = horizon, IsRepeated = isRepeated == 1, Key = key };
        return isValid;
    }

    public void Encode(PooledBuffer into)
    {
        into.WriteEnvelope(CommandKind.OrderTime);
        into.WriteInt64(First);
        into.WriteInt64(Last);
        into.WriteInt64(Horizon);
        into.WriteByte(IsRepeated ? (byte)1 : (byte)0);
        into.WriteBytes(Key);
    }

    // A vote stores its time at once. If its transaction is aborted, that costs another script at most one run.
    void ICommand<OrderTimeCommand>.Apply(CommandContext context)
    {
        var wasStaging = context.Staged.Suspend();
        try
        {
            Apply(context);
        }
        finally
        {
            context.Staged.Resume(wasStaging);
        }
    }

    private void Apply(CommandContext context)
    {
        var hash = XxHash3.HashToUInt64(Key, context.PartitionNumber);
        var (number, fingerprint, value) = (hash % Records, (uint)(hash >> 32), context.Scratch);
        ReadOnlySpan<byte> name = [.. "time/"u8, (byte)(number >> 8), (byte)number];
        value.Clear();
        context.Staged.Read(Keyspace.System, name, value, out _);
        Span<(long Time, uint Fingerprint)> others = stackalloc (long, uint)[Slots + 1];
        var (count, latest) = (0, long.MinValue);
        for (var reader = new ByteReader(value.Span); reader.TryReadInt64(out var time) && reader.TryReadUInt32(out var owner);)
        {
            if (time <= Horizon && owner == fingerprint)
                latest = time;
            else if (time <= Horizon)
                others[count++] = (time, owner);
        }

        if (count == Slots && !IsRepeated)
            latest = others[Slots - 1].Time;
        // A transaction that votes again finds its own time.
        if (First < latest && latest != Last)
        {
            context.Reply.Write(ResultStatus.ConditionFailed);
            context.Reply.Buffer.WriteInt64(latest);
            return;
        }

        others[count++] = (Math.Max(First, Last), fingerprint);
        others[..count].Sort(static (a, b) => b.CompareTo(a));
        value.Clear();
        foreach (var (time, owner) in others[..Math.Min(count, Slots)])
        {
            value.WriteInt64(time);
            value.WriteUInt32(owner);
        }

        context.Records.WriteUncached(name, value.Span);
        context.Reply.Write(ResultStatus.Ok);
    }
}
