using RaftKv.Consensus.Tenants;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Transfers;
using RaftKv.Engine.State.Partitions;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting.Cluster;

/// <summary>
/// Makes the catalogue and the groups of a survivor agree. No move or restore may simply go on: its next step would trust that a lagging group has
/// taken all earlier ones, and could activate half of a partition.
/// </summary>
/// <remarks>
/// Invariant: afterwards no key is locked, and each partition is served by the group that the catalogue names, or is created there at the next
/// start: <c>LaggingSurvivorTests</c>.
/// </remarks>
internal sealed class SurvivorRepair(Catalogue catalogue, SurvivorGroups groups)
{
    /// <summary>Returns the plan that it has carried out. Can be repeated after an interruption.</summary>
    public async Task<SurvivorPlan> RunAsync(IReadOnlySet<uint> heldGroups, CancellationToken cancellationToken)
    {
        var records = await SurvivorCatalogue.ReadAsync(catalogue, groups.Map, cancellationToken).ConfigureAwait(false);
        var unsettled = await new SurvivorTransactions(groups).EndAllAsync().ConfigureAwait(false);
        unsettled.UnionWith(await CompleteRollbacksAsync(records).ConfigureAwait(false));
        var copies = await groups.CollectAsync(PartitionCopy.ListOf).ConfigureAwait(false);
        var plan = new SurvivorPlan(records, copies, heldGroups, unsettled);
        await WriteTenantsAsync(records, plan, cancellationToken).ConfigureAwait(false);
        var routes = plan.Tenants.SelectMany(t => t.Record.Partitions).Select(p => p.Route).ToHashSet();
        foreach (var copy in copies.Except(plan.Kept))
            await DiscardAsync(copy, beginsEmpty: routes.Contains(copy.Route)).ConfigureAwait(false);
        foreach (var (route, transfer, _, _) in plan.Kept.Where(c => c.Transfer.Phase != PartitionPhase.Held))
        {
            await groups.ApplyAsync(route, into =>
            {
                if (transfer.IsServed)
                    BeginExportCommand.Encode(into, route.Group, transfer.Order);
                else
                    BeginExportCommand.EncodeReclaim(into, route.Group, transfer.Order, transfer.Peer);
            }).ConfigureAwait(false);
        }

        // These records go last, because a repetition recognizes leftovers by them.
        foreach (var key in records.Moves.Select(m => PartitionMoveRecord.KeyOf(m.Partition)).Concat(records.Restores.Select(r => r.Key)))
            await catalogue.DeleteAsync(key, cancellationToken).ConfigureAwait(false);
        await catalogue.DeleteAsync(CatalogueKeys.DefaultRestoreOf(records.Map.DefaultRoute.Group), cancellationToken).ConfigureAwait(false);
        return plan;
    }

    /// <summary>Switches the partitions whose rollback is committed and whose restored records are complete. Returns their numbers.</summary>
    private async Task<IEnumerable<uint>> CompleteRollbacksAsync(SurvivorCatalogue records)
    {
        foreach (var restore in records.Restores.Where(r => r.IsSwitching))
        {
            // A group without the restored records ignores the command.
            foreach (var (group, number, restored) in restore.Replaced!.Where(p => groups.Map.Find(p.Group) is not null))
                await groups.ApplyAsync(new(group, number), into => PauseCommand.Encode(into, restored, restore.Order)).ConfigureAwait(false);
        }

        var paused = await groups.CollectAsync(m => PartitionCopy.ListOf(m).Where(c => c.Transfer.Phase == PartitionPhase.Paused))
            .ConfigureAwait(false);
        foreach (var copy in paused)
            await groups.ApplyAsync(copy.Route, into => ReplaceCommand.Encode(into, copy.Transfer.Order)).ConfigureAwait(false);
        return paused.Select(c => c.Route.Partition);
    }

    private async Task WriteTenantsAsync(SurvivorCatalogue records, SurvivorPlan plan, CancellationToken cancellationToken)
    {
        await catalogue.IncrementAsync(CatalogueKeys.LastPartition, plan.LastPartition - records.LastPartition, cancellationToken)
            .ConfigureAwait(false);
        foreach (var (name, record) in plan.Tenants)
        {
            // The note makes the next start create the missing partitions, and set the quotas of all.
            var note = TenantChange.Of(name, record);
            var update = new CatalogueUpdate().Put(TenantRecord.KeyOf(name), record.Write()).Put(note.Key, note.Write());
            TenantRecords.SetShare(update, name, record);
            await catalogue.TryWriteAsync(update, cancellationToken).ConfigureAwait(false);
        }
    }

    private async Task DiscardAsync(PartitionCopy copy, bool beginsEmpty)
    {
        var (route, transfer) = (copy.Route, copy.Transfer);
        if (route.Partition == 0)
        {
            if (!transfer.IsServed)
                await groups.ApplyAsync(route, into => DropPartitionCommand.Encode(into, transfer.Order)).ConfigureAwait(false);
            return;
        }

        // A group remembers a release beyond a drop, and refuses to create the partition. Only an import replaces that record.
        var isReleased = transfer.Phase == PartitionPhase.Released;
        if (isReleased && beginsEmpty)
            await groups.ApplyAsync(route, into => BeginImportCommand.Encode(into, route.Group, 1, transfer.Order, 0)).ConfigureAwait(false);
        if (!isReleased || beginsEmpty || copy.Keys > 0)
            await groups.ApplyAsync(route, DropPartitionCommand.Encode).ConfigureAwait(false);
    }
}
