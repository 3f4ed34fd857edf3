using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Transactions;

namespace RaftKv.Engine.State.Commands.Transactions;

/// <summary>
/// Returns the group's outcome of a transaction, and makes it final: a missing vote will never be given. For partition 0.
/// Repeating the command does no harm.
/// Result: Ok and the <see cref="TransactionOutcome"/> (1).
/// Body: session (8) and sequence (8) of the group's vote; whether to abort the transaction if it is prepared here (1). Only the
/// home group may abort it.
/// Invariant: a group votes once. After this command, a late vote is cancelled (<c>TransactionCommandTests</c>,
/// <c>CommitProtocolTests</c>).
/// </summary>
public static class SettleTransactionCommand
{
    internal static CommandDefinition Definition { get; } = new(
        CommandKind.SettleTransaction,
        CommandTraits.ChangesSeveral | CommandTraits.NeedsNoSpace | CommandTraits.IgnoresTransactions | CommandTraits.ChangesTransactions
            | CommandTraits.Internal | CommandTraits.Urgent,
        TryApply);

    public static void Encode(PooledBuffer into, VoteId vote, bool aborts)
    {
        into.WriteEnvelope(CommandKind.SettleTransaction);
        into.WriteUInt64(vote.Session);
        into.WriteUInt64(vote.Sequence);
        into.WriteByte(aborts ? (byte)1 : (byte)0);
    }

    /// <summary>Reads the vote of an encoded command. False for a command of another kind.</summary>
    public static bool TryReadCommand(ReadOnlySpan<byte> command, uint group, out VoteId vote)
    {
        vote = default;
        if (CommandEnvelope.Kind(command) != CommandKind.SettleTransaction)
            return false;
        var reader = new ByteReader(command[CommandEnvelope.Size..]);
        var isRead = reader.TryReadUInt64(out var session) & reader.TryReadUInt64(out var sequence);
        vote = new VoteId(group, session, sequence);
        return isRead;
    }

    /// <summary>Writes the result with which a leader answers a command that it does not propose.</summary>
    public static void WriteNotSettled(PooledBuffer result)
    {
        CommandResult.Write(result, ResultStatus.Ok);
        result.WriteByte((byte)TransactionOutcome.NotSettled);
    }

    public static TransactionOutcome ReadResult(in CommandResult result) => (TransactionOutcome)result.Body[0];

    /// <summary>
    /// Sets <see cref="CommandContext.VoteToResolve"/> if only the vote's session knows the outcome. The state machine then completes
    /// the result.
    /// </summary>
    private static bool TryApply(CommandContext context, ReadOnlySpan<byte> body)
    {
        var reader = new ByteReader(body);
        if (!reader.TryReadUInt64(out var session) || !reader.TryReadUInt64(out var sequence) || sequence == 0 || !reader.TryReadByte(out var aborts)
            || aborts > 1 || !reader.AtEnd)
            return false;
        var vote = new VoteId(context.Group, session, sequence);
        var outcome = context.Prepared.FindOutcome(vote);
        if (outcome == TransactionOutcome.Prepared && aborts == 1)
        {
            context.Prepared.End(vote, isCommitted: false);
            outcome = TransactionOutcome.Aborted;
        }

        context.Reply.Write(ResultStatus.Ok);
        context.Reply.Buffer.WriteByte((byte)(outcome ?? TransactionOutcome.Forgotten));
        if (outcome is null)
            context.VoteToResolve = vote;
        return true;
    }
}
