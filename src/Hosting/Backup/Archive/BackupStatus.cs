using RaftKv.Hosting.Cluster;

namespace RaftKv.Hosting.Backup;

/// <summary>Decides what operators are told of the cluster's backups.</summary>
/// <remarks>Invariant: the end of an archive stays a problem on every node until other backups replace it (<c>SharedArchiveTests</c>).</remarks>
internal static class BackupStatus
{
    /// <summary>Minimum time for which the end of an archive is reported. It outlasts a weekend.</summary>
    private static readonly TimeSpan MinNotice = TimeSpan.FromDays(3);

    /// <summary>Returns the age of an archive's newest restore point from which operators should know of it.</summary>
    public static TimeSpan UnusualAgeOf(TimeSpan interval) => TimeSpan.FromMinutes(10) + (2 * interval);

    public static BackupDescription Describe(IBackupRegistry registry, string? cluster = null)
    {
        var (record, now) = (registry.Known, registry.Now);
        var present = record.Archives.Where(entry => IsPresent(registry, entry)).ToList();
        var working = present.FindAll(entry => registry.IsWorking(entry.Node));
        var archived = RecordedPoint.NewestOf(record.Archives.Select(entry => entry.Newest));
        var newest = RecordedPoint.NewestOf(archived, record.Manual);
        var age = SecondsSince(archived?.ClusterTime ?? record.Archives.Min(entry => (DateTimeOffset?)entry.Since));
        List<string> problems = [.. working.Where(entry => entry.Problem is not null).Select(entry => $"node {entry.Node}: {entry.Problem}")];
        if (present.Count == 0 && record.Archives.MaxBy(entry => entry.Newest?.ClusterTime) is { } last)
            problems.Add($"no node keeps the archive in {last.Place} any more; give the nodes the setting archive (ArchiveDirectory)");
        else if (present.Count > 0 && working.Count == 0)
            problems.Add($"the archive waits for {string.Join(" or ", present.Select(entry => entry.Node))}, because no other node has its setting");
        else if (present.Count > 0 && age > UnusualAgeOf(present.Min(entry => entry.Interval)).TotalSeconds)
            problems.Add($"the archive has had no new restore point for {age / 60} min");
        return new()
        {
            Cluster = cluster,
            NewestRestorePoint = newest?.Time,
            AgeSeconds = SecondsSince(newest?.ClusterTime),
            ArchiveAgeSeconds = age,
            Writers = [.. working.Where(entry => entry.IsWriter).Select(entry => entry.Node)],
            Standbys = [.. working.Where(entry => !entry.IsWriter).Select(entry => entry.Node)],
            Problems = problems,
        };

        long? SecondsSince(DateTimeOffset? time) => time is { } then ? Math.Max(0, (long)(now - then).TotalSeconds) : null;
    }

    /// <summary>Records a backup of all tenants outside an archive. It takes the place of an archive that has ended some days ago.</summary>
    public static Task RecordManualAsync(IBackupRegistry registry, RecordedPoint point, CancellationToken cancellationToken) =>
        registry.TryUpdateAsync(record => Task.FromResult(record with
        {
            Archives = record.Archives.All(entry => !IsPresent(registry, entry) && entry.AgeAt(registry.Now) >= entry.Interval + MinNotice)
                ? [] : record.Archives,
            Manual = RecordedPoint.NewestOf(record.Manual, point),
        }), cancellationToken);

    private static bool IsPresent(IBackupRegistry registry, ArchiveEntry entry) => !entry.IsRetired && registry.IsMember(entry.Node);
}
