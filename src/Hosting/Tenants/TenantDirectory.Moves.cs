using System.Runtime.CompilerServices;
using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Placement;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Commands.Transfers;
using RaftKv.Hosting.Audit;
using RaftKv.Hosting.Locks;
using RaftKv.Hosting.Requests;
using GroupChangeException = RaftKv.Hosting.Cluster.GroupChangeException;

namespace RaftKv.Hosting.Tenants;

/// <content>Partitions on their way to other groups.</content>
public sealed partial class TenantDirectory
{
    /// <summary>
    /// Moves a partition of a tenant to another group while clients use it, and pins it there. Without a group, the
    /// partition moves to the group that the ring names. Returns when the move is complete.
    /// </summary>
    /// <remarks>
    /// Requests for the partition wait for some milliseconds at the end. A partition that moves can be sent to another
    /// group. Name its present group to take back a move or a division that waits for a group without a leader.
    /// </remarks>
    /// <inheritdoc cref="BeginMoveAsync"/>
    public Task MoveAsync(string name, int partition, uint? group, CancellationToken cancellationToken = default) =>
        AuditTrail.RecordAsync(
            Audit, "movePartition", $"partition {partition} of tenant {name}", () => MoveUnrecordedAsync(name, partition, group, cancellationToken));

    private async Task MoveUnrecordedAsync(string name, int partition, uint? group, CancellationToken cancellationToken)
    {
        var move = await BeginAsync(name, partition, group, dryRun: false, cancellationToken).ConfigureAwait(false);
        if (move.IsCancelled)
            throw new GroupChangeException(
                $"Group {move.From} does not answer, so it is not known yet whether partition {partition} of tenant {name} stays there. "
                + "The cluster repeats the question until the group has a leader.");
        var key = PartitionMoveRecord.KeyOf(move.Partition);
        while ((await FindMoveAsync(key, cancellationToken).ConfigureAwait(false)).Move is { } noted && !IsOver(noted))
            await _clock.DelayAsync(PollInterval, cancellationToken).ConfigureAwait(false);
        // A partition that was divided since then had arrived before.
        var now = (await FindAsync(name, cancellationToken).ConfigureAwait(false)).Record.Partitions.FirstOrDefault(p => p.Number == move.Partition);
        if (now.Number != 0 && now.Group != move.To)
            throw new GroupChangeException(
                $"Partition {partition} of tenant {name} is in group {now.Group}, not in group {move.To}, "
                + "because of another request or an earlier move.");
    }

    /// <summary>Starts to move a partition. <see cref="ListMovesAsync"/> returns the progress. See <see cref="MoveAsync"/>.</summary>
    /// <param name="name">Name of the tenant.</param>
    /// <param name="partition">Index of the partition in the tenant, from 0.</param>
    /// <param name="group">Number of the new group; null for the group that the ring names.</param>
    /// <param name="dryRun">True to return the move without starting it.</param>
    /// <param name="cancellationToken">Ends the wait. The partition can still move.</param>
    /// <returns>The move. If both groups are the same, the partition is there already. See also
    /// <see cref="PartitionMoveDescription.IsTakenBack"/>.</returns>
    /// <exception cref="ArgumentException">The name is not allowed or is that of the default tenant, or the partition or
    /// the group does not exist.</exception>
    /// <exception cref="UnknownTenantException">The tenant does not exist.</exception>
    /// <exception cref="GroupChangeException">The partition is being divided and cannot move, or its group has given it
    /// up already. <see cref="MoveAsync"/> also throws it if the group does not answer, or if the partition went to
    /// another group.</exception>
    public async Task<PartitionMoveDescription> BeginMoveAsync(
        string name, int partition, uint? group, bool dryRun = false, CancellationToken cancellationToken = default) =>
        Describe(await AuditTrail.RecordAsync(
            dryRun ? null : Audit, "movePartition", $"partition {partition} of tenant {name}",
            () => BeginAsync(name, partition, group, dryRun, cancellationToken)).ConfigureAwait(false));

