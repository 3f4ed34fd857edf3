using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Transactions;

namespace RaftKv.Hosting.Cluster;

/// <summary>
/// Ends all transactions of a survivor. The groups' own recovery would wait for ever for a group that the survivor does not know, or that is too
/// far behind to cancel a vote. Here, such a vote counts as no, unless a group remembers the commit.
/// </summary>
internal sealed class SurvivorTransactions(SurvivorGroups groups)
{
    private const int ForgottenPerEntry = 1000;

    /// <summary>Returns the partitions that had prepared writes.</summary>
    public async Task<HashSet<uint>> EndAllAsync()
    {
        var prepared = await groups.CollectAsync(m => m.Prepared.Select(t => (Part: t, IsFenced: m.IsFenced(t)))).ConfigureAwait(false);
        var committed = (await groups.CollectAsync(m => m.Committed).ConfigureAwait(false)).Select(t => t.Transaction).ToHashSet();
        foreach (var parts in prepared.OrderBy(p => !p.Part.IsHome).GroupBy(p => p.Part.Transaction))
        {
            var isCommitted = committed.Contains(parts.Key) || await HasAllVotesAsync(parts.First().Part).ConfigureAwait(false);
            foreach (var (part, isFenced) in parts)
            {
                await groups.ApplyAsync(new(part.Vote.Group, 0), into =>
                {
                    if (isCommitted && isFenced)
                        EndTransactionsCommand.EncodeCommit(into, part.Vote, ulong.MaxValue);
                    else
                        Encode(into, [part], isCommitted ? TransactionEnding.Committed : TransactionEnding.Aborted);
                }).ConfigureAwait(false);
            }
        }

        var remembered = await groups.CollectAsync(m => m.Committed).ConfigureAwait(false);
        foreach (var some in remembered.GroupBy(t => t.Vote.Group).SelectMany(ofGroup => ofGroup.Chunk(ForgottenPerEntry)))
            await groups.ApplyAsync(new(some[0].Vote.Group, 0), into => Encode(into, some, TransactionEnding.Forgotten)).ConfigureAwait(false);
        return [.. prepared.SelectMany(p => p.Part.ListPartitions())];
    }

    private static void Encode(PooledBuffer into, PreparedTransaction[] parts, TransactionEnding ending)
    {
        EndTransactionsCommand.Encode(into);
        foreach (var part in parts)
            EndTransactionsCommand.Add(into, part.Vote, ending);
    }

    /// <param name="part">The part of the home, if that is prepared. Otherwise the home has ended the transaction, or has never voted.</param>
    private async Task<bool> HasAllVotesAsync(PreparedTransaction part)
    {
        foreach (var vote in part.IsHome ? part.Others : [part.Transaction])
        {
            if (groups.Map.Find(vote.Group) is null)
                return false;
            var answer = await groups.ApplyAsync(new(vote.Group, 0), into => SettleTransactionCommand.Encode(into, vote, aborts: false))
                .ConfigureAwait(false);
            if (SettleTransactionCommand.ReadResult(answer.Result) is not (TransactionOutcome.Prepared or TransactionOutcome.Committed))
                return false;
        }

        return true;
    }
}
