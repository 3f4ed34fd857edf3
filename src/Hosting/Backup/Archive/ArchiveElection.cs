namespace RaftKv.Hosting.Backup;

/// <summary>
/// Decides whether a node writes its archive or stands by. It stands by while a working node with the same settings writes, and this node finds
/// that writer's last file in its own place. A path cannot tell that, because it can name a local disk on each node. Not thread-safe.
/// </summary>
/// <remarks>
/// Tests of all invariants: <c>SharedArchiveTests</c>.
/// Invariant: each place gets backups, and two writers never both give way to each other.
/// Invariant: the election only saves work. A writer continues only its own chain, so a second writer damages nothing.
/// </remarks>
internal sealed class ArchiveElection(IBackupRegistry registry, string node, ArchiveOptions options, string? masterKey)
{
    /// <summary>Number of elections for which a node bears with a connected writer that fails. A takeover costs a full backup.</summary>
    private const int Patience = 2;

    private const int MaxProblemLength = 500;

    private int _doubts;

    /// <summary>The node for which this one stands by; null if this node writes.</summary>
    public ArchiveEntry? Writer { get; private set; }

    /// <summary>Age of the newest restore point that <see cref="Writer"/> has put into this node's place; null if there is none.</summary>
    public TimeSpan? WriterAge => Writer is { File: not null, Newest: { } point } ? registry.Now - point.ClusterTime : null;

    /// <summary>Updates <see cref="Writer"/>. A node keeps its role while the cluster does not answer.</summary>
    /// <exception cref="BackupStoreException">This node stands by, and its store does not answer.</exception>
    public async Task ElectAsync(IBackupPlace place, ArchiveReport report, CancellationToken cancellationToken)
    {
        var (former, doubts) = (Writer, _doubts);
        _doubts = 0;
        await registry.TryUpdateAsync(async record =>
        {
            var found = await FindWriterAsync(record, place, report, cancellationToken).ConfigureAwait(false);
            var doubted = found is null && former is { File: not null } ? record.Find(former.Node) : null;
            var isPatient = doubted is not null && IsActive(doubted) && doubts < Patience;
            (Writer, _doubts) = isPatient ? (former, doubts + 1) : (found, 0);
            // A former writer that returns must not look as if it still wrote.
            if (doubted is not null && !isPatient)
                record = record.With(doubted with { IsWriter = false });
            var own = Describe(record, report);
            return record.With(Writer is not null ? own with { IsWriter = false }
                : own.IsWriter && report.File is not null ? own : own with { IsWriter = true, StuckAt = StuckAtOf(report) });
        }, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Tells all nodes the outcome of an attempt. If the cluster does not answer, the next election does that.</summary>
    public Task ReportAsync(ArchiveReport report, CancellationToken cancellationToken) =>
        registry.TryUpdateAsync(record => Task.FromResult(record.With(Describe(record, report))), cancellationToken);

    /// <summary>Returns the nodes whose chains expire together with this node's. A longer time to keep has to pass first.</summary>
    public IEnumerable<string> FindPredecessors() => registry.Known.Archives
        .Where(e => (!IsActive(e) || e.IsFailing) && (e.Keep <= options.Keep || e.HasExpired(registry.Now))).Select(e => e.Node);

    /// <summary>Returns the nodes whose unfinished files are not needed. A writer that is only cut off from this node can still finish.</summary>
    public IEnumerable<string> FindFormerWriters() =>
        registry.Known.Archives.Where(entry => !entry.IsWriter || !registry.IsMember(entry.Node)).Select(entry => entry.Node);

    /// <summary>See <see cref="ClusterCopies.FindFile"/>. Returns null if the cluster does not answer.</summary>
    public async Task<string?> FindFileOfCopyAsync(IReadOnlyList<BackupMoment> moments, CancellationToken cancellationToken)
    {
        string? found = null;
        // This node's replica can lack the latest reports. An update that changes nothing reads them all.
        await registry.TryUpdateAsync(record =>
        {
            found = ClusterCopies.FindFile(moments, record, registry.Now);
            return Task.FromResult(record);
        }, cancellationToken).ConfigureAwait(false);
        return found;
    }

    /// <summary>Removes the entries of former members whose backups are gone, so that deployments with new names do not fill the record.</summary>
    public Task ForgetFormerMembersAsync(IReadOnlySet<string?> withFiles, CancellationToken cancellationToken) =>
        registry.TryUpdateAsync(record => Task.FromResult(record.Without(entry => !registry.IsMember(entry.Node) && !withFiles.Contains(entry.Node)
            && (entry.Newest is null || entry.HasExpired(registry.Now)) && !IsKeptElsewhere(record, entry.Place))), cancellationToken);

    /// <summary>True if a place is that of other members. Only they can tell whether it still has files of a former member.</summary>
    private bool IsKeptElsewhere(BackupsRecord record, string? place) =>
        place != options.Directory && record.Archives.Any(entry => entry.Place == place && entry.IsWriter && registry.IsMember(entry.Node));

    private async Task<ArchiveEntry?> FindWriterAsync(
        BackupsRecord record, IBackupPlace place, ArchiveReport report, CancellationToken cancellationToken)
    {
        var others = record.Archives.Where(
            e => e.Node != node && IsActive(e) && (e.Interval, e.Keep, e.MasterKey) == (options.Interval, options.Keep, masterKey));
        foreach (var other in others.OrderBy(e => e.File is null))
        {
            try
            {
                // The first file of a writer will show whether the same path is the same place.
                var isHere = other.File is null ? report.File is null && other.Place == options.Directory
                    : await place.HasAsync(other.File, cancellationToken).ConfigureAwait(false);
                if (isHere && !other.IsFailing && registry.Now < other.StuckAt)
                    return other;
            }
            catch (BackupStoreException) when (Writer is not { File: not null })
            {
                // The store may still accept this node's own backups.
            }
        }

        return null;
    }

    private bool IsActive(ArchiveEntry entry) => entry.IsWriter && registry.IsWorking(entry.Node);

    private DateTimeOffset StuckAtOf(ArchiveReport report) => registry.Now + BackupStatus.UnusualAgeOf(options.Interval) + (2 * report.FullTime);

    private ArchiveEntry Describe(BackupsRecord record, ArchiveReport report)
    {
        var own = record.Find(node) ?? new(node, registry.Now);
        return own with
        {
            Place = options.Directory,
            Interval = options.Interval,
            Keep = options.Keep,
            MasterKey = masterKey,
            IsRetired = false,
            IsFailing = report.IsFailing,
            File = report.File,
            StuckAt = report.File == own.File ? own.StuckAt : StuckAtOf(report),
            Newest = RecordedPoint.NewestOf(own.Newest, report.Newest),
            Problem = report.Problem?[..Math.Min(report.Problem.Length, MaxProblemLength)],
        };
    }
}

/// <summary>The state of a node's archive, for its <see cref="ArchiveEntry"/>.</summary>
/// <param name="File">The last file of the node's chain; null without a chain.</param>
/// <param name="Newest">The restore point of that file.</param>
/// <param name="FullTime">Duration of the chain's full backup.</param>
/// <param name="IsFailing">True if the last attempt has failed.</param>
/// <param name="Problem">See <see cref="ArchiveKeeper.Problem"/>.</param>
internal sealed record ArchiveReport(string? File, RecordedPoint? Newest, TimeSpan FullTime, bool IsFailing, string? Problem);
