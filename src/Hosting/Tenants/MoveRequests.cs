using RaftKv.Consensus.Tenants;
using RaftKv.Hosting.Audit;
using RaftKv.Hosting.Cluster;

namespace RaftKv.Hosting.Tenants;

/// <summary>Records an operator's request to move a partition, or to take a move back. Thread-safe.</summary>
internal sealed class MoveRequests(Catalogue catalogue, TenantPartitions partitions, PartitionMoves moves, AuditTrail? audit)
{
    /// <inheritdoc cref="TenantDirectory.MoveAsync"/>
    public Task MoveAsync(string name, int partition, uint? group, CancellationToken cancellationToken) =>
        AuditTrail.RecordAsync(
            audit, "movePartition", $"partition {partition} of tenant {name}", () => MoveUnrecordedAsync(name, partition, group, cancellationToken));

    /// <inheritdoc cref="TenantDirectory.BeginMoveAsync"/>
    public async Task<PartitionMoveDescription> BeginMoveAsync(
        string name, int partition, uint? group, bool dryRun, CancellationToken cancellationToken) =>
        PartitionMoves.Describe(await AuditTrail.RecordAsync(
            dryRun ? null : audit, "movePartition", $"partition {partition} of tenant {name}",
            () => BeginAsync(name, partition, group, dryRun, cancellationToken)).ConfigureAwait(false));

    private async Task MoveUnrecordedAsync(string name, int partition, uint? group, CancellationToken cancellationToken)
    {
        var move = await BeginAsync(name, partition, group, dryRun: false, cancellationToken).ConfigureAwait(false);
        await PartialEffect.MarkFailureAsync(AwaitArrivalAsync(name, partition, move, cancellationToken)).ConfigureAwait(false);
    }

    private async Task AwaitArrivalAsync(string name, int partition, PartitionMoveRecord move, CancellationToken cancellationToken)
    {
        if (move.IsCancelled)
            throw new GroupChangeException(
                $"Group {move.From} does not answer, so it is not known yet whether partition {partition} of tenant {name} stays there. "
                + "The cluster repeats the question until the group has a leader.");
        var key = PartitionMoveRecord.KeyOf(move.Partition);
        while ((await catalogue.FindMoveAsync(key, cancellationToken).ConfigureAwait(false)).Move is { } noted && !PartitionMoves.IsOver(noted))
            await catalogue.Clock.DelayAsync(Catalogue.PollInterval, cancellationToken).ConfigureAwait(false);
        // A partition that was split since then had arrived before.
        var (record, _) = await new PinnedRecord(catalogue, name, move.Owner).GetAsync(cancellationToken).ConfigureAwait(false);
        var now = record.Partitions.FirstOrDefault(p => p.Number == move.Partition);
        if (now.Number != 0 && now.Group != move.To)
            throw new GroupChangeException(
                $"Partition {partition} of tenant {name} is in group {now.Group}, not in group {move.To}, "
                + "because of another request or an earlier move.");
    }

    private async Task<PartitionMoveRecord> BeginAsync(string name, int partition, uint? group, bool dryRun, CancellationToken cancellationToken)
    {
        if (TenantRules.CheckTenantOrDatabase(name) == TenantRecord.Default)
            throw new ArgumentException(
                $"The default tenant's keys are in group {catalogue.Executor.DefaultRoute.Group}, and stay there.", nameof(name));
        var key = TenantRecord.KeyOf(name);
        var tenant = new PinnedRecord(catalogue, name);
        var takesBack = false;
        var (begun, order) = await catalogue.UpdateAsync(PrepareAsync, cancellationToken).ConfigureAwait(false);
        if (order == 0 || !takesBack)
            return begun;
        try
        {
            return await moves.TryKeepAsync(begun, order, cancellationToken).ConfigureAwait(false)
                ? begun.StayingAtSource() : throw new GroupChangeException(
                    $"Partition {partition} of tenant {name} has left its group already. Move it again when it has arrived.");
        }
        catch (Exception e) when (e is UnavailableException or OutcomeUnknownException)
        {
            // The catalogue has the request: the leader of the meta group repeats it until the group answers.
            return begun;
        }
        catch (RaftKvException e)
        {
            // The request has changed whether the partition is pinned.
            PartialEffect.Mark(e);
            throw;
        }

        async Task<PartitionMoveRecord> PrepareAsync(CatalogueUpdate update)
        {
            // An outdated ring could name the wrong group.
            var (ring, groups) = await partitions.CurrentRingAsync(cancellationToken).ConfigureAwait(false);
            if (group is { } asked && ring.Groups.All(g => g.Group != asked))
                throw new ArgumentException(
                    $"Group {asked} does not exist or accepts no partitions; choose one of {string.Join(", ", ring.Groups.Select(g => g.Group))}.",
                    nameof(group));
            var (record, revision) = await tenant.GetAsync(cancellationToken).ConfigureAwait(false);
            if (partition < 0 || partition >= record.Partitions.Count)
                throw new ArgumentException(
                    $"Tenant {name} has no partition {partition}; its partitions are 0 to {record.Partitions.Count - 1}.", nameof(partition));
            var found = record.Partitions[partition];
            var moveKey = PartitionMoveRecord.KeyOf(found.Number);
            var to = group ?? ring.GroupOf(found.Number);
            var (earlier, noted) = await catalogue.FindMoveAsync(moveKey, cancellationToken).ConfigureAwait(false);
            var isUnderWay = earlier is { IsDone: false };
            if (isUnderWay && earlier!.Halves.Count > 0 && group != found.Group)
                throw new GroupChangeException(
                    $"Partition {partition} of tenant {name} is being divided. Move its halves later, "
                    + $"or name its group {found.Group} to cancel the division.");
            takesBack = isUnderWay && to == found.Group;
            var goesThere = isUnderWay && !earlier!.IsCancelled && earlier.To == to && earlier.Halves.Count == 0;
            var move = goesThere ? earlier!
                : takesBack ? earlier!.Cancel(record)
                : new PartitionMoveRecord(name, record.Id, found.Number, partition, found.Group, to)
                {
                    // The group can be without a leader. A move under way can still get another target.
                    Bytes = earlier?.Bytes ?? await partitions.BytesOfAsync(found.Route, cancellationToken).ConfigureAwait(false),
                }.Replacing(earlier);
            // A move by the ring does not pin the partition. A request for the same group pins it.
            var isPinned = group is not null;
            if (dryRun || (goesThere && found.IsPinned == isPinned && !found.IsPlaced))
                return takesBack ? move.StayingAtSource() : move;
            var lastRestore = await catalogue.CheckNotRestoredAsync(name, cancellationToken).ConfigureAwait(false);
            update.Require(key, revision).Require(moveKey, noted)
                .Require(CatalogueKeys.Groups, groups).Require(CatalogueKeys.LastRestore, lastRestore)
                .Put(key, record.With(partition, found with { IsPinned = isPinned, IsPlaced = false }).Write());
            if (!goesThere && (!move.IsStaying || earlier is not null))
                update.Put(moveKey, move.Write());
            return move;
        }
    }
}
