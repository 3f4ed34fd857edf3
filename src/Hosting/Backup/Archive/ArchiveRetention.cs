using Microsoft.Extensions.Logging;
using RaftKv.Hosting.Settings;

namespace RaftKv.Hosting.Backup;

/// <summary>Removes the expired chains of a node's archive: those before a full backup that is older than the time to keep.</summary>
/// <remarks>
/// Tests of all invariants: <c>ArchiveKeeperTests</c>.
/// Invariant: every moment within <see cref="ArchiveOptions.Keep"/> can be restored, also after a failed removal.
/// Invariant: a chain is removed only when all of a later full backup has just been read and is sound. So the last sound chain stays.
/// Invariant: the last chain with the keys of a lost group stays as long as the moments that lack them.
/// Invariant: a file whose header cannot be read is never removed, and never the reason for a removal.
/// </remarks>
internal sealed partial class ArchiveRetention(ArchiveOptions options, ClusterBackup backup, ILogger logger)
{
    /// <summary>
    /// Maximum time between two moments that counts for the age of earlier ones, unless the interval is longer. If the only node was off, its
    /// wall clock alone tells for how long, and it can be wrong.
    /// </summary>
    private static readonly TimeSpan MaxGap = TimeSpan.FromDays(1);

    private readonly long _startedAt = backup.Clock.GetTimestamp();
    private HashSet<string> _unreadable = [];
    private bool _hasLoggedVersions;

    /// <summary>Why the last attempt has left expired backups; null if it has not. A new reason is logged.</summary>
    public string? Problem
    {
        get;
        set
        {
            if (value is not null && value != field)
                LogNotRemoved(logger, options.Directory, value);
            field = value;
        }
    }

    /// <summary>Removes the expired chains, and returns their bytes. A failure of the directory becomes the <see cref="Problem"/>.</summary>
    /// <param name="directory">The archive's directory.</param>
    /// <param name="own">The moments of this node and of the writers before it.</param>
    /// <param name="continued">Id of the backup that the next increment continues; null if there is none.</param>
    /// <param name="stalled">Age of the newest moment if the disk is full; otherwise null.</param>
    /// <param name="cancellationToken">Ends the call.</param>
    /// <exception cref="RaftKvException">The cluster did not tell its time, and the disk is not full.</exception>
    public async Task<long> RemoveExpiredAsync(
        BackupDirectory directory, List<BackupMoment> own, Guid? continued, TimeSpan? stalled, CancellationToken cancellationToken)
    {
        var removed = 0L;
        string? problem = null;
        try
        {
            await LogUnreadableFilesAsync(directory, cancellationToken).ConfigureAwait(false);
            foreach (var first in await FindOldFullBackupsAsync(own, stalled, cancellationToken).ConfigureAwait(false))
            {
                // A chain that a wrong clock has put between others stays as long as its last moment.
                var kept = own.Where((m, i) => i >= first || m.Header.Id == continued).Select(m => m.First.Path).ToHashSet();
                kept.UnionWith(FindLastBeforeLosses(own, first).Select(m => m.First.Path));
                var expired = own.GroupBy(m => m.First.Path).Where(chain => !kept.Contains(chain.Key)).ToList();
                if (expired.Count > 0 && await FindDamageAsync(directory, own[first].Backup, cancellationToken).ConfigureAwait(false) is { } damage)
                {
                    problem ??= damage;
                    continue;
                }

                foreach (var chain in expired)
                    await RemoveAsync(directory.Place, [.. chain], bytes => removed += bytes, cancellationToken).ConfigureAwait(false);
                break;
            }
        }
        catch (Exception e) when (e is not (RaftKvException or OperationCanceledException))
        {
            // New backups are written even if old ones cannot be removed.
            problem = e.Message.TrimEnd('.');
        }

        if (removed > 0 && !_hasLoggedVersions && directory.Place is BucketPlace { HasVersions: true })
        {
            LogVersions(logger, options.Directory);
            _hasLoggedVersions = true;
        }

        Problem = problem;
        return removed;
    }

    /// <summary>For each group that the moments from <paramref name="first"/> on lack, returns the last sound moment that has its keys.</summary>
    private static IEnumerable<BackupMoment> FindLastBeforeLosses(List<BackupMoment> own, int first) =>
        own.Skip(first).SelectMany(m => m.Header.LostGroups ?? []).Distinct()
            .SelectMany(group => own.TakeWhile(m => m.Header.LostGroups?.Contains(group) is not true).Where(m => m.Problem is null).TakeLast(1));

