namespace RaftKv.Hosting.Backup;

/// <summary>Tells which backups with its id a cluster may remove. A recovery keeps the id, and the former members can go on beside it.</summary>
/// <remarks>Invariant: a cluster removes no backup of a later life, or of an earlier one that still writes (<c>OtherClustersTests</c>).</remarks>
internal static class ClusterLives
{
    /// <summary>Time without a backup, beyond the time to keep, after which former members count as gone.</summary>
    private static readonly TimeSpan MaxSilence = TimeSpan.FromDays(1);

    /// <summary>Returns the moments of the ended lives, and then those of this one, whose cluster time can be behind theirs.</summary>
    public static List<BackupMoment> FindOwn(IEnumerable<BackupMoment> moments, ClusterBackup backup, TimeSpan keep)
    {
        var (began, now) = (backup.RecoveredAt ?? DateTimeOffset.MinValue, backup.Clock.GetUtcNow());
        return
        [
            .. moments.GroupBy(m => m.Header.RecoveredAt ?? DateTimeOffset.MinValue)
                .Where(life => life.Key == began || (life.Key < began && !life.Any(IsRecent))).OrderBy(life => life.Key).SelectMany(life => life),
        ];

        bool IsRecent(BackupMoment moment) => moment.Header.Time > began && now - moment.Header.Time - MaxSilence < keep;
    }
}