    private async Task<PartitionMoveRecord> BeginAsync(string name, int partition, uint? group, bool dryRun, CancellationToken cancellationToken)
    {
        if (CheckName(name) == TenantRecord.Default)
            throw new ArgumentException($"The default tenant's keys are in group {PartitionRoute.Default.Group}, and stay there.", nameof(name));
        var key = TenantRecord.KeyOf(name);
        while (true)
        {
            // An outdated ring could name the wrong group.
            var (ring, groups) = await CurrentRingAsync(cancellationToken).ConfigureAwait(false);
            if (group is { } asked && ring.Groups.All(g => g.Group != asked))
                throw new ArgumentException(
                    $"Group {asked} does not exist or accepts no partitions; choose one of {string.Join(", ", ring.Groups.Select(g => g.Group))}.",
                    nameof(group));
            var (record, revision) = await FindAsync(name, cancellationToken).ConfigureAwait(false);
            if (partition < 0 || partition >= record.Partitions.Count)
                throw new ArgumentException(
                    $"Tenant {name} has no partition {partition}; its partitions are 0 to {record.Partitions.Count - 1}.", nameof(partition));
            var found = record.Partitions[partition];
            var moveKey = PartitionMoveRecord.KeyOf(found.Number);
            var to = group ?? ring.GroupOf(found.Number);
            var (earlier, noted) = await FindMoveAsync(moveKey, cancellationToken).ConfigureAwait(false);
            var isUnderWay = earlier is { IsDone: false };
            if (isUnderWay && earlier!.Halves.Count > 0 && group != found.Group)
                throw new GroupChangeException(
                    $"Partition {partition} of tenant {name} is being divided. Move its halves later, "
                    + $"or name its group {found.Group} to cancel the division.");
            var takesBack = isUnderWay && to == found.Group;
            var goesThere = isUnderWay && !earlier!.IsCancelled && earlier.To == to && earlier.Halves.Count == 0;
            var move = goesThere ? earlier!
                : takesBack ? earlier! with { IsCancelled = true, CancelledPartitionCount = record.TargetPartitionCount }
                : new PartitionMoveRecord(name, record.Id, found.Number, partition, found.Group, to)
                {
                    // The group can be without a leader. A move under way can still get another target.
                    Bytes = earlier?.Bytes ?? await BytesOfAsync(found.Route, cancellationToken).ConfigureAwait(false),
                }.Replacing(earlier);
            // A move by the ring does not pin the partition. A request for the same group pins it.
            var isPinned = group is not null;
            if (dryRun || (goesThere && found.IsPinned == isPinned))
                return takesBack ? move.StayingAtSource() : move;
            var lastRestore = await CheckNotRestoredAsync(name, cancellationToken).ConfigureAwait(false);
            using var batch = _catalogue.CreateBatch().Require(key, revision).Require(moveKey, noted)
                .Require(CatalogueKeys.Groups, groups).Require(LastRestore, lastRestore)
                .Put(key, record.With(partition, found with { IsPinned = isPinned }).Write());
            if (!goesThere && (!move.IsStaying || earlier is not null))
                batch.Put(moveKey, move.Write());
            var outcome = await _catalogue.BatchAsync(batch, cancellationToken: cancellationToken).ConfigureAwait(false);
            if (!outcome.Succeeded)
                continue;
            if (!takesBack)
                return move;
            try
            {
                return await TryKeepAsync(move, outcome.Revision, cancellationToken).ConfigureAwait(false)
                    ? move.StayingAtSource() : throw new GroupChangeException(
                        $"Partition {partition} of tenant {name} has left its group already. Move it again when it has arrived.");
            }
            catch (Exception e) when (e is UnavailableException or OutcomeUnknownException)
            {
                // The catalogue has the request: the leader of the meta group repeats it until the group answers.
                return move;
            }
        }
    }

