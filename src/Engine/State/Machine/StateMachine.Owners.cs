using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Engine.State.Machine;

public sealed partial class StateMachine
{
    /// <summary>
    /// Returns the partition whose tenant pays for the time of a command. Call it before the command is applied. An expiry belongs to the first
    /// record that is due, and an end of transactions to the largest one.
    /// </summary>
    public uint FindPayer(ReadOnlySpan<byte> command) => command.Length < CommandEnvelope.Size ? 0 : CommandEnvelope.Kind(command) switch
    {
        CommandKind.ExpireDue => FindFirstExpiring(command),
        CommandKind.EndTransactions => EndTransactionsCommand.FindLargestPartition(command, State.Group, _context.Prepared),
        _ => CommandEnvelope.Partition(command),
    };

    private uint FindFirstExpiring(ReadOnlySpan<byte> command)
    {
        var cursor = _context.Expired.Cursor;
        ExpireDueCommand.MoveToStart(command, cursor);
        return State.TryMoveToNextExpiry(long.MaxValue, cursor) ? cursor.Space.Partition : 0;
    }
}
