using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace RaftKv.Hosting;

/// <summary>Reports the health of this process's node. It reads the node's state and sends no request.</summary>
/// <remarks>
/// Invariant: only the failure of this node is unhealthy, never the loss of a quorum: <c>HealthCheckTests</c>. A liveness probe
/// would otherwise restart all nodes when most of them are down.
/// Invariant: a background service that waits does not change the status: <c>BackgroundServiceTests</c>. A readiness probe would otherwise
/// take all instances from all tenants because of one.
/// </remarks>
internal sealed class RaftKvHealthCheck(RaftKvNode node) : IHealthCheck
{
    /// <summary>Number of services in the description. The data has all.</summary>
    private const int MaxDescribed = 5;

    public Task<HealthCheckResult> CheckHealthAsync(HealthCheckContext context, CancellationToken cancellationToken = default)
    {
        var (result, problems) = (Check(), node.DefaultTenant.Queues!.Problems.List());
        var description = result.Description + string.Concat(problems.Take(MaxDescribed).Select(p => $"; {p.Service}: {p.Reason.TrimEnd('.')}"))
            + (problems.Count > MaxDescribed ? $"; {problems.Count} services wait in all" : "");
        return Task.FromResult(new HealthCheckResult(result.Status, description, data: problems.ToDictionary(p => p.Service, p => (object)p.Reason)));
    }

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