    /// <summary>
    /// Tells the group that holds a partition that a move or division was taken back, and records the answer. Returns
    /// false if the group has given the partition up already: the move then continues.
    /// </summary>
    private async Task<bool> TryKeepAsync(PartitionMoveRecord move, ulong order, CancellationToken cancellationToken)
    {
        var status = (
            await SendAsync(
                move.Source,
                OperationKind.Write,
                command => BeginExportCommand.Encode(command, move.From, order),
                cancellationToken).ConfigureAwait(false)).Status;
        // The node that created the tenant stopped before it informed this group. FinishPendingAsync does, and the question is repeated.
        if (status == ResultStatus.NotFound)
            throw new UnavailableException($"Group {move.From} does not know partition {move.Partition} yet.");
        var stays = status != ResultStatus.Moved;
        var (record, revision) = await FindAsync(move.Tenant, cancellationToken).ConfigureAwait(false);
        // Another tenant can have the name now.
        if (!IsAtSource(record, move))
            return stays;
        var (key, index) = (TenantRecord.KeyOf(move.Tenant), record.IndexOf(move.Partition));
        using var batch = _catalogue.CreateBatch().Require(PartitionMoveRecord.KeyOf(move.Partition), order)
            .Require(key, revision)
            .Put(PartitionMoveRecord.KeyOf(move.Partition), (stays ? move.StayingAtSource() : move with { IsCancelled = false }).Write());
        if (!stays)
        {
            // The partition was pinned here, and the request did not pin it to its new group.
            batch.Put(key, record.With(index, record.Partitions[index] with { IsPinned = false }).Write());
        }
        else if (move.Halves.Count > 0 && record.TargetPartitionCount == move.CancelledPartitionCount)
        {
            // Update the quota now and not before: with a single partition again, the tenant accepts guards that a
            // division would separate from their lock.
            var change = TenantChange.Of(move.Tenant, record);
            batch.Put(key, (record with { TargetPartitionCount = 0 }).Write()).Put(change.Key, change.Write());
        }

        await _catalogue.BatchAsync(batch, cancellationToken: cancellationToken).ConfigureAwait(false);
        return stays;
    }

    /// <summary>Returns a tenant's partitions in their order. An index changes when a partition before it is divided. Numbers never change.</summary>
    internal async Task<IReadOnlyList<TenantPartition>> ListPartitionsAsync(string name, CancellationToken cancellationToken) =>
        (await FindAsync(CheckName(name), cancellationToken).ConfigureAwait(false)).Record.Partitions;

    /// <summary>Lists the partitions that are on their way to another group.</summary>
    public IAsyncEnumerable<PartitionMoveDescription> ListMovesAsync(CancellationToken cancellationToken = default) =>
        new GuardedEnumerable<PartitionMoveDescription>(ListEachMoveAsync(cancellationToken));

    private async IAsyncEnumerable<PartitionMoveDescription> ListEachMoveAsync([EnumeratorCancellation] CancellationToken cancellationToken)
    {
        await foreach (var entry in _catalogue.ScanAsync(PartitionMoveRecord.Prefix, cancellationToken: cancellationToken).ConfigureAwait(false))
        {
            if (entry.Entry.Read(PartitionMoveRecord.Read) is var move && !IsOver(move))
                yield return Describe(move);
        }
    }

    /// <summary>Lists the partitions that would move to match a ring. Changes nothing.</summary>
    internal async IAsyncEnumerable<PartitionMoveDescription> PlanMovesAsync(
        HashRing ring, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        await foreach (var move in FindDisplacedAsync(ring, cancellationToken).ConfigureAwait(false))
            yield return Describe(
                move with { Bytes = await BytesOfAsync(new PartitionRoute(move.From, move.Partition), cancellationToken).ConfigureAwait(false) });
    }

