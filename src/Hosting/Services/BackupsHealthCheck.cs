using Microsoft.Extensions.Diagnostics.HealthChecks;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Settings;

namespace RaftKv.Hosting;

/// <summary>Reports the age of the cluster's newest restore point, and the problems of its archive. It sends no request.</summary>
internal sealed class BackupsHealthCheck(RaftKvNode? node, TimeSpan? maxAge) : IHealthCheck
{
    /// <summary>A daily backup stays below this age, also on a day of 25 hours.</summary>
    private static readonly TimeSpan MaxAgeWithoutArchive = TimeSpan.FromHours(26);

    public Task<HealthCheckResult> CheckHealthAsync(HealthCheckContext context, CancellationToken cancellationToken = default) =>
        Task.FromResult(node is null ? HealthCheckResult.Degraded("only an instance with a node knows the backups; ask one of those")
            : node.Describe().Backups is { } backups && !node.Failure.IsCompleted ? Check(backups, maxAge)
            : HealthCheckResult.Degraded($"node {node.Name} knows no backups: it does not run, or the cluster's upgrade is not complete"));

    internal static HealthCheckResult Check(BackupDescription backups, TimeSpan? maxAge)
    {
        List<string> problems = [.. backups.Problems];
        if ((maxAge ?? (backups.ArchiveAgeSeconds is null ? MaxAgeWithoutArchive : null)) is { } limit && backups.AgeSeconds > limit.TotalSeconds)
            problems.Add($"the allowed age is {QuantityText.OfTime(limit)}");
        var description = string.Join("; ", problems.Prepend(backups.Summarize()));
        if (backups.AgeSeconds is not { } age)
            return HealthCheckResult.Degraded(description);
        var data = new Dictionary<string, object> { ["ageSeconds"] = age };
        return new(problems.Count == 0 ? HealthStatus.Healthy : HealthStatus.Degraded, description, data: data);
    }
}
