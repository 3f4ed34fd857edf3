using RaftKv.Consensus.Tenants;
using RaftKv.Consensus.Tenants.Balancing;
using RaftKv.Hosting.Locks;

namespace RaftKv.Hosting.Tenants;

/// <summary>Records the splits of partitions. <see cref="PartitionMoves"/> runs each as a move with two targets. Thread-safe.</summary>
internal sealed class PartitionSplits(Catalogue catalogue, TenantClients clients, TenantPartitions partitions, TenantRecords records)
{
    /// <summary>
    /// Records splits for tenants that are getting more partitions. For each tenant, it chooses the partition with the
    /// fewest splits, so that all become similar in size. Returns false if there is no split.
    /// </summary>
    /// <param name="underWay">Moves under way. A tenant with a split under way waits.</param>
    /// <param name="atMost">Maximum number of splits.</param>
    /// <param name="cancellationToken">Cancels the operation.</param>
    public async Task<bool> TryBeginSplitsAsync(
        IReadOnlyCollection<PartitionMoveRecord> underWay, int atMost, CancellationToken cancellationToken)
    {
        var begun = 0;
        // There is rarely a split, and this node's replica shows it without a request.
        var entries = catalogue.ScanAsync(CatalogueKeys.GrowingPrefix, Catalogue.Text, ReadConsistency.Stale, cancellationToken);
        await foreach (var note in entries.ConfigureAwait(false))
        {
            if (begun < atMost
                && !underWay.Any(m => !m.IsDone && m.Halves.Count > 0 && note.Key.Span.SequenceEqual(CatalogueKeys.GrowingOf(m.Owner)))
                && await TryBeginSplitAsync(
                    note.Key, note.Record, underWay, cancellationToken).ConfigureAwait(false))
                begun++;
        }

        return begun > 0;
    }

    /// <summary>
    /// Gives a tenant the partitions that the cluster has planned, in one entry with other writes. Returns false if the tenant has changed since
    /// the plan, or is being restored.
    /// </summary>
    public async Task<bool> TryRequestAsync(PlannedSplit split, CatalogueUpdate update, CancellationToken cancellationToken)
    {
        if (await catalogue.ReadTenantAsync(split.Tenant, cancellationToken).ConfigureAwait(false) is not { } entry
            || !entry.Record.Write().SequenceEqual(split.Record.Write())
            || await catalogue.FindRestoreAsync(split.Tenant, cancellationToken).ConfigureAwait(false) is not (null, var lastRestore))
            return false;
        var changed = entry.Record with { TargetPartitionCount = split.Partitions, IsTargetAutomatic = true };
        TenantRecords.AddChange(update, split.Tenant, changed, entry.Revision);
        return await catalogue.TryWriteAsync(update.Require(CatalogueKeys.LastRestore, lastRestore), cancellationToken).ConfigureAwait(false) != 0;
    }

    /// <summary>True if a tenant has a guard whose keys a split could separate from their lock.</summary>
    /// <remarks>The tenant's quota of operations does not apply here: a tenant that has used it up would delay the others.</remarks>
    public async Task<bool> HasSeparableGuardAsync(string name, CancellationToken cancellationToken) =>
        await clients.OpenRecord(name).FindSeparableGuardAsync(cancellationToken).ConfigureAwait(false) is not null;

    /// <summary>True if an operator has lowered the maximum or pinned a partition since the cluster has decided to split.</summary>
    public static bool IsOverruled(TenantRecord record) =>
        record.IsTargetAutomatic && (record.MaxPartitionCount < record.TargetPartitionCount || record.HasPin);

    private async Task<bool> TryBeginSplitAsync(
        ReadOnlyMemory<byte> note, string name, IReadOnlyCollection<PartitionMoveRecord> underWay, CancellationToken cancellationToken)
    {
        var key = TenantRecord.KeyOf(name);
        var entry = await catalogue.ReadAsync(key, TenantRecord.Read, cancellationToken).ConfigureAwait(false);
        var record = entry?.Record;
        if (record is null
            || !CatalogueKeys.GrowingOf(record.Id).AsSpan().SequenceEqual(note.Span)
            || record.TargetPartitionCount <= record.Partitions.Count)
        {
            // The tenant has all its partitions, or was dropped.
            var done = new CatalogueUpdate().Require(key, entry?.Revision ?? 0).Delete(note);
            if (record?.TargetPartitionCount > 0 && record.TargetPartitionCount <= record.Partitions.Count)
                done.Put(key, (record with { TargetPartitionCount = 0 }).Write());
            await catalogue.TryWriteAsync(done, cancellationToken).ConfigureAwait(false);
            return false;
        }

        var remaining = record.Partitions.Where(p => !catalogue.Executor.IsGivenUp(p.Group)).ToList();
        if (remaining.Count == 0)
            return false;
        if (IsOverruled(record))
        {
            await records.ChangeAsync(name, now => IsOverruled(now) ? now with { TargetPartitionCount = 0 } : now, cancellationToken)
                .ConfigureAwait(false);
            return false;
        }

        if (record.Partitions.Count == 1 && !await MaySplitAsync(name, record, cancellationToken).ConfigureAwait(false))
            return false;
        // A moving partition can wait long for a group without a leader, so partitions that do not move come first.
        var partition = remaining.MinBy(p => (p.Divisions, underWay.Any(m => !m.IsDone && m.Partition == p.Number)));
        var moveKey = PartitionMoveRecord.KeyOf(partition.Number);
        var (earlier, noted) = await catalogue.FindMoveAsync(moveKey, cancellationToken).ConfigureAwait(false);
        if (earlier is { IsDone: false })
            return false;
        if (await catalogue.FindRestoreAsync(name, cancellationToken).ConfigureAwait(false) is not (null, var lastRestore))
            return false;
        var first = await partitions.ReserveNumbersAsync(2, cancellationToken).ConfigureAwait(false);
        var (ring, groups) = await partitions.CurrentRingAsync(cancellationToken).ConfigureAwait(false);
        var halves = partitions.Place(ring, first, 2, record.Partitions.Where(p => p.Number != partition.Number))
            .ConvertAll(half => half with { Divisions = partition.Divisions + 1 });
        var move = new PartitionMoveRecord(
            name,
            record.Id,
            partition.Number,
            record.IndexOf(partition.Number),
            partition.Group,
            halves[0].Group)
        { Halves = halves }.Replacing(earlier);
        var update = new CatalogueUpdate().Require(key, entry!.Revision).Require(CatalogueKeys.LastRestore, lastRestore)
            .Require(CatalogueKeys.Groups, groups).Require(moveKey, noted).Put(moveKey, move.Write());
        return await catalogue.TryWriteAsync(update, cancellationToken).ConfigureAwait(false) != 0;
    }

    /// <summary>
    /// Returns whether a tenant's only partition can be split. Its quota announces the split, and it then refuses
    /// guards whose keys could lie apart from their lock. If it has such a guard already, the tenant keeps one partition.
    /// </summary>
    private async Task<bool> MaySplitAsync(string name, TenantRecord record, CancellationToken cancellationToken)
    {
        // While the note exists, the partition may not know of the split. The removal of the note triggers another check.
        if (await catalogue.RevisionOfAsync(TenantChange.Of(name, record).Key, cancellationToken).ConfigureAwait(false) != 0)
            return false;
        if (!await HasSeparableGuardAsync(name, cancellationToken).ConfigureAwait(false))
            return true;
        await records.ChangeAsync(name, present => present.Id == record.Id ? present with { TargetPartitionCount = 0 } : present, cancellationToken)
            .ConfigureAwait(false);
        return false;
    }
}
