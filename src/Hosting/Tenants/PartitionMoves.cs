using System.Runtime.CompilerServices;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Placement;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Commands.Transfers;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Tenants;

/// <summary>Lists the moves of partitions, records those that the ring requires, and runs their steps. Thread-safe.</summary>
internal sealed class PartitionMoves(Catalogue catalogue, GroupRequests requests, TenantPartitions partitions, PendingChanges pending)
{
    /// <inheritdoc cref="TenantPartitions.Ring"/>
    public HashRing Ring => partitions.Ring;

    /// <inheritdoc cref="TenantDirectory.ListMovesAsync"/>
    public IAsyncEnumerable<PartitionMoveDescription> ListMovesAsync(CancellationToken cancellationToken) =>
        new GuardedEnumerable<PartitionMoveDescription>(ListEachMoveAsync(cancellationToken));

    /// <summary>True if the cluster has decided a move or split itself, and so may take it back.</summary>
    public static bool IsAutomatic(PartitionMoveRecord move, TenantRecord tenant) => tenant.Partitions.Any(
        partition => partition.Route == move.Source && (move.Halves.Count > 0 ? tenant.IsTargetAutomatic : partition.IsPlaced));

    /// <summary>Like <see cref="IsAutomatic"/>, with this node's replica of the catalogue.</summary>
    public async Task<bool> IsAutomaticAsync(PartitionMoveRecord move, CancellationToken cancellationToken) =>
        await catalogue.ReadLocalRecordAsync(move.Tenant, cancellationToken).ConfigureAwait(false) is { } tenant && IsAutomatic(move, tenant);

    /// <summary>Returns the moves in this node's replica of the catalogue, without a request to other nodes.</summary>
    public async Task<List<PartitionMoveRecord>> ReadMovesLocallyAsync(CancellationToken cancellationToken)
    {
        var moves = new List<PartitionMoveRecord>();
        var entries = catalogue.ScanAsync(PartitionMoveRecord.Prefix, PartitionMoveRecord.Read, ReadConsistency.Stale, cancellationToken);
        await foreach (var entry in entries.ConfigureAwait(false))
            moves.Add(entry.Record);
        return moves;
    }

    /// <summary>Lists the partitions that would move to match a ring. Changes nothing.</summary>
    public async IAsyncEnumerable<PartitionMoveDescription> PlanMovesAsync(
        HashRing ring, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        await foreach (var move in FindDisplacedAsync(ring, cancellationToken).ConfigureAwait(false))
            yield return Describe(
                move with { Bytes = await partitions.BytesOfAsync(move.Source, cancellationToken).ConfigureAwait(false) });
    }

    /// <summary>
    /// Returns the number of partitions that a group holds or is going to hold, and of committed transactions whose
    /// outcome another group can still ask for.
    /// </summary>
    public async Task<(int Partitions, int Transactions)> CountHeldAsync(uint group, CancellationToken cancellationToken)
    {
        var count = 0;
        // Scan the restores and moves first: the scan of the tenants finds the partition of one that ends in between.
        foreach (var (restore, _) in await catalogue.ListRestoresAsync(ReadConsistency.Linearizable, cancellationToken).ConfigureAwait(false))
            count += restore.Partitions.Count(p => p.Group == group);
        await foreach (var entry in catalogue.ListMovesAsync(cancellationToken).ConfigureAwait(false))
            count += entry.Record is var move
                && (move.From == group || move.Targets.Any(t => t.Group == group) || move.Leftovers.Any(l => l.Group == group))
                ? 1
                : 0;
        await foreach (var entry in catalogue.ListTenantsAsync(cancellationToken).ConfigureAwait(false))
            count += entry.Record.Partitions.Count(p => p.Group == group);
        // The node that completes a drop asks the groups for their last revisions.
        await foreach (var entry in catalogue.ScanAsync(TenantChange.Prefix, TenantChange.Read, cancellationToken).ConfigureAwait(false))
            count += entry.Record is { IsDrop: true } change ? change.Partitions.Count(p => p.Group == group) : 0;
        if (requests.IsGivenUp(group))
            return (count, 0);
        var transactions = await requests.SendAsync(new(group, 0), OperationKind.Read, ListTransactionsCommand.Encode, cancellationToken)
            .ConfigureAwait(false);
        return (count, (int)transactions.Keys);
    }

