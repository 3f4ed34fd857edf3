using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Hosting.Node;

namespace RaftKv.Hosting.Cluster;

/// <summary>Samples the readiness of the node, and logs its changes.</summary>
/// <param name="node">The node.</param>
/// <param name="explain">Returns the reason why the node is not ready.</param>
/// <param name="timer">Gets a request for an early round while the readiness can change.</param>
/// <param name="firstReady">Completed when the node is ready for the first time.</param>
/// <param name="logger">Logs the changes.</param>
internal sealed class ReadinessKeeper(OpenNode node, Func<string> explain, RoundTimer timer, TaskCompletionSource firstReady, ILogger logger)
    : IKeeper
{
    private readonly NodeReadiness _readiness = node.Runtime.Readiness;
    private readonly long _startedAt = node.Runtime.Now;

    // Nanoseconds after the start at which a node that was never ready logs the reason. The time doubles with each message.
    private long _lateAfter = 5_000_000_000;
    private bool _isMessageDue;

    /// <summary>Completes after the initial restore, before which the node serves no client.</summary>
    public required Task Restored { get; init; }

    public bool IsDue(KeeperRound round) => true;

    public Task ReconcileAsync(KeeperRound round, CancellationToken cancellationToken)
    {
        var isChanged = _readiness.Sample(node.Runtime.Now);
        if (!_readiness.IsStable || _isMessageDue)
            timer.RunSoon();
        // A node that never becomes ready has no change to log, so the reason is logged after some time.
        var isLate = !firstReady.Task.IsCompleted && round.Now - _startedAt >= _lateAfter;
        if (cancellationToken.IsCancellationRequested || !(isChanged || isLate || _isMessageDue))
            return Task.CompletedTask;
        _isMessageDue = _readiness.IsReady && !Restored.IsCompletedSuccessfully;
        if (_readiness.IsReady && node.Own.Current.IsFinal)
        {
            if (!_isMessageDue)
                NodeLog.Ready(logger, node.Directory.Identity.Name);
            firstReady.TrySetResult();
        }
        else
        {
            if (isLate)
                _lateAfter *= 2;
            NodeLog.NotReady(logger, node.Directory.Identity.Name, explain());
        }

        return Task.CompletedTask;
    }
}
