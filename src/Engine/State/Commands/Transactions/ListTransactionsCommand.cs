using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Transactions;

namespace RaftKv.Engine.State.Commands.Transactions;

/// <summary>
/// Read-only: lists the group's transactions. For partition 0. No body.
/// Result: Ok and the number of committed transactions on record (8). While there are any, other groups may still need the
/// outcome, and this group must not be removed. Then the prepared transactions, the oldest first, 1,000 at most: their number,
/// then for each a length (4), the vote (20) and the <see cref="PreparedTransaction"/>.
/// </summary>
public static class ListTransactionsCommand
{
    internal static CommandDefinition Definition { get; } =
        new(CommandKind.ListTransactions, CommandTraits.ReadOnly | CommandTraits.Query | CommandTraits.IgnoresTransactions, TryApply);

    private const int MaxListed = 1000;

    public static void Encode(PooledBuffer into) => into.WriteEnvelope(CommandKind.ListTransactions);

    /// <summary>Reads the prepared transactions of a result that is Ok.</summary>
    /// <exception cref="InvalidDataException">It is no such result.</exception>
    public static IReadOnlyList<PreparedTransaction> ReadPrepared(in CommandResult result)
    {
        var found = new List<PreparedTransaction>();
        var reader = new ByteReader(result.Body[sizeof(long)..]);
        for (var whole = reader.TryReadLength(out var count); found.Count < count;)
        {
            whole = whole && reader.TryReadUInt32(out var length) && VoteId.TryRead(ref reader, out var vote)
                && reader.TryReadExactly((int)length, out var bytes) && Add(vote, bytes);
            if (!whole)
                throw CommandResult.InvalidResult();
        }

        return found;

        bool Add(VoteId vote, ReadOnlySpan<byte> bytes)
        {
            found.Add(PreparedTransaction.Read(vote, bytes));
            return true;
        }
    }

    private static bool TryApply(CommandContext context, ReadOnlySpan<byte> body)
    {
        if (!body.IsEmpty)
            return false;
        context.Reply.WriteNumber(context.Prepared.CommittedCount);
        var listed = context.Prepared.All.OrderBy(t => t.Since).ThenBy(t => t.Vote.Session).ThenBy(t => t.Vote.Sequence).Take(MaxListed).ToList();
        context.Reply.Buffer.WriteLength(listed.Count);
        using var bytes = new PooledBuffer();
        foreach (var transaction in listed)
        {
            bytes.Clear();
            // The list of held keys can be long, and their hashes help no reader.
            (transaction with { Keys = [], Locks = [], Ranges = null }).Write(bytes);
            context.Reply.Buffer.WriteUInt32((uint)bytes.Length);
            transaction.Vote.Write(context.Reply.Buffer);
            context.Reply.Buffer.Write(bytes.Span);
        }

        return true;
    }
}