    /// <summary>
    /// Returns the number of partitions that a group holds or is going to hold, and of committed transactions whose
    /// outcome another group can still ask for.
    /// </summary>
    internal async Task<(int Partitions, int Transactions)> CountHeldAsync(uint group, CancellationToken cancellationToken)
    {
        var count = 0;
        // Scan the moves first: the second scan finds the partition of a move that ends between the two.
        await foreach (var entry in _catalogue.ScanAsync(PartitionMoveRecord.Prefix, cancellationToken: cancellationToken).ConfigureAwait(false))
            count += entry.Entry.Read(PartitionMoveRecord.Read) is var move
                && (move.From == group || move.Targets.Any(t => t.Group == group) || move.Leftovers.Any(l => l.Group == group))
                ? 1
                : 0;
        await foreach (var entry in _catalogue.ScanAsync(TenantPrefix, cancellationToken: cancellationToken).ConfigureAwait(false))
            count += entry.Entry.Read(TenantRecord.Read).Partitions.Count(p => p.Group == group);
        // The node that completes a drop asks the groups for their last revisions.
        await foreach (var entry in _catalogue.ScanAsync(TenantChange.Prefix, cancellationToken: cancellationToken).ConfigureAwait(false))
            count += entry.Entry.Read(TenantChange.Read) is { IsDrop: true } change ? change.Partitions.Count(p => p.Group == group) : 0;
        foreach (var (restore, _) in await ListRestoresAsync(ReadConsistency.Linearizable, cancellationToken).ConfigureAwait(false))
            count += restore.IsCommitted ? 0 : restore.Partitions.Count(p => p.Group == group);
        return (
            count,
            (int)(
                await SendAsync(
                    new PartitionRoute(group, 0), OperationKind.Read, ListTransactionsCommand.Encode, cancellationToken).ConfigureAwait(false)).Keys);
    }

    /// <summary>Returns a move for each partition that is not pinned and is in another group than the ring assigns.</summary>
    internal async IAsyncEnumerable<PartitionMoveRecord> FindDisplacedAsync(
        HashRing ring, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        await foreach (var entry in _catalogue.ScanAsync(TenantPrefix, cancellationToken: cancellationToken).ConfigureAwait(false))
        {
            var record = entry.Entry.Read(TenantRecord.Read);
            for (var i = 0; i < record.Partitions.Count; i++)
            {
                var partition = record.Partitions[i];
                if (!IsPinned(partition, ring) && ring.GroupOf(partition.Number) is var to && to != partition.Group)
                    yield return new PartitionMoveRecord(
                        Encoding.UTF8.GetString(entry.Key.Span[TenantPrefix.Length..]), record.Id, partition.Number, i, partition.Group, to);
            }
        }
    }

    /// <summary>True if a partition is pinned to its group. A group that leaves the ring loses its pinned partitions too.</summary>
    private static bool IsPinned(TenantPartition partition, HashRing ring) => partition.IsPinned && ring.Groups.Any(g => g.Group == partition.Group);

    /// <summary>
    /// Records a move that follows from the ring, unless the partition moves already or is pinned, or the tenant has
    /// changed.
    /// </summary>
    internal async Task<bool> TryBeginMoveAsync(PartitionMoveRecord move, CancellationToken cancellationToken)
    {
        var key = TenantRecord.KeyOf(move.Tenant);
        if (await _catalogue.GetAsync(key, cancellationToken: cancellationToken).ConfigureAwait(false) is not { } entry)
            return false;
        var record = entry.Read(TenantRecord.Read);
        if (!IsAtSource(record, move))
            return false;
        // The group can have been removed since the move was planned.
        var (ring, groups) = await CurrentRingAsync(cancellationToken).ConfigureAwait(false);
        var (index, moveKey) = (record.IndexOf(move.Partition), PartitionMoveRecord.KeyOf(move.Partition));
        if (!ring.Groups.Any(g => g.Group == move.To) || IsPinned(record.Partitions[index], ring))
            return false;
        var (earlier, noted) = await FindMoveAsync(moveKey, cancellationToken).ConfigureAwait(false);
        if (earlier is { IsDone: false })
            return false;
        if (await FindRestoreAsync(move.Tenant, cancellationToken).ConfigureAwait(false) is not (null, var lastRestore))
            return false;
        using var batch = _catalogue.CreateBatch().Require(key, entry.Revision).Require(LastRestore, lastRestore)
            .Require(CatalogueKeys.Groups, groups).Require(moveKey, noted)
            .Put(moveKey, move.Replacing(earlier).Write());
        // The request did not pin the partition to its new group.
        if (record.Partitions[index].IsPinned)
            batch.Put(key, record.With(index, record.Partitions[index] with { IsPinned = false }).Write());
        return (await _catalogue.BatchAsync(batch, cancellationToken: cancellationToken).ConfigureAwait(false)).Succeeded;
    }