    /// <summary>Returns a move for each partition that follows the ring, is not lost, and is in another group than the ring assigns.</summary>
    public async IAsyncEnumerable<PartitionMoveRecord> FindDisplacedAsync(
        HashRing ring, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        // A tenant is listed before its databases, whose names begin with its own.
        var pinned = new HashSet<uint>();
        await foreach (var entry in catalogue.ListTenantsAsync(cancellationToken).ConfigureAwait(false))
        {
            var record = entry.Record;
            if (record.HasPin)
                pinned.Add(record.Id);
            var isOwnerPinned = TenantDatabase.IsName(entry.Name) && pinned.Contains(TenantDatabase.OwnerOf(entry.Name));
            for (var i = 0; i < record.Partitions.Count; i++)
            {
                var partition = record.Partitions[i];
                if (FollowsRing(partition, isOwnerPinned, ring) && ring.GroupOf(partition.Number) is var to && to != partition.Group
                    && !requests.IsGivenUp(partition.Group))
                    yield return new PartitionMoveRecord(
                        entry.Name, record.Id, partition.Number, i, partition.Group, to);
            }
        }
    }

    /// <summary>
    /// Records a move that follows from the ring, unless the partition moves already or no longer follows it, or the tenant has
    /// changed.
    /// </summary>
    public Task<bool> TryBeginMoveAsync(PartitionMoveRecord move, CancellationToken cancellationToken) =>
        TryBeginAsync(move, isPlaced: false, new CatalogueUpdate(), cancellationToken);

    /// <summary>Likewise records a move that the cluster has planned, in one entry with other writes, unless the partition is pinned.</summary>
    public Task<bool> TryPlaceAsync(PartitionMoveRecord move, CatalogueUpdate update, CancellationToken cancellationToken) =>
        TryBeginAsync(move, isPlaced: true, update, cancellationToken);

    private async Task<bool> TryBeginAsync(PartitionMoveRecord move, bool isPlaced, CatalogueUpdate update, CancellationToken cancellationToken)
    {
        var key = TenantRecord.KeyOf(move.Tenant);
        if (await catalogue.ReadAsync(key, TenantRecord.Read, cancellationToken).ConfigureAwait(false) is not { } entry)
            return false;
        var record = entry.Record;
        if (!IsAtSource(record, move))
            return false;
        // The group can have been removed since the move was planned.
        var (ring, groups) = await partitions.CurrentRingAsync(cancellationToken).ConfigureAwait(false);
        var (index, moveKey) = (record.IndexOf(move.Partition), PartitionMoveRecord.KeyOf(move.Partition));
        var partition = record.Partitions[index];
        var isOwnerPinned = await IsOwnerPinnedAsync(move.Tenant, update, cancellationToken).ConfigureAwait(false);
        if (!ring.Groups.Any(g => g.Group == move.To)
            || (isPlaced ? partition.IsPinned || isOwnerPinned : !FollowsRing(partition, isOwnerPinned, ring)))
            return false;
        var (earlier, noted) = await catalogue.FindMoveAsync(moveKey, cancellationToken).ConfigureAwait(false);
        if (earlier is { IsDone: false })
            return false;
        if (await catalogue.FindRestoreAsync(move.Tenant, cancellationToken).ConfigureAwait(false) is not (null, var lastRestore))
            return false;
        update.Require(key, entry.Revision).Require(CatalogueKeys.LastRestore, lastRestore)
            .Require(CatalogueKeys.Groups, groups).Require(moveKey, noted)
            .Put(moveKey, move.Replacing(earlier).Write());
        // The request did not pin the partition to its new group.
        if (partition.IsPinned || partition.IsPlaced != isPlaced)
            update.Put(key, record.With(index, partition with { IsPinned = false, IsPlaced = isPlaced }).Write());
        return await catalogue.TryWriteAsync(update, cancellationToken).ConfigureAwait(false) != 0;
    }

