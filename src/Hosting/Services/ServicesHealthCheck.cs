using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace RaftKv.Hosting;

/// <summary>Reports the <see cref="ServiceProblems"/> of this process. It sends no request.</summary>
internal sealed class ServicesHealthCheck(Tenants.TenantDirectory tenants) : IHealthCheck
{
    /// <summary>Number of services in the description. The data has all.</summary>
    private const int MaxDescribed = 5;

    public Task<HealthCheckResult> CheckHealthAsync(HealthCheckContext context, CancellationToken cancellationToken = default) =>
        Task.FromResult(Check());

    /// <summary>Adds the waiting services to another result, and keeps its status.</summary>
    public HealthCheckResult AppendTo(HealthCheckResult result) => Check() is { Status: not HealthStatus.Healthy } services
        ? new(result.Status, $"{result.Description}; {services.Description}", data: services.Data)
        : result;

    private HealthCheckResult Check()
    {
        var problems = tenants.Parts.Clients.Context!.Problems.List();
        if (problems.Count == 0)
            return HealthCheckResult.Healthy("no service waits");
        var description = string.Join("; ", problems.Take(MaxDescribed).Select(p => $"{p.Service}: {p.Reason.TrimEnd('.')}"))
            + (problems.Count > MaxDescribed ? $"; {problems.Count} services wait in all" : "");
        return HealthCheckResult.Degraded(description, data: problems.ToDictionary(p => p.Service, p => (object)p.Reason));
    }
}
