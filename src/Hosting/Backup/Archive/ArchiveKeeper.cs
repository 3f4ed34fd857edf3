using System.Collections.Immutable;
using Microsoft.Extensions.Logging;
using RaftKv.Engine.Io;
using RaftKv.Hosting.Settings;

namespace RaftKv.Hosting.Backup;

/// <summary>
/// Keeps the archive of a node: a full backup, then an increment after each interval, and a new full backup when the increments are many or long.
/// Several nodes can share a directory; each keeps its own chains, and removes no others. Errors are logged once and never disturb clients.
/// Invariant: expired backups are removed also while no new one can be written (<c>ArchiveKeeperTests</c>).
/// </summary>
/// <remarks>
/// The archive has no log entries: they would take as many bytes as clients write, and a restore would have to run the state machine.
/// </remarks>
internal sealed partial class ArchiveKeeper(ArchiveOptions options, BackupPlaces places, string node, ClusterBackup backup, ILogger logger)
{
    /// <summary>Maximum number of increments after a full backup: a day with the default interval. A restore opens all of their files.</summary>
    public const int MaxIncrements = 1_440;

    /// <summary>Increments of a small archive can be this long before a new full backup is due.</summary>
    private const long MinIncrementBytes = 16 << 20;

    /// <summary>Age of the newest moment that operators should know of, beside two intervals.</summary>
    private static readonly TimeSpan UnusualAge = TimeSpan.FromMinutes(10);

    /// <summary>Time between two attempts after a failure, if the interval is not shorter.</summary>
    private static readonly TimeSpan RetryInterval = TimeSpan.FromMinutes(1);

    /// <summary>Time between two searches for expired backups, if the time to keep is not shorter. A search reads every file's header.</summary>
    private static readonly TimeSpan RetentionInterval = TimeSpan.FromHours(1);

    /// <summary>Free space that the archive leaves on its disk. A node on the same disk needs it.</summary>
    private const long MinFreeBytes = 512 << 20;

    private readonly IBackupPlace _place = places.ForArchive(options.Directory, $"archive-{backup.Cluster}-{node}", MinFreeBytes);
    private readonly ArchiveRetention _retention = new(options, backup, logger);
    private BackupDirectory? _directory;
    private long _searchedAt;
    private Chain? _chain;
    private bool _isRead;
    private string? _problem;

    /// <summary>State of the archive, for metrics and operators.</summary>
    public ArchiveState State { get; private set; } = new(backup.Clock.GetTimestamp(), 0, 0, null);

    /// <summary>Time since the newest moment that can be restored. Without one, it counts from the start of the node.</summary>
    public TimeSpan Age => backup.Clock.GetElapsedTime(State.Newest);

    /// <summary>
    /// Describes an archive whose last attempt has failed because of its directory, whose newest moment is old, or whose expired backups stay;
    /// otherwise null. A group without a leader usually has one before the next attempt.
    /// </summary>
    public string? Problem => Age is var age && age > UnusualAge + (2 * options.Interval)
        ? $"the newest backup in {options.Directory} is {(long)age.TotalMinutes} min old{(State.Problem is { } problem ? $": {problem}" : "")}"
        : State is { IsDirectoryFaulty: true, Problem: { } fault } ? $"the archive in {options.Directory} gets no new backups: {fault}"
        : _retention.Problem is { } kept ? $"the archive in {options.Directory} grows: older backups are kept, because {kept}"
        : null;

