using RaftKv.Consensus.Groups.Clock;
using RaftKv.Engine.State.Transactions;

namespace RaftKv.Consensus.Groups.Transactions;

/// <summary>
/// Votes that wait at the leader for their keys. A recovery does not cancel them: the transaction would begin again as the last of the
/// queue, and in a queue of more than a second none would commit. Used by the shard's thread only.
/// </summary>
/// <remarks>
/// Invariant: a vote that waits for a transaction in doubt is cancelled, so that its own keys in other groups become free (WaitingVoteTests).
/// </remarks>
internal sealed class WaitingVotes(ShardTime time)
{
    /// <summary>Nanoseconds for which a vote counts as waiting after a retry has begun. If it still waits, it is added again by then.</summary>
    private const long RetryTime = 100_000_000;

    private readonly Dictionary<VoteId, Waiting> _votes = [];
    private readonly HashSet<ulong> _keysInDoubt = [];

    public void Add(VoteId vote, List<ulong> keys)
    {
        if (!_votes.TryGetValue(vote, out var waiting))
            _votes.Add(vote, waiting = new Waiting([.. keys]));
        waiting.Until = long.MaxValue;
    }

    /// <summary>True if a vote waits, and no transaction in doubt holds one of its keys.</summary>
    public bool ShouldKeep(VoteId vote) =>
        _votes.TryGetValue(vote, out var waiting) && time.Now < waiting.Until && !_keysInDoubt.Overlaps(waiting.Keys);

    /// <summary>All waiting requests are being checked again. Votes that are not added again are forgotten.</summary>
    public void OnRetry()
    {
        foreach (var (vote, waiting) in _votes)
        {
            waiting.Until = Math.Min(waiting.Until, time.Now + RetryTime);
            if (waiting.Until <= time.Now)
                _votes.Remove(vote);
        }
    }

    /// <summary>Replaces the transactions that hold their keys although a recovery has had time to end them.</summary>
    public void SetInDoubt(IEnumerable<PreparedTransaction> transactions)
    {
        _keysInDoubt.Clear();
        if (_votes.Count > 0)
            _keysInDoubt.UnionWith(transactions.SelectMany(static t => t.Keys).Select(static key => key.Hash));
    }

    private sealed class Waiting(ulong[] keys)
    {
        public ulong[] Keys => keys;

        public long Until { get; set; }
    }
}
