using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Engine.State.Commands.Transactions;

/// <summary>
/// Ends the reservation of a <see cref="ReserveKeysCommand"/>. As the last command of a batch, it marks the commit that the keys were reserved
/// for, and goes to each partition of that batch. Only the leader acts on it.
/// Result: Ok, and the number 0.
/// Body: id (8).
/// </summary>
public readonly ref struct EndReservationCommand : ICommand<EndReservationCommand>
{
    internal static CommandDefinition Definition { get; } = CommandDefinition.For<EndReservationCommand>(
        CommandKind.EndReservation, CommandTraits.ReadOnly | CommandTraits.Query | CommandTraits.InBatch | CommandTraits.IgnoresTransactions) with
    {
        ForClients = CommandDefinition.IsWellFormed<EndReservationCommand>,
    };

    /// <summary>The id for a batch that passes the reservations, while a later batch of its chain ends the caller's one.</summary>
    public const ulong None = 0;

    public ulong Id { get; private init; }

    public static void Encode(PooledBuffer into, ulong id)
    {
        into.WriteEnvelope(CommandKind.EndReservation);
        into.WriteUInt64(id);
    }

    public static bool TryRead(ReadOnlySpan<byte> body, out EndReservationCommand command)
    {
        var reader = new ByteReader(body);
        var isValid = reader.TryReadUInt64(out var id) && reader.AtEnd;
        command = new EndReservationCommand { Id = id };
        return isValid;
    }

    void ICommand<EndReservationCommand>.Apply(CommandContext context) => context.Reply.WriteNumber(0);
}
