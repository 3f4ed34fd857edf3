using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Engine.Io;
using RaftKv.Hosting.Settings;

namespace RaftKv.Hosting.Node;

/// <summary>Starts the <see cref="WarmUp"/> when the node has peers and is ready, and keeps balancing away from the node until its end.</summary>
/// <remarks>Invariant: after a warm-up that fails or hangs, the node serves and gets leaderships: <c>WarmUpTests</c>.</remarks>
/// <param name="runtime">The node.</param>
/// <param name="warmUp">The warm-up; null if the node needs none.</param>
/// <param name="firstReady">Completes when the node is ready for the first time.</param>
/// <param name="clock">Limits the waits.</param>
/// <param name="logger">Logs a failure.</param>
internal sealed partial class WarmUpKeeper(NodeRuntime runtime, Func<CancellationToken, Task>? warmUp, Task firstReady, TimeProvider clock,
    ILogger logger) : IKeeper
{
    private bool _hasRun;

    /// <summary>Maximum wait for the readiness, and then for the warm-up. A node that never becomes ready may still have to lead.</summary>
    public TimeSpan MaxWait { get; init; } = TimeSpan.FromSeconds(10);

    public bool IsDue(KeeperRound round) => !_hasRun && warmUp is not null && runtime.Members.Members.Count > 1 && HasRoom;

    private bool HasRoom => !DescriptorReserve.IsShort && runtime.Memory.Shortage is null
        && MemoryDefaults.Available - runtime.Memory.HeapCut - GC.GetTotalMemory(forceFullCollection: false) >= 2 * WarmUp.MaxHeapBytes;

    public async Task ReconcileAsync(KeeperRound round, CancellationToken cancellationToken)
    {
        runtime.SetWarmingUp(true);
        try
        {
            await firstReady.WaitAsync(MaxWait, clock, cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (cancellationToken.IsCancellationRequested || !HasRoom)
                return;
            _hasRun = true;
            var running = warmUp!(cancellationToken);
            await running.WaitAsync(MaxWait, clock, cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            runtime.SetWarmingUp(false);
            // The warm-up does not outlive its node.
            await running.ConfigureAwait(false);
        }
        catch (Exception e) when (!cancellationToken.IsCancellationRequested)
        {
            LogFailed(logger, e);
        }
        finally
        {
            runtime.SetWarmingUp(false);
        }
    }

    [LoggerMessage(585, LogLevel.Debug, "the warm-up is incomplete, so the first failover of this node can take longer")]
    private static partial void LogFailed(ILogger logger, Exception failure);
}