    /// <summary>
    /// Runs the next step of a move: sends the partition, or removes its old data after the catalogue names the new
    /// group. Returns true if this was the last step.
    /// </summary>
    /// <param name="move">The move.</param>
    /// <param name="send">Sends the partition, with the revision of the move's record; null if it was not sent and can be
    /// tried again.</param>
    /// <param name="cancellationToken">Cancels the step.</param>
    /// <param name="onRequest">Called with each group before a request to it; with <see cref="uint.MaxValue"/> for several groups.</param>
    public async Task<bool> ContinueMoveAsync(
        PartitionMoveRecord move,
        Func<PartitionMoveRecord, ulong, Task<PartitionMoveRecord?>> send,
        CancellationToken cancellationToken,
        Action<uint>? onRequest = null)
    {
        var (key, moveKey) = (TenantRecord.KeyOf(move.Tenant), PartitionMoveRecord.KeyOf(move.Partition));
        if (await catalogue.ReadAsync(moveKey, PartitionMoveRecord.Read, cancellationToken).ConfigureAwait(false) is not { } noted)
            return true;
        move = noted.Record;
        onRequest?.Invoke(move.From);
        var entry = await catalogue.ReadAsync(key, TenantRecord.Read, cancellationToken).ConfigureAwait(false);
        var record = entry?.Record;
        var isSourceLost = catalogue.Executor.IsLostForGood(move.From);
        if (record is not null && IsAtSource(record, move) && !isSourceLost
            && (move.IsCancelled || await CanAvoidLostTargetAsync(move, cancellationToken).ConfigureAwait(false)))
        {
            await TryKeepAsync(move, noted.Revision, cancellationToken).ConfigureAwait(false);
            return false;
        }

        if (record is not null && IsAtSource(record, move) && !move.IsStaying)
        {
            var sending = isSourceLost ? EndWithoutSourceAsync(move, noted.Revision, cancellationToken) : SendAsync();
            if (await sending.ConfigureAwait(false) is not { } sent)
                return false;
            // After this write, requests go to the new group. If the write fails, the next attempt finds the transfer completed.
            var index = record.IndexOf(move.Partition);
            // The partition can have gone to another group than the requested one. It is not pinned there.
            var after = move.Halves.Count == 0
                ? record.With(
                    index, record.Partitions[index] with { Group = sent.To, IsPinned = record.Partitions[index].IsPinned && sent.To == move.To })
                : record.With(index, [.. sent.Halves]);
            var update = new CatalogueUpdate().Require(key, entry!.Revision).Put(key, after.Write()).Put(moveKey, sent.Write());
            // Each half gets half of the quota.
            var change = move.Halves.Count == 0 ? null : TenantChange.Of(move.Tenant, after);
            if (change is not null)
            {
                update.Put(change.Key, change.Write());
                TenantRecords.SetShare(update, move.Tenant, after);
            }

            if (await catalogue.TryWriteAsync(update, cancellationToken).ConfigureAwait(false) != 0 && change is not null)
                await pending.FinishAsync(change, cancellationToken).ConfigureAwait(false);
            return false;
        }

        // Another group holds the partition, or the tenant was dropped.
        if (record is null || record.Id != move.Owner)
        {
            onRequest?.Invoke(uint.MaxValue);
            await partitions.RemoveAsync([move.Source], move.Targets.Concat(move.Leftovers), cancellationToken).ConfigureAwait(false);
        }
        else
        {
            // A group that serves the partition removes nothing.
            foreach (var route in move.Leftovers.Prepend(move.Source).Where(route => !requests.IsGivenUp(route.Group)))
            {
                onRequest?.Invoke(route.Group);
                // A half of a division that was taken back can be served, although no request is routed to it.
                if (route.Partition != move.Partition)
                    await partitions.SendChangeAsync(route, DropPartitionCommand.Encode, cancellationToken).ConfigureAwait(false);
                await requests.SendAsync(
                    route,
                    OperationKind.Write,
                    command => DropPartitionCommand.Encode(command, noted.Revision),
                    cancellationToken).ConfigureAwait(false);
            }
        }

        return await catalogue.CompareAndDeleteAsync(moveKey, noted.Revision, cancellationToken).ConfigureAwait(false);

        async Task<PartitionMoveRecord?> SendAsync()
        {
            var bytes = await partitions.BytesOfAsync(move.Source, cancellationToken).ConfigureAwait(false);
            var sent = await send(move with { Bytes = bytes }, noted.Revision).ConfigureAwait(false);
            if (sent is not null || move.Receivers.FirstOrDefault(t => requests.IsGivenUp(t.Group)) is not { Group: > 0 } lost)
                return sent;
            if (catalogue.Executor.FeatureLevel >= DataGroup.LossLevel && catalogue.Executor.IsLostForGood(lost.Group))
            {
                await ReclaimAsync(noted, entry!, cancellationToken).ConfigureAwait(false);
                return null;
            }

            // Until then, the old group keeps the records for backups, and the move must not delay others.
            onRequest?.Invoke(lost.Group);
            throw Refusal.GivenUp(lost.Group).ToException();
        }
    }