    /// <summary>Returns the record of a partition's move and its revision; null and 0 if there is none.</summary>
    private async Task<(PartitionMoveRecord? Move, ulong Revision)> FindMoveAsync(byte[] key, CancellationToken cancellationToken) =>
        await _catalogue.GetAsync(key, cancellationToken: cancellationToken).ConfigureAwait(false) is { } entry
            ? (entry.Read(PartitionMoveRecord.Read), entry.Revision)
            : default;

    /// <summary>Returns the moves in this node's replica of the catalogue, without a request to other nodes.</summary>
    internal async Task<List<PartitionMoveRecord>> ReadMovesLocallyAsync(CancellationToken cancellationToken)
    {
        var moves = new List<PartitionMoveRecord>();
        await foreach (
            var entry in _catalogue.ScanAsync(
                PartitionMoveRecord.Prefix, new ScanOptions { Consistency = ReadConsistency.Stale }, cancellationToken).ConfigureAwait(false))
            moves.Add(entry.Entry.Read(PartitionMoveRecord.Read));
        return moves;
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
    internal async Task<bool> ContinueMoveAsync(
        PartitionMoveRecord move,
        Func<PartitionMoveRecord, ulong, Task<PartitionMoveRecord?>> send,
        CancellationToken cancellationToken,
        Action<uint>? onRequest = null)
    {
        var (key, moveKey) = (TenantRecord.KeyOf(move.Tenant), PartitionMoveRecord.KeyOf(move.Partition));
        if (await _catalogue.GetAsync(moveKey, cancellationToken: cancellationToken).ConfigureAwait(false) is not { } noted)
            return true;
        move = noted.Read(PartitionMoveRecord.Read);
        onRequest?.Invoke(move.From);
        var entry = await _catalogue.GetAsync(key, cancellationToken: cancellationToken).ConfigureAwait(false);
        var record = entry is { } found ? found.Read(TenantRecord.Read) : null;
        if (record is not null && IsAtSource(record, move) && move.IsCancelled)
        {
            await TryKeepAsync(move, noted.Revision, cancellationToken).ConfigureAwait(false);
            return false;
        }

        if (record is not null && IsAtSource(record, move) && !move.IsStaying)
        {
            if (
                await send(
                    move with { Bytes = await BytesOfAsync(new PartitionRoute(move.From, move.Partition), cancellationToken).ConfigureAwait(false) },
                    noted.Revision).ConfigureAwait(false) is not { } sent)
                return false;
            // After this write, requests go to the new group. If the write fails, the next attempt finds the transfer completed.
            var index = record.IndexOf(move.Partition);
            // The partition can have gone to another group than the requested one. It is not pinned there.
            var after = move.Halves.Count == 0
                ? record.With(
                    index, record.Partitions[index] with { Group = sent.To, IsPinned = record.Partitions[index].IsPinned && sent.To == move.To })
                : record.With(index, [.. move.Halves]);
            using var batch = _catalogue.CreateBatch().Require(key, entry!.Value.Revision).Put(key, after.Write()).Put(moveKey, sent.Write());
            // Each half gets half of the quota.
            var change = move.Halves.Count == 0 ? null : TenantChange.Of(move.Tenant, after);
            if (change is not null)
            {
                batch.Put(change.Key, change.Write());
                SetShare(batch, move.Tenant, after);
            }

            if ((await _catalogue.BatchAsync(batch, cancellationToken: cancellationToken).ConfigureAwait(false)).Succeeded && change is not null)
                await FinishAsync(change, cancellationToken).ConfigureAwait(false);
            return false;
        }

        // Another group holds the partition, or the tenant was dropped.
        if (record is null || record.Id != move.Owner)
        {
            onRequest?.Invoke(uint.MaxValue);
            await RemoveAsync([move.Source], move.Targets.Concat(move.Leftovers), cancellationToken).ConfigureAwait(false);
        }
        else
        {
            // A group that serves the partition removes nothing.
            foreach (var route in move.Leftovers.Prepend(move.Source))
            {
                onRequest?.Invoke(route.Group);
                await SendAsync(
                    route,
                    OperationKind.Write,
                    command => DropPartitionCommand.Encode(command, noted.Revision),
                    cancellationToken).ConfigureAwait(false);
            }
        }

        return (
            await _catalogue.CompareAndDeleteAsync(moveKey, noted.Revision, cancellationToken: cancellationToken).ConfigureAwait(false)).Succeeded;
    }

    /// <summary>True if the partition is in its new group. Groups without a leader can still have old data of it.</summary>
    private static bool IsOver(PartitionMoveRecord move) => move.IsStaying || (move.ReleasedTransfer != 0 && move.Leftovers.Count > 0);

    /// <summary>True if the record of a move has changed since a revision, as far as this node knows.</summary>
    internal async Task<bool> IsChangedAsync(PartitionMoveRecord move, ulong revision, CancellationToken cancellationToken) =>
        (await _catalogue.GetAsync(PartitionMoveRecord.KeyOf(move.Partition), Stale, cancellationToken).ConfigureAwait(false))?.Revision > revision;

    /// <summary>
    /// Records the progress of a move, unless the record has changed since a revision. Returns the new revision, or 0. A
    /// late report must not overwrite a newer record.
    /// </summary>
    internal async Task<ulong> ReportAsync(PartitionMoveRecord move, ulong revision, CancellationToken cancellationToken) =>
        await _catalogue.CompareAndSetAsync(
            PartitionMoveRecord.KeyOf(move.Partition),
            revision,
            move.Write(),
            cancellationToken: cancellationToken).ConfigureAwait(false) is { Succeeded: true } noted
            ? noted.Revision
            : 0;

    /// <summary>
    /// Records divisions for tenants that are getting more partitions. For each tenant, it chooses the partition with the
    /// fewest divisions, so that all become similar in size. Returns false if there is no division.
    /// </summary>
    /// <param name="underWay">Moves under way. A tenant with a division under way waits.</param>
    /// <param name="atMost">Maximum number of divisions.</param>
    /// <param name="cancellationToken">Cancels the operation.</param>
    internal async Task<bool> TryBeginDivisionsAsync(
        IReadOnlyCollection<PartitionMoveRecord> underWay, int atMost, CancellationToken cancellationToken)
    {
        var begun = 0;
        // There is rarely a division, and this node's replica shows it without a request.
        await foreach (
            var note in _catalogue.ScanAsync(
                GrowingPrefix, new ScanOptions { Consistency = ReadConsistency.Stale }, cancellationToken).ConfigureAwait(false))
        {
            if (begun < atMost
                && !underWay.Any(m => !m.IsDone && m.Halves.Count > 0 && note.Key.Span.SequenceEqual(KeyOf(GrowingPrefix, m.Owner)))
                && await TryBeginDivisionAsync(
                    note.Key, Encoding.UTF8.GetString(note.Entry.Value.Span), underWay, cancellationToken).ConfigureAwait(false))
                begun++;
        }

        return begun > 0;
    }

    private async Task<bool> TryBeginDivisionAsync(
        ReadOnlyMemory<byte> note, string name, IReadOnlyCollection<PartitionMoveRecord> underWay, CancellationToken cancellationToken)
    {
        var key = TenantRecord.KeyOf(name);
        var entry = await _catalogue.GetAsync(key, cancellationToken: cancellationToken).ConfigureAwait(false);
        var record = entry is { } found ? found.Read(TenantRecord.Read) : null;
        if (record is null
            || !KeyOf(GrowingPrefix, record.Id).AsSpan().SequenceEqual(note.Span)
            || record.TargetPartitionCount <= record.Partitions.Count)
        {
            // The tenant has all its partitions, or was dropped.
            using var done = _catalogue.CreateBatch().Require(key, entry?.Revision ?? 0).Delete(note);
            if (record?.TargetPartitionCount > 0 && record.TargetPartitionCount <= record.Partitions.Count)
                done.Put(key, (record with { TargetPartitionCount = 0 }).Write());
            await _catalogue.BatchAsync(done, cancellationToken: cancellationToken).ConfigureAwait(false);
            return false;
        }

        if (record.Partitions.Count == 1 && !await MayDivideAsync(name, record, cancellationToken).ConfigureAwait(false))
            return false;
        // A moving partition can wait long for a group without a leader, so partitions that do not move come first.
        var partition = record.Partitions.MinBy(p => (p.Divisions, underWay.Any(m => !m.IsDone && m.Partition == p.Number)));
        var moveKey = PartitionMoveRecord.KeyOf(partition.Number);
        var (earlier, noted) = await FindMoveAsync(moveKey, cancellationToken).ConfigureAwait(false);
        if (earlier is { IsDone: false })
            return false;
        if (await FindRestoreAsync(name, cancellationToken).ConfigureAwait(false) is not (null, var lastRestore))
            return false;
        var first = await ReservePartitionNumbersAsync(2, cancellationToken).ConfigureAwait(false);
        var (ring, groups) = await CurrentRingAsync(cancellationToken).ConfigureAwait(false);
        var halves = new[] { first, first + 1 }.Select(number => new TenantPartition(number, ring.GroupOf(number), partition.Divisions + 1)).ToList();
        var move = new PartitionMoveRecord(
            name,
            record.Id,
            partition.Number,
            record.IndexOf(partition.Number),
            partition.Group,
            halves[0].Group)
        { Halves = halves }.Replacing(earlier);
        using var batch = _catalogue.CreateBatch().Require(key, entry!.Value.Revision).Require(LastRestore, lastRestore)
            .Require(CatalogueKeys.Groups, groups).Require(moveKey, noted).Put(moveKey, move.Write());
        return (await _catalogue.BatchAsync(batch, cancellationToken: cancellationToken).ConfigureAwait(false)).Succeeded;
    }

    /// <summary>
    /// Returns whether a tenant's only partition can be divided. Its quota announces the division, and it then refuses
    /// guards whose keys could lie apart from their lock. If it has such a guard already, the tenant keeps one partition.
    /// </summary>
    private async Task<bool> MayDivideAsync(string name, TenantRecord record, CancellationToken cancellationToken)
    {
        // While the note exists, the partition may not know of the division. The removal of the note triggers another check.
        if (await _catalogue.GetAsync(TenantChange.Of(name, record).Key, cancellationToken: cancellationToken).ConfigureAwait(false) is not null)
            return false;
        // The tenant's quota of operations does not apply here: a tenant that has used it up would delay the others.
        if (
            await new Tenant(
                _executor,
                new TenantRoutes(_executor, name, record),
                _limits,
                _timeout).Client.FindSeparableGuardAsync(cancellationToken).ConfigureAwait(false) is null)
            return true;
        await ChangeAsync(name, static present => present with { TargetPartitionCount = 0 }, cancellationToken).ConfigureAwait(false);
        return false;
    }

    /// <summary>True if the catalogue still assigns the partition to the group that it is leaving.</summary>
    private static bool IsAtSource(TenantRecord record, PartitionMoveRecord move) =>
        record.Partitions.Any(p => p.Route == move.Source);

    private static PartitionMoveDescription Describe(PartitionMoveRecord move) =>
        new(move.Tenant, move.Index, move.From, move.To, move.Bytes, move.SentBytes)
        {
            Number = move.Partition, Halves = [.. move.Halves.Select(h => h.Group)], IsTakenBack = move.IsCancelled,
        };

    private async Task<long> BytesOfAsync(PartitionRoute route, CancellationToken cancellationToken) =>
        (await SendAsync(route, OperationKind.Read, UsageCommand.Encode, cancellationToken).ConfigureAwait(false)).Bytes;
}
