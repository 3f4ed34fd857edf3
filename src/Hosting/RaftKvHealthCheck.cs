using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace RaftKv.Hosting;

/// <summary>Reports the health of this process's node. It reads the node's state and sends no request.</summary>
/// <remarks>
/// Invariant: only the failure of this node is unhealthy, never the loss of a quorum: <c>HealthCheckTests</c>. A liveness probe
/// would otherwise restart all nodes when most of them are down.
/// </remarks>
internal sealed class RaftKvHealthCheck(RaftKvNode node) : IHealthCheck
{
    public Task<HealthCheckResult> CheckHealthAsync(HealthCheckContext context, CancellationToken cancellationToken = default) =>
        Task.FromResult(Check());

    private HealthCheckResult Check()
    {
        // A liveness probe must not restart a removed node, which would join again.
        if (node.Failure.IsCompleted)
            return new(node.AwaitsStop ? HealthStatus.Degraded : HealthStatus.Unhealthy, $"node {node.Name} has failed: {node.Failure.Result}");
        var readiness = node.DescribeReadiness();
        return readiness.Ready
            ? HealthCheckResult.Healthy($"node {node.Name} is ready")
            : HealthCheckResult.Degraded($"node {node.Name} is not ready: {readiness.Explain(node.Describe())}");
    }
}