    /// <summary>Adds moments until the node stops.</summary>
    public async Task RunAsync(CancellationToken cancellationToken)
    {
        var (every, keep) = (QuantityText.OfTime(options.Interval), QuantityText.OfTime(options.Keep));
        LogStarted(logger, options.Directory, every, keep);
        await Task.Yield();
        while (!cancellationToken.IsCancellationRequested)
        {
            var began = backup.Clock.GetTimestamp();
            await AddMomentAsync(cancellationToken).ConfigureAwait(false);
            var interval = State.Problem is null || options.Interval < RetryInterval ? options.Interval : RetryInterval;
            var left = interval - backup.Clock.GetElapsedTime(began);
            if (left > TimeSpan.Zero)
                await Task.Delay(left, backup.Clock, cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    /// <summary>Adds the current moment to the archive, and removes what is too old.</summary>
    public async Task AddMomentAsync(CancellationToken cancellationToken)
    {
        try
        {
            if (!_isRead)
                await ReadStateAsync(cancellationToken).ConfigureAwait(false);
            if (_chain is { } chain && !chain.Files.IsSubsetOf((await _place.ListAsync(cancellationToken).ConfigureAwait(false)).Select(f => f.Name)))
                _chain = chain with { IsDamaged = true };
            // Before the write, which may need the space.
            if (IsFullBackupDue() || (backup.Clock.GetElapsedTime(_searchedAt) is var since && (since >= RetentionInterval || since >= options.Keep)))
                await RemoveExpiredAsync(cancellationToken).ConfigureAwait(false);
            try
            {
                await WriteNextAsync(cancellationToken).ConfigureAwait(false);
            }
            catch (DiskFullException)
            {
                if (!await RemoveExpiredAsync(cancellationToken).ConfigureAwait(false))
                    throw;
                await WriteNextAsync(cancellationToken).ConfigureAwait(false);
            }

            State = State with { Problem = null, IsDirectoryFaulty = false };
            if (_problem is not null)
                LogWorksAgain(logger, options.Directory);
            _problem = null;
        }
        catch (OperationCanceledException) when (cancellationToken.IsCancellationRequested)
        {
            // The node stops.
        }
        catch (Exception e)
        {
            // Whatever it is, the next attempt may succeed.
            var problem = e.Message.TrimEnd('.');
            State = State with { Failures = State.Failures + 1, Problem = problem, IsDirectoryFaulty = e is not RaftKvException };
            if (_problem is null)
                LogFailed(logger, options.Directory, problem);
            _problem = problem;
        }
    }

    /// <summary>Reads what an earlier run of the node has left.</summary>
    private async Task ReadStateAsync(CancellationToken cancellationToken)
    {
        var (_, own) = await ReadOwnAsync(cancellationToken).ConfigureAwait(false);
        // Only the wall clock tells how long the node was off. If it was set back, the age counts from the start of the node.
        var age = own.LastOrDefault(m => m.Problem is null) is { } newest ? backup.Clock.GetUtcNow() - newest.Header.Time : TimeSpan.Zero;
        State = State with
        {
            Newest = State.Newest - (long)(Math.Max(0, age.TotalSeconds) * backup.Clock.TimestampFrequency),
            Bytes = own.Sum(m => m.Backup.Length),
        };
        _isRead = true;
    }

    private bool IsFullBackupDue() => _chain is not { IsDamaged: false } chain || chain.Files.Count > MaxIncrements
        || chain.IncrementBytes >= Math.Max(chain.FullBytes, MinIncrementBytes);

    /// <summary>Writes an increment, or a full backup if one is due.</summary>
    private async Task WriteNextAsync(CancellationToken cancellationToken)
    {
        try
        {
            await WriteAsync(IsFullBackupDue() ? null : _chain, cancellationToken).ConfigureAwait(false);
        }
        catch (ChangesLostException)
        {
            await WriteAsync(null, cancellationToken).ConfigureAwait(false);
        }
    }

    private async Task WriteAsync(Chain? chain, CancellationToken cancellationToken)
    {
        var began = backup.Clock.GetTimestamp();
        await using var cut = await backup.OpenAsync(cancellationToken).ConfigureAwait(false);
        var header = backup.Describe(cut) with { Archive = node, Previous = chain?.Id };
        var writer = new CutWriter(cut, backup.Clock) { Since = chain?.Cut, MaxBytesPerSecond = options.MaxBytesPerSecond };
        var name = BackupName.Of(header);
        var length = await _place.CreateAsync(name, stream => writer.WriteAsync(stream, header, backup.Master, cancellationToken), cancellationToken)
            .ConfigureAwait(false);
        cut.KeepKeys(_chain?.Cut.Id ?? 0);
        _chain = chain is null
            ? new(header.Id, new(cut), [name], length, 0)
            : chain with
            {
                Id = header.Id,
                Cut = new(cut),
                Files = chain.Files.Add(name),
                IncrementBytes = chain.IncrementBytes + length,
            };
        State = State with { Newest = began, Bytes = State.Bytes + length };
    }

    /// <summary>Removes the expired backups; true if there were some. Also notices a damaged header in the current chain.</summary>
    private async Task<bool> RemoveExpiredAsync(CancellationToken cancellationToken)
    {
        var (directory, own) = await ReadOwnAsync(cancellationToken).ConfigureAwait(false);
        if (_chain is { } chain)
            _chain = chain with { IsDamaged = !own.Exists(m => m.Header.Id == chain.Id && m.Problem is null) };
        TimeSpan? stalled = _place.IsFull ? Age : null;
        var removed = await _retention.RemoveExpiredAsync(directory, own, _chain?.Id, stalled, cancellationToken).ConfigureAwait(false);
        State = State with { Bytes = own.Sum(m => m.Backup.Length) - removed };
        _searchedAt = backup.Clock.GetTimestamp();
        return removed > 0;
    }

    private async Task<(BackupDirectory Directory, List<BackupMoment> Own)> ReadOwnAsync(CancellationToken cancellationToken)
    {
        var directory = _directory = await (_directory?.RefreshAsync(cancellationToken) ?? BackupDirectory.OpenAsync(_place, cancellationToken))
            .ConfigureAwait(false);
        return (directory, [.. directory.Moments.Where(m => m.Header.Archive == node && m.Header.Cluster == backup.Cluster)]);
    }

    [LoggerMessage(1, LogLevel.Error, "the archive in {directory} gets no new backups: {problem}")]
    private static partial void LogFailed(ILogger logger, string directory, string problem);

    [LoggerMessage(2, LogLevel.Information, "the archive in {directory} gets new backups again")]
    private static partial void LogWorksAgain(ILogger logger, string directory);

    [LoggerMessage(381, LogLevel.Information, "the archive in {directory} gets a backup every {interval}, and keeps each restore point for {keep}")]
    private static partial void LogStarted(ILogger logger, string directory, string interval, string keep);

    /// <summary>The backups that the next increment continues.</summary>
    /// <param name="Id">Id of the last backup.</param>
    /// <param name="Cut">Its cut.</param>
    /// <param name="Files">Names of all files. A restore needs each of them.</param>
    /// <param name="FullBytes">Length of the full backup.</param>
    /// <param name="IncrementBytes">Length of the increments after it.</param>
    private sealed record Chain(Guid Id, EarlierCut Cut, ImmutableHashSet<string> Files, long FullBytes, long IncrementBytes)
    {
        /// <summary>True if one of the files cannot be read, so that further increments could not be restored.</summary>
        public bool IsDamaged { get; init; }
    }
}

/// <summary>Options of a node's archive.</summary>
/// <param name="Directory">Its directory.</param>
/// <param name="Interval">Time between two moments.</param>
/// <param name="Keep">Time for which each moment can be restored.</param>
internal sealed record ArchiveOptions(string Directory, TimeSpan Interval, TimeSpan Keep)
{
    /// <summary>See <see cref="BackupOptions.MaxBytesPerSecond"/>.</summary>
    public long MaxBytesPerSecond { get; init; }
}

/// <summary>State of a node's archive. Immutable.</summary>
/// <param name="Newest">
/// Timestamp of the newest moment that can be restored, by the monotonic clock; that of the node's start if there is none.
/// </param>
/// <param name="Bytes">Length of the node's files.</param>
/// <param name="Failures">Failed attempts to add a moment.</param>
/// <param name="Problem">Why the last attempt failed; null if it did not.</param>
internal sealed record ArchiveState(long Newest, long Bytes, long Failures, string? Problem)
{
    /// <summary>True if the last attempt failed because of the directory or its disk, and not because of the cluster.</summary>
    public bool IsDirectoryFaulty { get; init; }
}
