namespace RaftKv.Hosting.Backup;

/// <summary>Recognizes backups of a cluster that runs on copies of this cluster's disks, and so has the same id and the same node names.</summary>
internal static class ClusterCopies
{
    /// <summary>Time without a backup, beyond its interval, after which the other cluster counts as gone.</summary>
    private static readonly TimeSpan MaxSilence = TimeSpan.FromDays(1);

    /// <summary>Returns the name of a recent file that shows such a cluster; null if there is none.</summary>
    /// <param name="moments">Moments with this cluster's id, oldest first.</param>
    /// <param name="record">The record as it was after the listing of the moments.</param>
    /// <param name="now">Log time of the meta group.</param>
    public static string? FindFile(IReadOnlyList<BackupMoment> moments, BackupsRecord record, DateTimeOffset now)
    {
        foreach (var entry in record.Archives)
        {
            BackupMoment? last = null;
            foreach (var moment in moments.Where(m => m.Before is not null && m.Header.Archive == entry.Node))
            {
                // A node records each file before it writes the next one, and continues one chain at a time.
                var continued = moment.Before!.Header.ClusterTime;
                var isUnrecorded = continued > (entry.Newest?.ClusterTime ?? entry.Since);
                var isOverlapping = last is not null && last.First.Path != moment.First.Path && continued < last.Header.ClusterTime;
                if ((isUnrecorded || isOverlapping) && now - moment.ClusterTime < MaxSilence + entry.Interval)
                    return moment.Backup.Name;
                last = moment;
            }
        }

        return null;
    }
}
