using Microsoft.Extensions.Logging;
using RaftKv.Engine;

namespace RaftKv.Hosting.Backup;

/// <summary>
/// Notices another cluster, or another life of this one, that writes its archive to the same place. Only <see cref="Problem"/> is thread-safe.
/// </summary>
/// <remarks>
/// Invariant: only a file that appears after the first listing counts. So a lost cluster is not reported, whatever its clock said
/// (<c>OtherClustersTests</c>).
/// Invariant: a life removes only its own backups, and those of ancestors that no longer write (<c>OtherClustersTests</c>).
/// </remarks>
internal sealed partial class OtherClusters(BackupDirectory first, ArchiveOptions options, ClusterBackup backup, ILogger logger)
{
    /// <summary>Number of the archive's rounds between two checks. A store charges for a listing as for an upload.</summary>
    private const int RoundsPerCheck = 5;

    private const int MaxHeadersPerCheck = 16;

    /// <summary>Time limit of a check, which must not delay the next backup.</summary>
    private static readonly TimeSpan CheckTime = TimeSpan.FromSeconds(4);

    /// <summary>Time for which the backups of former members stay longer than the others.</summary>
    private static readonly TimeSpan Grace = TimeSpan.FromDays(1);

    private readonly IBackupPlace _place = first.Place;
    private readonly long _watchedSince = backup.Clock.GetTimestamp();
    private HashSet<string> _seen = NamesOf(first);
    private int _rounds;
    private volatile Sighting? _last;

    /// <summary>Describes the other cluster; null if none has written lately.</summary>
    public string? Problem =>
        _last is { } last && backup.Clock.GetElapsedTime(last.At) < BackupStatus.UnusualAgeOf(options.Interval) ? last.Text : null;

    /// <summary>True if this node has watched the place for some intervals, and has seen no other writer. That needs no wall clock.</summary>
    private bool IsQuiet => backup.Clock.GetElapsedTime(_last?.At ?? _watchedSince) >= BackupStatus.UnusualAgeOf(options.Interval);

    /// <summary>Returns the moments that this life may remove: those of its ancestors, and then its own.</summary>
    /// <param name="moments">The moments with the cluster's id, oldest first.</param>
    public List<BackupMoment> FindOwn(List<BackupMoment> moments)
    {
        var life = backup.Life;
        var ended = moments.Where(m => life.DescendsFrom(m.Life.Id)).GroupBy(m => m.Life.Id).SelectMany(other =>
            other.All(life.Continues) ? other
            // The former members can write at longer intervals than this node.
            : other.Any(m => m.Header.Time > life.RecoveredAt && !IsOld([m])) ? []
            : other.GroupBy(m => m.First.Path).Where(chain => IsQuiet && (chain.All(life.Continues) || IsOld(chain))).SelectMany(chain => chain));
        return [.. ended, .. moments.Where(m => m.Life.Id == life.Id)];
    }

    /// <summary>Records a file of this node, so that no check reads it.</summary>
    public void AddOwn(string name) => _seen.Add(name);

    /// <summary>Compares all backups of the place with those that were seen before.</summary>
    public void Compare(BackupDirectory directory)
    {
        foreach (var moment in directory.Moments.Where(m => !_seen.Contains(m.Backup.Name)))
            Examine(moment.Header);
        (_seen, _rounds) = (NamesOf(directory), 0);
    }

    /// <summary>Reads the headers of recent files, if this round is due. <see cref="Compare"/> finds the files that this check misses.</summary>
    public async Task CheckAsync(CancellationToken cancellationToken)
    {
        if (++_rounds % RoundsPerCheck != 0)
            return;
        using var limit = new TimeLimit(CheckTime, cancellationToken);
        // The writes and the search for expired backups report a failure of the place.
        await ReadNewHeadersAsync(limit.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    private static HashSet<string> NamesOf(BackupDirectory directory) => [.. directory.Backups.Select(b => b.Name)];

    /// <summary>The outage before a recovery does not count, because the operator needs these backups afterwards.</summary>
    private bool IsOld(IEnumerable<BackupMoment> chain) =>
        backup.Clock.GetUtcNow() - chain.Select(m => m.Header.Time).Append(backup.Life.RecoveredAt ?? default).Max() - Grace >= options.Keep;

    private async Task ReadNewHeadersAsync(CancellationToken cancellationToken)
    {
        var files = await ListRecentAsync(cancellationToken).ConfigureAwait(false);
        var added = files.Where(file => _seen.Add(file.Name) && BackupName.TryRead(file.Name) is not null).ToList();
        foreach (var file in added.TakeLast(MaxHeadersPerCheck))
        {
            using var stream = _place.OpenRead(file);
            using var reader = await PieceReader.OpenAsync(stream, file.Name, cancellationToken).ConfigureAwait(false);
            Examine(reader.Header);
        }
    }

    /// <summary>Lists a directory, or the objects whose names have a time since the last check.</summary>
    private async Task<IReadOnlyList<ListedFile>> ListRecentAsync(CancellationToken cancellationToken)
    {
        if (_place is not BucketPlace bucket)
            return await _place.ListAsync(cancellationToken).ConfigureAwait(false);
        var (files, now) = (new List<ListedFile>(), backup.Clock.GetUtcNow());
        foreach (var start in new[] { now.AddMinutes(-RoundsPerCheck - 1), now }.Select(BackupName.StartAt).Distinct())
            files.AddRange(await bucket.ListAsync(start, cancellationToken).ConfigureAwait(false));
        return files;
    }

    private void Examine(BackupHeader header)
    {
        var life = ClusterLife.Of(header);
        if ((header.Cluster == backup.Cluster && life.Id == backup.Life.Id) || header.Archive is null)
            return;
        var advice = header.Cluster != backup.Cluster ? $"this cluster is {backup.Cluster}. Give each cluster its own archive"
            : $"it was {life.Origin}, and this cluster, with the same id, was {backup.Life.Origin}. "
                + "Stop the nodes that the recovery has replaced, or give a copy its own archive";
        var text = $"another cluster writes to the archive in {options.Directory}: {PrintableText.Of(header.Cluster)} "
            + $"({string.Join("; ", BackupSource.Describe(header))}); {advice}";
        if (Problem is null)
            LogFound(logger, text);
        _last = new(backup.Clock.GetTimestamp(), text);
    }

    [LoggerMessage(389, LogLevel.Warning, "{problem}")]
    private static partial void LogFound(ILogger logger, string problem);

    private sealed record Sighting(long At, string Text);
}