    /// <summary>Returns the positions of the full backups that follow other moments and are older than the time to keep, newest first.</summary>
    private async Task<List<int>> FindOldFullBackupsAsync(List<BackupMoment> own, TimeSpan? stalled, CancellationToken cancellationToken)
    {
        var found = new List<int>();
        if (own.Skip(1).All(m => m.Header.Previous is not null))
            return found;
        var later = await GetClusterTimeAsync(own[^1], stalled, cancellationToken).ConfigureAwait(false);
        var (age, running) = (TimeSpan.Zero, backup.Clock.GetElapsedTime(_startedAt));
        for (var i = own.Count - 1; i > 0; i--)
        {
            // The time since the node's start counts in full, also without backups: the monotonic clock has measured it.
            var longest = Math.Max(options.Interval.Ticks, MaxGap.Ticks) + Math.Max(0, (running - age).Ticks);
            age += TimeSpan.FromTicks(Math.Clamp((later - own[i].OrderTime).Ticks, 0, longest));
            if (age >= options.Keep && own[i].Header.Previous is null)
                found.Add(i);
            later = own[i].OrderTime;
        }

        return found;
    }

    /// <summary>
    /// A node that shares the full disk opens no cut until backups are removed. The time then comes from the newest moment and the monotonic clock.
    /// </summary>
    private async Task<DateTimeOffset> GetClusterTimeAsync(BackupMoment newest, TimeSpan? stalled, CancellationToken cancellationToken)
    {
        try
        {
            await using var cut = await backup.OpenAsync(cancellationToken).ConfigureAwait(false);
            return cut.ClusterTime;
        }
        catch (RaftKvException) when (stalled is { } age)
        {
            // Only the wall clock has measured the part of the age before the node's start.
            return newest.OrderTime.AddTicks(Math.Min(age.Ticks, backup.Clock.GetElapsedTime(_startedAt).Ticks));
        }
    }

    private async Task<string?> FindDamageAsync(BackupDirectory directory, StoredBackup full, CancellationToken cancellationToken)
    {
        var verified = await directory.VerifyAsync(full, backup.Master, null, cancellationToken).ConfigureAwait(false);
        var compared = await directory.With([verified]).CompareAsync(backup.Master, cancellationToken).ConfigureAwait(false);
        return compared.Moments is [var moment] ? moment.Problem : $"{verified.Name} is missing";
    }

    /// <summary>Removes the newest files of a chain first, so that the rest can always be restored.</summary>
    private async Task RemoveAsync(IBackupPlace place, List<BackupMoment> chain, Action<long> count, CancellationToken cancellationToken)
    {
        var (left, keep) = (chain.Count, QuantityText.OfTime(options.Keep));
        try
        {
            for (; left > 0; left--)
            {
                await place.DeleteAsync(chain[left - 1].Backup.Name, cancellationToken).ConfigureAwait(false);
                count(chain[left - 1].Backup.Length);
            }
        }
        finally
        {
            if (left < chain.Count)
                LogRemoved(logger, options.Directory, keep, chain[left].Backup.Name, chain[^1].Backup.Name, chain.Count - left);
        }
    }

    private async Task LogUnreadableFilesAsync(BackupDirectory directory, CancellationToken cancellationToken)
    {
        var unreadable = directory.Backups.Where(b => b.Header is null).ToList();
        // Another node may have removed its files while the directory was read.
        var present = unreadable.Count == 0 ? [] : await directory.Place.ListAsync(cancellationToken).ConfigureAwait(false);
        unreadable = [.. unreadable.IntersectBy(present.Select(f => f.Name), b => b.Name)];
        if (unreadable.Find(b => !_unreadable.Contains(b.Path)) is { } found)
            LogUnreadable(logger, options.Directory, unreadable.Count, found.Name, found.Problem);
        _unreadable = [.. unreadable.Select(b => b.Path)];
    }

    [LoggerMessage(382, LogLevel.Information,
        "the archive in {directory} has removed backups that are older than {keep}: {first} to {last}, {count} in all")]
    private static partial void LogRemoved(ILogger logger, string directory, string keep, string first, string last, int count);

    [LoggerMessage(383, LogLevel.Error, "the archive in {directory} grows: older backups are kept, because {problem}")]
    private static partial void LogNotRemoved(ILogger logger, string directory, string problem);

    [LoggerMessage(384, LogLevel.Warning,
        "the archive in {directory} cannot read {count} of its files, and does not remove them. One is {name}: {problem}")]
    private static partial void LogUnreadable(ILogger logger, string directory, int count, string name, string? problem);

    [LoggerMessage(390, LogLevel.Warning,
        "the store of {directory} keeps removed backups as versions; they stay until a lifecycle rule of the bucket expires noncurrent versions")]
    private static partial void LogVersions(ILogger logger, string directory);
}
