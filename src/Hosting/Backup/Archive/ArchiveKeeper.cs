using System.Collections.Immutable;
using Microsoft.Extensions.Logging;
using RaftKv.Engine;
using RaftKv.Engine.Io;
using RaftKv.Hosting.Settings;

namespace RaftKv.Hosting.Backup;

/// <summary>
/// Keeps the archive of a node: a full backup, then an increment after each interval, and a new full backup when the increments are many or long.
/// <see cref="ArchiveElection"/> chooses one writer among the nodes that share a place. Errors are logged once and never disturb clients.
/// Invariant: expired backups are removed also while no new one can be written (<c>ArchiveKeeperTests</c>).
/// </summary>
/// <remarks>
/// The archive has no log entries: they would take as many bytes as clients write, and a restore would have to run the state machine.
/// </remarks>
internal sealed partial class ArchiveKeeper(
    ArchiveOptions options, BackupPlaces places, string node, ClusterBackup backup, ILogger logger, IBackupRegistry? registry = null)
{
    /// <summary>Maximum number of increments after a full backup: a day with the default interval. A restore reads all of their files.</summary>
    public const int MaxIncrements = 1_440;

    /// <summary>Increments of a small archive can be this long before a new full backup is due.</summary>
    private const long MinIncrementBytes = 16 << 20;

    /// <summary>Number of rounds after which a search is repeated that has failed, or has not made room in a full place.</summary>
    private const int SearchRetryRounds = 10;

    /// <summary>Time between two elections while the writer's first file is awaited.</summary>
    private static readonly TimeSpan FirstFileInterval = TimeSpan.FromSeconds(1);

    /// <summary>Time between two checks whether a long round waits for its store.</summary>
    private static readonly TimeSpan OutageInterval = TimeSpan.FromSeconds(1);

    /// <summary>Time between two searches for expired backups, if the time to keep is not shorter. A search lists all files.</summary>
    private static readonly TimeSpan RetentionInterval = TimeSpan.FromHours(1);

    /// <summary>Free space that the archive leaves on its disk. A node on the same disk needs it.</summary>
    private const long MinFreeBytes = 512 << 20;

    private readonly IBackupPlace _place = places.ForArchive(options.Directory, WriterNameOf(backup, node), MinFreeBytes);
    private readonly ArchiveRetention _retention = new(options, backup, logger);
    private readonly ArchiveElection? _election = registry is null ? null : new(registry, node, options, backup.Master?.Id);
    private BackupDirectory? _directory;
    private OtherClusters? _others;
    private long? _searchedAt;
    private string? _searchProblem;
    private Chain? _chain;
    private bool _isAgeKnown;

    /// <summary>State of the archive, for metrics and operators.</summary>
    public ArchiveState State { get; private set; } = new(backup.Clock.GetTimestamp(), 0, 0, null);

    /// <summary>Time since the newest moment that can be restored. Without one, it counts from the start of the node.</summary>
    public TimeSpan Age => backup.Clock.GetElapsedTime(State.Newest);

    /// <summary>Describes a fault of the archive, and another cluster that writes there; null if there is neither.</summary>
    public string? Problem => string.Join("; ", new[] { Fault, _others?.Problem }.OfType<string>()) is { Length: > 0 } text ? text : null;

    /// <summary>
    /// Describes an archive whose directory or store fails, whose newest moment is old, or whose expired backups stay;
    /// otherwise null. A group without a leader usually has one before the next attempt.
    /// </summary>
    private string? Fault => Age is var age && age > BackupStatus.UnusualAgeOf(options.Interval)
        ? $"the newest backup in {options.Directory} is {(long)age.TotalMinutes} min old{(State.Problem is { } problem ? $": {problem}" : "")}"
        : State is { IsDirectoryFaulty: true, Problem: { } fault } ? $"the archive in {options.Directory} gets no new backups: {fault}"
        : _place is BucketPlace { Outage: { } outage } ? $"the archive in {options.Directory} waits for its store: {outage}"
        : _retention.Problem is { } kept ? $"the archive in {options.Directory} grows: older backups are kept, because {kept}"
        : null;

    /// <summary>Time between two elections, and between two attempts after a failure.</summary>
    private TimeSpan Round => Min(options.Interval, TimeSpan.FromMinutes(1));

    private TimeSpan SinceSearch => _searchedAt is { } time ? backup.Clock.GetElapsedTime(time) : TimeSpan.MaxValue;

    private ArchiveReport Report => new(_chain?.Files[^1], _chain?.Newest, _chain?.FullTime ?? TimeSpan.Zero, State.Problem is not null, Problem);

    /// <summary>Adds moments, or stands by, until the node stops.</summary>
    public async Task RunAsync(CancellationToken cancellationToken)
    {
        var (every, keep) = (QuantityText.OfTime(options.Interval), QuantityText.OfTime(options.Keep));
        LogStarted(logger, options.Directory, every, keep);
        await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        // The sum of the planned pauses decides, because a timer can fire a little early.
        for (var untilDue = TimeSpan.Zero; !cancellationToken.IsCancellationRequested;)
        {
            var (began, isDue) = (backup.Clock.GetTimestamp(), untilDue <= TimeSpan.Zero || _chain is null || State.Problem is not null);
            await RunRoundAsync(isDue, cancellationToken).ConfigureAwait(false);
            untilDue = isDue ? options.Interval : untilDue;
            var (round, used) = (Min(untilDue, _election?.Writer is { File: null } ? FirstFileInterval : Round), backup.Clock.GetElapsedTime(began));
            untilDue -= round > used ? round : used;
            if (round > used)
                await Task.Delay(round - used, backup.Clock, cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    /// <summary>Adds the current moment to the archive and removes what is too old, unless another node does that.</summary>
    public Task AddMomentAsync(CancellationToken cancellationToken) => RunRoundAsync(isDue: true, cancellationToken);

    private static TimeSpan Min(TimeSpan a, TimeSpan b) => a < b ? a : b;

    private static string WriterNameOf(ClusterBackup backup, string node) => $"archive-{backup.Cluster}-{node}";

    /// <summary>Runs a round, and tells all nodes its outcome. They learn of a store's outage while the round still waits for its end.</summary>
    private async Task RunRoundAsync(bool isDue, CancellationToken cancellationToken)
    {
        var attempt = AttemptRoundAsync(isDue, cancellationToken);
        for (var isReported = false; !attempt.IsCompleted && _place is BucketPlace bucket;)
        {
            if (isReported == (bucket.Outage is null))
            {
                isReported = !isReported;
                await ReportAsync(cancellationToken).ConfigureAwait(false);
            }

            await attempt.WaitAsync(OutageInterval, Ambient.Time, CancellationToken.None).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        await attempt.ConfigureAwait(false);
        await ReportAsync(cancellationToken).ConfigureAwait(false);
    }

    private async Task AttemptRoundAsync(bool isDue, CancellationToken cancellationToken)
    {
        try
        {
            if (await IsElectedAsync(cancellationToken).ConfigureAwait(false) && isDue)
                await RemoveAndWriteAsync(cancellationToken).ConfigureAwait(false);
            // Another node's attempt ends a problem only with its first file.
            if (State.Problem is not null && _election?.Writer is not { File: null })
            {
                LogWorksAgain(logger, options.Directory);
                State = State with { Problem = null, IsDirectoryFaulty = false };
            }

            if (_others is not null)
                await _others.CheckAsync(cancellationToken).ConfigureAwait(false);
        }
        catch (OperationCanceledException) when (cancellationToken.IsCancellationRequested)
        {
            // The node stops.
        }
        catch (Exception e)
        {
            // Whatever it is, the next attempt may succeed.
            var problem = e.Message.TrimEnd('.');
            if (State.Problem is null)
                LogFailed(logger, options.Directory, problem);
            State = State with { Failures = State.Failures + 1, Problem = problem, IsDirectoryFaulty = e is not RaftKvException };
            // A search that has failed in an outage is repeated as soon as the place is back.
            if (_searchProblem is not null)
                (_searchedAt, _searchProblem) = (null, null);
        }
    }

    private async Task ReportAsync(CancellationToken cancellationToken)
    {
        if (_election is not null && !cancellationToken.IsCancellationRequested)
            await _election.ReportAsync(Report, cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    /// <summary>True if this node writes. A node that stands by gives up its chain.</summary>
    private async Task<bool> IsElectedAsync(CancellationToken cancellationToken)
    {
        if (_election is null)
            return true;
        var former = _election.Writer;
        await _election.ElectAsync(_place, Report, cancellationToken).ConfigureAwait(false);
        if (_election.Writer is not { } writer)
        {
            if (former is { File: not null })
                LogTakesOver(logger, options.Directory, former.Node);
            return true;
        }

        if (writer.File is not null && (former?.File is null || former.Node != writer.Node))
            LogStandsBy(logger, writer.Node, options.Directory);
        if (_election.WriterAge is { } age)
            SetAge(backup.Clock.GetTimestamp(), age);
        (State, _directory, _others, _searchedAt, _searchProblem, _retention.Problem) = (State with { Bytes = 0 }, null, null, null, null, null);
        if (_chain is { } chain)
        {
            await using var cut = await backup.OpenAsync(cancellationToken).ConfigureAwait(false);
            cut.ForgetKeys(chain.Cut.Id);
            _chain = null;
        }

        return false;
    }

    private async Task RemoveAndWriteAsync(CancellationToken cancellationToken)
    {
        if (_chain is { } chain && !await _place.HasChainAsync(chain.Files, cancellationToken).ConfigureAwait(false))
            _chain = chain with { IsDamaged = true };
        var canSearch = (State.Problem ?? _searchProblem) is null || SinceSearch >= SearchRetryRounds * Round;
        // Before the write, which may need the space.
        var shouldSearch = SinceSearch >= Min(RetentionInterval, options.Keep) || (canSearch && (IsFullBackupDue() || _searchProblem is not null));
        if (shouldSearch)
            await RemoveExpiredAsync(cancellationToken).ConfigureAwait(false);
        try
        {
            await WriteNextAsync(cancellationToken).ConfigureAwait(false);
        }
        catch (DiskFullException) when (canSearch && !shouldSearch)
        {
            if (!await RemoveExpiredAsync(cancellationToken).ConfigureAwait(false))
                throw;
            await WriteNextAsync(cancellationToken).ConfigureAwait(false);
        }

        if (_searchProblem is not null)
            _retention.Problem = _searchProblem;
    }

    /// <summary>Sets the age that the newest moment had at a timestamp.</summary>
    private void SetAge(long at, TimeSpan age) =>
        (State, _isAgeKnown) = (State with { Newest = at - (long)(Math.Max(0, age.TotalSeconds) * backup.Clock.TimestampFrequency) }, true);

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
        _others?.AddOwn(name);
        cut.KeepKeys(_chain?.Cut.Id ?? 0);
        _chain = chain is null
            ? new(header.Id, new(cut), [name], length, 0) { Newest = RecordedPoint.Of(header), FullTime = backup.Clock.GetElapsedTime(began) }
            : chain with
            {
                Id = header.Id,
                Cut = new(cut),
                Newest = RecordedPoint.Of(header),
                Files = chain.Files.Add(name),
                IncrementBytes = chain.IncrementBytes + length,
            };
        State = State with { Bytes = State.Bytes + length };
        SetAge(began, TimeSpan.Zero);
    }

    /// <summary>Removes the expired backups; true if there were some. Also notices a damaged header in the current chain.</summary>
    private async Task<bool> RemoveExpiredAsync(CancellationToken cancellationToken)
    {
        if (await TryReadDirectoryAsync(cancellationToken).ConfigureAwait(false) is not { } directory)
            return false;
        (_others ??= new(directory, options, backup, logger)).Compare(directory);
        HashSet<string?> writers = [node, .. _election?.FindPredecessors() ?? []];
        var ofCluster = directory.Moments.Where(m => m.Header.Cluster == backup.Cluster).ToList();
        var own = _others.FindOwn(ofCluster).FindAll(m => writers.Contains(m.Header.Archive));
        // Only the wall clock tells how long the node was off. If it was set back, the age counts from the start of the node.
        if (!_isAgeKnown && own.FindLast(m => m.Problem is null) is { } newest)
            SetAge(State.Newest, backup.Clock.GetUtcNow() - newest.Header.Time);
        if (_chain is { } chain)
            _chain = chain with { IsDamaged = !own.Exists(m => m.Header.Id == chain.Id && m.Problem is null) };
        TimeSpan? stalled = _place.IsFull ? Age : null;
        var removed = 0L;
        if (_election is not null && await _election.FindFileOfCopyAsync(own, cancellationToken).ConfigureAwait(false) is { } file)
            _retention.Problem = $"two clusters with the same id have written there, as {file} shows; give a copied cluster its own archive";
        else
            removed = await _retention.RemoveExpiredAsync(directory, own, _chain?.Id, stalled, cancellationToken).ConfigureAwait(false);
        State = State with { Bytes = own.Sum(m => m.Backup.Length) - removed };
        _searchedAt = backup.Clock.GetTimestamp();
        if (_election is not null)
            await _election.ForgetFormerMembersAsync(ofCluster.Select(m => m.Header.Archive).ToHashSet(), cancellationToken).ConfigureAwait(false);
        return removed > 0;
    }

    /// <summary>Returns null if the place cannot be read. Nothing is removed then, and new backups are still written.</summary>
    private async Task<BackupDirectory?> TryReadDirectoryAsync(CancellationToken cancellationToken)
    {
        try
        {
            _directory = await (_directory?.RefreshAsync(cancellationToken) ?? BackupDirectory.OpenAsync(_place, cancellationToken))
                .ConfigureAwait(false);
            foreach (var former in _election?.FindFormerWriters() ?? [])
                (_place as DirectoryPlace)?.DeleteUnfinished(WriterNameOf(backup, former));
            _searchProblem = null;
            return _directory;
        }
        catch (IOException e)
        {
            (_searchedAt, _searchProblem) = (backup.Clock.GetTimestamp(), e.Message.TrimEnd('.'));
            return null;
        }
    }

    [LoggerMessage(1, LogLevel.Error, "the archive in {directory} gets no new backups: {problem}")]
    private static partial void LogFailed(ILogger logger, string directory, string problem);

    [LoggerMessage(2, LogLevel.Information, "the archive in {directory} gets new backups again")]
    private static partial void LogWorksAgain(ILogger logger, string directory);

    [LoggerMessage(381, LogLevel.Information, "the archive in {directory} gets a backup every {interval}, and keeps each restore point for {keep}")]
    private static partial void LogStarted(ILogger logger, string directory, string interval, string keep);

    [LoggerMessage(386, LogLevel.Information, "node {writer} writes the archive in {directory}; this node takes over if that one fails")]
    private static partial void LogStandsBy(ILogger logger, string writer, string directory);

    [LoggerMessage(387, LogLevel.Information, "this node takes over the archive in {directory} from node {writer}, and begins with a full backup")]
    private static partial void LogTakesOver(ILogger logger, string directory, string writer);

    /// <summary>The backups that the next increment continues.</summary>
    /// <param name="Id">Id of the last backup.</param>
    /// <param name="Cut">Its cut.</param>
    /// <param name="Files">Names of all files. A restore needs each of them.</param>
    /// <param name="FullBytes">Length of the full backup.</param>
    /// <param name="IncrementBytes">Length of the increments after it.</param>
    private sealed record Chain(Guid Id, EarlierCut Cut, ImmutableList<string> Files, long FullBytes, long IncrementBytes)
    {
        /// <summary>The restore point of the last backup.</summary>
        public required RecordedPoint Newest { get; init; }

        /// <summary>Duration of the full backup.</summary>
        public TimeSpan FullTime { get; init; }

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
/// <param name="Bytes">Length of the files that expire through this node; 0 while it stands by.</param>
/// <param name="Failures">Failed attempts to add a moment.</param>
/// <param name="Problem">Why the last attempt failed; null if it did not.</param>
internal sealed record ArchiveState(long Newest, long Bytes, long Failures, string? Problem)
{
    /// <summary>True if the last attempt failed because of the directory or its disk, and not because of the cluster.</summary>
    public bool IsDirectoryFaulty { get; init; }
}
