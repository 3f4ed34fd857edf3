using DotNext.Threading;
using RaftKv.Consensus.Groups.Shards;
using RaftKv.Engine;

namespace RaftKv.Consensus.Groups.Node;

/// <summary>Runs work on the threads of all shards.</summary>
internal static class ShardCalls
{
    /// <summary>
    /// Runs an action in a turn of each shard and waits until all have called back; false after the time limit, or if
    /// the node fails.
    /// </summary>
    public static async Task<bool> RunOnEachAsync(this Shard[] shards, Task nodeFailure, Action<Shard, Action> ask, TimeSpan atMost)
    {
        // Not disposed, because a shard may signal it after the wait has ended.
        var left = new AsyncCountdownEvent(shards.Length);
        foreach (var shard in shards)
            shard.Inbox.Post(() => ask(shard, () => left.Signal()));
        var all = left.WaitAsync().AsTask();
        Task ended = Task.WhenAny(all, nodeFailure);
        await ended.WaitAsync(atMost, Ambient.Time).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return all.IsCompleted;
    }
}
