using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Engine;

namespace RaftKv.Hosting;

/// <summary>Limits the waits for a node that has failed in a full heap, where any of its work may have been lost. Thread-safe.</summary>
/// <remarks>Invariant: its calls end and its stop returns, even if a shard never runs again (<c>FullHeapTests</c>).</remarks>
internal sealed class LostWork
{
    /// <summary>Maximum time for which a stop is awaited after the failure.</summary>
    public static readonly TimeSpan StopTime = TimeSpan.FromSeconds(10);

    /// <summary>Time in which the shards can end their requests. Only they know the id of a write, and whether it had no effect.</summary>
    private static readonly TimeSpan AnswerTime = TimeSpan.FromSeconds(3);

    /// <summary>The continuation of an ended call can be lost too, if the heap is full again.</summary>
    private const int MaxRounds = 20;

    private readonly TaskCompletionSource _outOfMemory = new(TaskCreationOptions.RunContinuationsAsynchronously);

    /// <summary>Waits for the failure of a node, and ends its remaining calls if the heap was full.</summary>
    public async Task EndCallsOnFailureAsync(NodeShutdown node, OpenCalls calls)
    {
        var reason = await node.Failure.ConfigureAwait(false);
        for (var rounds = 0; node.IsOutOfMemory && rounds < MaxRounds;)
        {
            try
            {
                _outOfMemory.TrySetResult();
                await Task.Delay(AnswerTime, Ambient.Time).ConfigureAwait(false);
                rounds = calls.EndAll(new(RefusalKind.Stopping, $"this node failed: {reason}")) ? rounds + 1 : MaxRounds;
            }
            catch (Exception e) when (FullHeap.IsCauseOf(e))
            {
                FullHeap.Pause();
            }
        }
    }

    /// <summary>Waits for the node's stop, and throws its exception. False if the stop has outlasted <see cref="StopTime"/>.</summary>
    public async Task<bool> TryWaitForStopAsync(Task stopped)
    {
        if (await Task.WhenAny(stopped, _outOfMemory.Task).ConfigureAwait(false) != stopped)
            await stopped.WaitAsync(StopTime, Ambient.Time).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (!stopped.IsCompleted)
            return false;
        await stopped.ConfigureAwait(false);
        return true;
    }
}