    /// <summary>
    /// Tells the group that holds a partition that a move or split was taken back, and records the answer. Returns
    /// false if the group has given the partition up already: the move then continues.
    /// </summary>
    public async Task<bool> TryKeepAsync(PartitionMoveRecord move, ulong order, CancellationToken cancellationToken)
    {
        var status = (
            await requests.SendAsync(
                move.Source,
                OperationKind.Write,
                command => BeginExportCommand.Encode(command, move.From, order),
                cancellationToken).ConfigureAwait(false)).Status;
        // The node that created the tenant stopped before it informed this group. FinishPendingAsync does, and the question is repeated.
        if (status == ResultStatus.NotFound)
            throw new UnavailableException(UnavailableCause.Maintenance, $"Group {move.From} does not know partition {move.Partition} yet.");
        var stays = status != ResultStatus.Moved;
        var (record, revision) = await catalogue.GetTenantAsync(move.Tenant, cancellationToken).ConfigureAwait(false);
        // Another tenant can have the name now.
        if (!IsAtSource(record, move))
            return stays;
        var (key, index) = (TenantRecord.KeyOf(move.Tenant), record.IndexOf(move.Partition));
        var update = new CatalogueUpdate().Require(PartitionMoveRecord.KeyOf(move.Partition), order)
            .Require(key, revision)
            .Put(PartitionMoveRecord.KeyOf(move.Partition), (stays ? move.StayingAtSource() : move with { IsCancelled = false }).Write());
        if (!stays)
        {
            // The partition was pinned here, and the request did not pin it to its new group.
            update.Put(key, record.With(index, record.Partitions[index] with { IsPinned = false }).Write());
        }
        else if (move.Halves.Count > 0 && record.TargetPartitionCount == move.CancelledPartitionCount)
        {
            // Update the quota now and not before: with a single partition again, the tenant accepts guards that a
            // split would separate from their lock.
            var change = TenantChange.Of(move.Tenant, record);
            update.Put(key, (record with { TargetPartitionCount = 0 }).Write()).Put(change.Key, change.Write());
        }
        else if (record.Partitions[index].IsPlaced
            && (await partitions.CurrentRingAsync(cancellationToken).ConfigureAwait(false)) is var (ring, _)
            && ring.GroupOf(move.Partition) == move.From)
        {
            // The mark was set for the new group. It would keep the partition from following the ring.
            update.Put(key, record.With(index, record.Partitions[index] with { IsPlaced = false }).Write());
        }

        await catalogue.TryWriteAsync(update, cancellationToken).ConfigureAwait(false);
        return stays;
    }

    /// <summary>True if the record of a move has changed since a revision, as far as this node knows.</summary>
    public async Task<bool> IsChangedAsync(PartitionMoveRecord move, ulong revision, CancellationToken cancellationToken) =>
        await catalogue.RevisionOfAsync(PartitionMoveRecord.KeyOf(move.Partition), ReadConsistency.Stale, cancellationToken).ConfigureAwait(false)
            > revision;

    /// <summary>
    /// Records the progress of a move, unless the record has changed since a revision. Returns the new revision, or 0. A
    /// late report must not overwrite a newer record.
    /// </summary>
    public Task<ulong> ReportAsync(PartitionMoveRecord move, ulong revision, CancellationToken cancellationToken) =>
        catalogue.CompareAndSetAsync(PartitionMoveRecord.KeyOf(move.Partition), revision, move.Write(), cancellationToken);

    /// <summary>True if the partition is in its new group. Groups without a leader can still have old data of it.</summary>
    public static bool IsOver(PartitionMoveRecord move) => move.IsStaying || (move.ReleasedTransfer != 0 && move.Leftovers.Count > 0);

    public static PartitionMoveDescription Describe(PartitionMoveRecord move) =>
        new(move.Tenant, move.Index, move.From, move.To, move.Bytes, move.SentBytes)
        {
            Number = move.Partition, Halves = [.. move.Halves.Select(h => h.Group)], IsTakenBack = move.IsCancelled,
        };

    /// <summary>False if an operator or the cluster has chosen a partition's group. A group that leaves the ring loses these too.</summary>
    private static bool FollowsRing(TenantPartition partition, bool isOwnerPinned, HashRing ring) =>
        !(partition.IsPinned || isOwnerPinned || partition.IsPlaced) || ring.Groups.All(g => g.Group != partition.Group);

