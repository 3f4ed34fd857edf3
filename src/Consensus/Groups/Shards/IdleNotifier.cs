using RaftKv.Consensus.Groups.Replicas;
using RaftKv.Consensus.Groups.Turns;

namespace RaftKv.Consensus.Groups.Shards;

/// <summary>Calls back when no request of this node's callers is under way in a shard. Used by the shard's thread.</summary>
internal sealed class IdleNotifier(ReplicaTable replicas, FairQueue queue, RemoteGroups remotes)
{
    private readonly List<Action> _waiting = [];

    /// <summary>Adds a callback. It is called once, at the end of this turn or a later one.</summary>
    public void Add(Action idle) => _waiting.Add(idle);

    /// <summary>Called at the end of a turn.</summary>
    public void Check()
    {
        if (_waiting.Count == 0 || queue.HasWaiting)
            return;
        // Watches end first: they could wait for a long time.
        remotes.EndWatches();
        if (remotes.HasRequests)
            return;
        foreach (var replica in replicas)
        {
            replica.Reads.EndWatches();
            if (replica.Writes.Outstanding > 0 || replica.Reads.HasReads)
                return;
        }

        foreach (var idle in _waiting)
            idle();
        _waiting.Clear();
    }
}
