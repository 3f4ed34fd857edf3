using RaftKv.Engine.State.Partitions;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting.Backup;

/// <summary>Chooses the revisions of one restore by the <see cref="RevisionClock"/>. The calls follow each other.</summary>
internal sealed class RestoreRevisions(TenantParts tenants, BegunRestore restore)
{
    /// <summary>Entries that the groups of replaced tenants can at least take during the load. The clock passes them in half a second.</summary>
    private const ulong Room = 500_000;

    /// <summary>The room in a cluster whose revisions are so far ahead of its clocks that waiting would not help.</summary>
    private const ulong RoomWithoutClock = 1UL << 34;

    private ulong _ofReplacedKeys;

    /// <summary>Sentences for the report of the restore.</summary>
    public IReadOnlyList<string> Notices { get; private set; } = [];

    private long Date => WallTime.Of(tenants.Catalogue.Executor);

    private bool HasClockLevel => tenants.Catalogue.Executor.FeatureLevel >= RevisionClock.Level;

    /// <summary>
    /// Returns the revision for all keys of replaced tenants. With its revision from the backup, a key would pass for unchanged, although a
    /// client has read a later value.
    /// </summary>
    public async Task<ulong> ChooseForReplacedKeysAsync(BackupReader backup, CancellationToken cancellationToken)
    {
        if (restore.Note.Replaced is null)
            return 0;
        var known = await FindLastReplacedAsync(cancellationToken).ConfigureAwait(false);
        // A lost partition cannot tell its revisions.
        var executor = tenants.Catalogue.Executor;
        if (restore.Note.Replaced.Any(p => executor.IsGivenUp(p.Number == 0 ? executor.DefaultRoute.Group : p.Group)))
            known = Math.Max(known, EstimateLastOf(backup));
        var revision = Math.Max(Above(known), known + Room);
        var date = Date;
        if (RevisionClock.FindLead(revision, date) > TimeSpan.Zero)
            revision = RevisionClock.Add(revision, RoomWithoutClock);
        else if (TimeSpan.FromMicroseconds((long)revision - (long)RevisionClock.At(date)) is var ahead && ahead > TimeSpan.Zero)
            await tenants.Catalogue.Clock.DelayAsync(ahead, cancellationToken).ConfigureAwait(false);
        return _ofReplacedKeys = revision;
    }

    /// <summary>Returns the revision above which the restored tenants continue.</summary>
    public async Task<ulong> ChooseForNewWritesAsync(BackupReader backup, CancellationToken cancellationToken)
    {
        var known = await tenants.Partitions.FindLastRevisionAsync(cancellationToken).ConfigureAwait(false);
        return Math.Max(Above(Math.Max(known, EstimateLastOf(backup))), _ofReplacedKeys);
    }

    /// <summary>Returns false if a replaced tenant has reached the revision of its restored keys, or may reach it before the switch.</summary>
    public async Task<bool> AreReplacedKeysNewestAsync(CancellationToken cancellationToken) =>
        restore.Note.Replaced is null || await FindLastReplacedAsync(cancellationToken).ConfigureAwait(false) + (Room / 5) < _ofReplacedKeys;

    /// <summary>True if the groups will end the deliveries in the backup of a tenant that continues at this revision.</summary>
    public bool EndsDeliveries(BackupTenant source, ulong revision) =>
        HasClockLevel || source.Partitions.All(partition => partition.Revision < RevisionClock.FirstValidTokenByDistance(revision));

    /// <summary>Returns the highest revision of the backup's cluster, unless the date is a bound for that.</summary>
    private ulong EstimateLastOf(BackupReader backup)
    {
        var saved = backup.Header.FindHighestRevision(backup.Tenants);
        if (RevisionClock.FindLead(saved, Date) <= TimeSpan.Zero)
            return saved;
        Notices =
        [
            "The revisions of the backup are ahead of the date, because a clock is or was wrong, or a revision floor has raised them. "
                + "If other systems check fencing tokens, set revisionFloor above the highest one that they have seen.",
        ];
        // Such a cluster cannot have counted faster than the time has passed.
        return RevisionClock.Add(saved, RevisionClock.MicrosecondsOf(Date - backup.Header.Time.ToUnixTimeMilliseconds()));
    }

    /// <summary>Groups of an earlier level need a distance to end deliveries. A cluster that goes on leaves room for its next restores.</summary>
    private ulong Above(ulong known) => Math.Min(
        RevisionClock.Above(known, Date),
        HasClockLevel || restore is { Ancestor: not null, Note.Replaced: null }
            ? ulong.MaxValue
            : Math.Max(known, RevisionClock.MicrosecondsOf(Date)) + RevisionClock.EarlierJump);

    private Task<ulong> FindLastReplacedAsync(CancellationToken cancellationToken) => tenants.Partitions.FindLastRevisionAsync(
        restore.Tenants.SelectMany(tenant => tenant.Replaced?.Partitions ?? []).Select(partition => partition.Route), cancellationToken);
}