    /// <summary>True if the catalogue still assigns the partition to the group that it is leaving.</summary>
    private static bool IsAtSource(TenantRecord record, PartitionMoveRecord move) =>
        record.Partitions.Any(p => p.Route == move.Source);

    /// <summary>True if a name is that of a database whose tenant is pinned. Makes an update depend on the answer.</summary>
    private async Task<bool> IsOwnerPinnedAsync(string name, CatalogueUpdate update, CancellationToken cancellationToken)
    {
        if (!TenantDatabase.IsName(name)
            || await catalogue.ReadTenantAsync(TenantDatabase.TenantOf(name), cancellationToken).ConfigureAwait(false) is not { } owner)
            return false;
        update.Require(owner.Key, owner.Revision);
        return owner.Record.HasPin && owner.Record.Id == TenantDatabase.OwnerOf(name);
    }

    /// <summary>True if a new group of the move is given up, and the old group still serves the partition.</summary>
    private async Task<bool> CanAvoidLostTargetAsync(PartitionMoveRecord move, CancellationToken cancellationToken) =>
        move.Targets.Any(t => requests.IsGivenUp(t.Group))
        && (await requests.ReadUsageAsync(move.Source, OperationKind.Read, cancellationToken).ConfigureAwait(false)).Status == ResultStatus.Ok;

    /// <summary>
    /// Makes the old group serve a partition again that it has released to a group that is given up. No write is lost, because requests reach
    /// a new group only after the tenant's record names it.
    /// </summary>
    private async Task ReclaimAsync(Stored<PartitionMoveRecord> noted, Stored<TenantRecord> tenant, CancellationToken cancellationToken)
    {
        var move = noted.Record;
        // The new revisions stop an earlier leader, which may be about to name the new group, or to repeat a step.
        var update = new CatalogueUpdate().Require(tenant.Key, tenant.Revision).Require(noted.Key, noted.Revision)
            .Put(tenant.Key, tenant.Record.Write()).Put(noted.Key, move.Write());
        var order = await catalogue.TryWriteAsync(update, cancellationToken).ConfigureAwait(false);
        if (order == 0)
            return;
        foreach (var lost in move.Receivers.Where(route => catalogue.Executor.IsLostForGood(route.Group)))
        {
            var peer = move.Halves.Count == 0 ? lost.Group : 0;
            await requests.SendAsync(
                move.Source, OperationKind.Write, command => BeginExportCommand.EncodeReclaim(command, move.From, order, peer), cancellationToken)
                .ConfigureAwait(false);
        }
    }

    /// <summary>
    /// Ends a move whose old group is given up. Returns it as sent if the partition or a half has arrived. Otherwise records that the partition
    /// stays, and returns null.
    /// </summary>
    private async Task<PartitionMoveRecord?> EndWithoutSourceAsync(PartitionMoveRecord move, ulong order, CancellationToken cancellationToken)
    {
        var arrived = new List<PartitionRoute>();
        foreach (var target in move.Receivers.Where(route => !catalogue.Executor.IsLostForGood(route.Group)))
        {
            // Ends an unfinished import, so that a delayed activation cannot follow the answer.
            await partitions.SendChangeAsync(target, into => DropPartitionCommand.Encode(into, order), cancellationToken).ConfigureAwait(false);
            if (await requests.ReadUsageAsync(target, OperationKind.Read, cancellationToken).ConfigureAwait(false) is { Status: ResultStatus.Ok })
                arrived.Add(target);
        }

        if (arrived.Count == 0)
        {
            await ReportAsync(move.StayingAtSource(), order, cancellationToken).ConfigureAwait(false);
            return null;
        }

        return move with
        {
            To = arrived[0].Group,
            // Only the old group knew the number. Any other than 0 marks the move as done.
            ReleasedTransfer = order,
            Halves = [.. move.Halves.Select(half => arrived.Contains(half.Route) ? half : half with { Group = move.From })],
            Leftovers = [.. move.Leftovers.Concat(move.Targets).Except(arrived)],
        };
    }

    private async IAsyncEnumerable<PartitionMoveDescription> ListEachMoveAsync([EnumeratorCancellation] CancellationToken cancellationToken)
    {
        await foreach (var entry in catalogue.ListMovesAsync(cancellationToken).ConfigureAwait(false))
        {
            if (entry.Record is var move && !IsOver(move))
                yield return Describe(move);
        }
    }
}
