using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Placement;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Hosting.Audit;
using RaftKv.Hosting.Keys;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting.Cluster;

/// <summary>Lists, adds, weighs and removes the cluster's data groups, and chooses their leaders. Works on any node. Thread-safe.</summary>
/// <remarks>
/// Each method can throw an <see cref="UnavailableException"/> if the meta group has no leader in time, and an
/// <see cref="OutcomeUnknownException"/> if it does not answer. Repeated calls are safe, except for
/// <see cref="AddAsync"/>, which can leave a group with weight 0.
/// </remarks>
public sealed class GroupCatalogue
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(100);

    /// <summary>Time after which every connected node knows a change of the ring, and uses the new ring for new tenants.</summary>
    private static readonly TimeSpan RingPropagationTime = TimeSpan.FromMilliseconds(500);

    private readonly NodeLink _link;
    private readonly MemberDirectory _members;
    private readonly TenantParts _tenants;
    private readonly int _replicationFactor;
    private readonly AuditTrail _audit;
    private readonly Catalogue _catalogue;

    internal GroupCatalogue(
        Catalogue catalogue, NodeLink link, MemberDirectory members, TenantParts tenants, int replicationFactor, AuditTrail audit)
    {
        _catalogue = catalogue;
        _link = link;
        _members = members;
        _tenants = tenants;
        _replicationFactor = replicationFactor;
        _audit = audit;
    }

    private OpenNode Node => _link.Node;

    /// <summary>Lists the groups in the order of their numbers.</summary>
    public async Task<IReadOnlyList<GroupSummary>> ListAsync(CancellationToken cancellationToken = default) =>
        [.. (await ReadAsync(cancellationToken).ConfigureAwait(false)).Map.Groups.Select(Describe)];

    /// <summary>Returns the description of a group, with the number of its partitions.</summary>
    /// <exception cref="UnknownGroupException">The group does not exist.</exception>
    public async Task<GroupSummary> DescribeAsync(uint group, CancellationToken cancellationToken = default)
    {
        var found = Find((await ReadAsync(cancellationToken).ConfigureAwait(false)).Map, group);
        var (partitions, transactions) = await _tenants.Moves.CountHeldAsync(group, cancellationToken).ConfigureAwait(false);
        return Describe(found) with { Partitions = partitions, Transactions = transactions };
    }

    /// <summary>Adds a group and returns its number. The group gets its share of the partitions when it has a leader.</summary>
    /// <param name="weight">Share of the partitions relative to other groups, 0 to 100; 0 for none.</param>
    /// <param name="cancellationToken">Ends the wait. The group can then exist with weight 0.</param>
    /// <exception cref="ArgumentOutOfRangeException">The weight is out of range.</exception>
    /// <exception cref="GroupChangeException">The cluster has the maximum number of groups.</exception>
    public Task<uint> AddAsync(int weight = 1, CancellationToken cancellationToken = default) =>
        AuditTrail.RecordAsync(_audit, "addGroup", $"weight {weight}", () => AddUnrecordedAsync(weight, cancellationToken));

    private async Task<uint> AddUnrecordedAsync(int weight, CancellationToken cancellationToken)
    {
        CheckWeight(weight);
        await CheckRingAsync(map => map.With(DataGroup.New(map.HighestNumber + 1, weight, [1])), cancellationToken).ConfigureAwait(false);
        var nodes = await _members.PlacementAsync(cancellationToken).ConfigureAwait(false);
        var added = await ChangeAsync(
            map => map.With(DataGroup.New(map.HighestNumber + 1, 0, ReplicaPlanner.ChooseNodes(WithReplicationFactor(map), nodes))),
            cancellationToken).ConfigureAwait(false);
        var group = added.HighestNumber;
        await PartialEffect.MarkFailureAsync(AwaitLeaderAsync(group, cancellationToken)).ConfigureAwait(false);
        if (weight > 0)
            await PartialEffect.MarkFailureAsync(SetWeightAsync(group, weight, cancellationToken)).ConfigureAwait(false);
        return group;
    }

    /// <summary>Changes a group's share of the tenants' partitions.</summary>
    /// <param name="group">Number of the group.</param>
    /// <param name="weight">Share relative to other groups, 0 to 100. With 0, all its partitions move away.</param>
    /// <param name="cancellationToken">Ends the wait. The change can still be made.</param>
    /// <exception cref="ArgumentOutOfRangeException">The weight is out of range.</exception>
    /// <exception cref="UnknownGroupException">The group does not exist.</exception>
    /// <exception cref="GroupChangeException">No group would have a weight, or the group was given up.</exception>
    public Task SetWeightAsync(uint group, int weight, CancellationToken cancellationToken = default) =>
        AuditTrail.RecordAsync(
            _audit, "changeGroup", $"group {group}: weight {weight}", () => SetWeightUnrecordedAsync(group, weight, cancellationToken));

    private async Task SetWeightUnrecordedAsync(uint group, int weight, CancellationToken cancellationToken)
    {
        CheckWeight(weight);
        var members = (await _members.Records.ReadAsync(cancellationToken).ConfigureAwait(false)).ToMembership();
        GroupMap Weighted(GroupMap map)
        {
            var found = Find(map, group);
            if (weight > 0 && found.IsGivenUp(members))
                throw new GroupChangeException($"Group {group} was given up, and can hold no partitions. Nothing was changed.");
            return (found.Weight == weight ? map : map.With(found with { Weight = weight })).WithoutLostWeights(members);
        }

        await CheckRingAsync(Weighted, cancellationToken).ConfigureAwait(false);
        await ChangeAsync(Weighted, cancellationToken).ConfigureAwait(false);
        // The wait is needed without a change too: an earlier call can have ended right after the same change.
        await _catalogue.Clock.DelayAsync(RingPropagationTime, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Lists the partitions that would move if a group had another weight. Changes nothing.</summary>
    /// <param name="group">Number of the group; null for a new group.</param>
    /// <param name="weight">New weight of the group.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    /// <exception cref="ArgumentOutOfRangeException">The weight is out of range.</exception>
    /// <exception cref="UnknownGroupException">The group does not exist.</exception>
    /// <exception cref="GroupChangeException">The weights would be impossible.</exception>
    public async Task<IReadOnlyList<PartitionMoveDescription>> PlanAsync(uint? group, int weight, CancellationToken cancellationToken = default)
    {
        CheckWeight(weight);
        var (map, _) = await ReadAsync(cancellationToken).ConfigureAwait(false);
        var changed = group is { } number
            ? map.With(Find(map, number) with { Weight = weight })
            : ConvertErrors(() => map.With(DataGroup.New(map.HighestNumber + 1, weight, [1])));
        return await PlanAsync(changed, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Lists the partitions that would move if a group were removed. Changes nothing.</summary>
    /// <exception cref="UnknownGroupException">The group does not exist.</exception>
    /// <exception cref="GroupChangeException">The group cannot be removed.</exception>
    public Task<IReadOnlyList<PartitionMoveDescription>> PlanRemovalAsync(uint group, CancellationToken cancellationToken = default)
    {
        CheckRemovable(group, _catalogue.Executor.DefaultRoute);
        return PlanAsync(group, 0, cancellationToken);
    }

    /// <summary>
    /// Removes a group. Its weight becomes 0. All nodes delete it when it holds no partition, and no other group can
    /// still ask it for the outcome of a transaction. Its number is not reused.
    /// If the group was given up, the default tenant's keys in it are gone afterwards, and other groups serve their databases.
    /// </summary>
    /// <param name="group">Number of the group. The group of the default tenant can be removed only if it was given up.</param>
    /// <param name="cancellationToken">Ends the wait. The group then stays with weight 0.</param>
    /// <exception cref="UnknownGroupException">The group does not exist.</exception>
    /// <exception cref="GroupChangeException">The group cannot be removed.</exception>
    public Task RemoveAsync(uint group, CancellationToken cancellationToken = default) =>
        AuditTrail.RecordAsync(_audit, "removeGroup", $"group {group}", () => RemoveUnrecordedAsync(group, cancellationToken));

    private async Task RemoveUnrecordedAsync(uint group, CancellationToken cancellationToken)
    {
        CheckRemovable(group, _catalogue.Executor.DefaultRoute);
        await SetWeightAsync(group, 0, cancellationToken).ConfigureAwait(false);
        await PartialEffect.MarkFailureAsync(RemoveWhenEmptyAsync(group, cancellationToken)).ConfigureAwait(false);
    }

    private async Task RemoveWhenEmptyAsync(uint group, CancellationToken cancellationToken)
    {
        while (true)
        {
            var held = await _tenants.Moves.CountHeldAsync(group, cancellationToken).ConfigureAwait(false);
            // The group can be given up during the wait. The count then lacks its transactions.
            if (_catalogue.Executor.IsGivenUp(group))
                await PrepareRemovalOfLostAsync(group, cancellationToken).ConfigureAwait(false);
            if (held is (0, 0))
                break;
            await _catalogue.Clock.DelayAsync(PollInterval, cancellationToken).ConfigureAwait(false);
        }

        var successor = await PrepareSuccessorAsync(group, cancellationToken).ConfigureAwait(false);
        await ChangeAsync(
            map => map.Find(group) switch
            {
                null => map,
                { Weight: > 0 } => throw new GroupChangeException($"Group {group} was not removed: another request has given it a weight again."),
                _ when map.DefaultRoute.Group == group && map.Without(group).DefaultRoute != successor =>
                    throw new GroupChangeException($"Group {group} was not removed, because the default tenant's next group has changed meanwhile."),
                _ => map.Without(group),
            },
            (map, update) => RequireNoRestoredDefaultAsync(group, map, update, cancellationToken),
            cancellationToken).ConfigureAwait(false);
        // A restore of the default tenant can follow at once.
        while (_catalogue.Executor.DefaultRoute.Group == group && !_tenants.Clients.Stopping.IsCancellationRequested)
            await _catalogue.Clock.DelayAsync(PollInterval, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>
    /// Chooses the leader of a group: the node leads as long as it is able to and votes in the group. The leadership
    /// moves within seconds, without a failed request.
    /// </summary>
    /// <param name="group">Number of the group.</param>
    /// <param name="node">Name of the node; null to let the cluster choose.</param>
    /// <param name="cancellationToken">Ends the wait. The change can still be made.</param>
    /// <exception cref="UnknownGroupException">The group does not exist.</exception>
    /// <exception cref="UnknownMemberException">The node does not exist.</exception>
    /// <exception cref="GroupChangeException">The node does not vote in the group.</exception>
    public Task TransferLeadershipAsync(uint group, string? node, CancellationToken cancellationToken = default) =>
        AuditTrail.RecordAsync(
            _audit, "changeGroup", $"group {group}: leader {node}", () => TransferLeadershipUnrecordedAsync(group, node, cancellationToken));

    private async Task TransferLeadershipUnrecordedAsync(uint group, string? node, CancellationToken cancellationToken)
    {
        var leader = node is null ? 0 : Node.Runtime.Members.Find(node)?.Number ?? throw new UnknownMemberException(node);
        await ChangeAsync(
            map =>
            {
                var found = Find(map, group);
                if (leader != 0 && !found.Replicas.Contains(leader))
                    throw new GroupChangeException(
                        $"{node} does not vote in group {group}, and cannot lead it; {string.Join(", ", Describe(found).Voters)} can.");
                return found.Leader == leader ? map : map.With(found with { Leader = leader });
            },
            cancellationToken).ConfigureAwait(false);
    }

    /// <summary>
    /// Sets the number of nodes that hold each group: 1, 3 or 5. The cluster adds and removes replicas in the background,
    /// as far as it has enough nodes.
    /// </summary>
    /// <exception cref="GroupChangeException">The number is not allowed.</exception>
    public Task SetReplicationFactorAsync(int factor, CancellationToken cancellationToken = default) =>
        AuditTrail.RecordAsync(_audit, "setReplicationFactor", $"{factor}", () => SetReplicationFactorUnrecordedAsync(factor, cancellationToken));

    private Task<GroupMap> SetReplicationFactorUnrecordedAsync(int factor, CancellationToken cancellationToken) => ChangeAsync(
        map =>
            factor is not (1 or 3 or 5)
                ? throw new GroupChangeException($"{factor} nodes cannot hold each group: it must be 1, 3 or 5. Nothing was changed.")
                : factor == map.ReplicationFactor ? map
                : map.WithReplicationFactor(factor),
        cancellationToken);

    /// <summary>Returns the map with this node's replication factor, if the map has none.</summary>
    internal GroupMap WithReplicationFactor(GroupMap map) => map.ReplicationFactor == 0 ? map.WithReplicationFactor(_replicationFactor) : map;

    /// <summary>
    /// Returns the map of groups from this node's replica of the catalogue, which can be slightly behind. Null while the
    /// groups are the initial ones.
    /// </summary>
    internal async Task<GroupMap?> ReadLocalAsync(CancellationToken cancellationToken) =>
        (await _catalogue.ReadAsync(CatalogueKeys.Groups, GroupMap.Read, ReadConsistency.Stale, cancellationToken).ConfigureAwait(false))?.Record;

    /// <summary>
    /// Waits until the transactions of a lost group have ended. After its removal, other groups would abort them unrecorded. Then drops its
    /// databases of the default tenant, which an operator cannot drop. Their next use creates them in other groups.
    /// </summary>
    private async Task PrepareRemovalOfLostAsync(uint group, CancellationToken cancellationToken)
    {
        var held = await _catalogue.ListTenantsAsync(cancellationToken).Where(entry => entry.Record.Partitions.Any(p => p.Group == group))
            .ToListAsync(cancellationToken).ConfigureAwait(false);
        if (held.Select(entry => TenantDatabase.TenantOf(entry.Name)).FirstOrDefault(name => name != TenantRecord.Default) is { } tenant)
            throw new GroupChangeException(
                $"Group {group} was given up, so its partitions cannot move. First back up its tenants, such as {tenant}, "
                + "and then roll them back or drop them.");
        // A group that was given up before the upgrade has no mark. If its replicas were moving, its transactions and moves wait for one.
        if (_catalogue.Executor.FeatureLevel >= DataGroup.LossLevel && !_catalogue.Executor.IsLostForGood(group))
        {
            await ChangeAsync(
                map => map.Find(group) is { IsLost: false } found && found.IsGivenUp(Node.Runtime.Members)
                    ? map.With(found with { IsLost = true }) : map,
                cancellationToken).ConfigureAwait(false);
        }

        while (await _tenants.Requests.HasStrandedTransactionsAsync(Node.Runtime.Groups, cancellationToken).ConfigureAwait(false))
        {
            if (_catalogue.Executor.FeatureLevel < DataGroup.LossLevel)
                throw new GroupChangeException($"Transactions wait for group {group}. They end when the cluster's upgrade is complete.");
            await _catalogue.Clock.DelayAsync(PollInterval, cancellationToken).ConfigureAwait(false);
        }

        foreach (var database in held)
        {
            // A database that was restored from another tenant can have several partitions.
            if ((await _tenants.Partitions.UsageOfAsync(database.Record, cancellationToken).ConfigureAwait(false)).Keys > 0)
                throw new GroupChangeException($"The removal of group {group} would drop database {TenantDatabase.NumberOf(database.Name)} of "
                    + "the default tenant, which has keys in other groups. First back them up, and then delete them.");
            var lastRestore = await _catalogue.CheckNotRestoredAsync(TenantRecord.Default, cancellationToken).ConfigureAwait(false);
            var withoutRestore = new CatalogueUpdate().Require(CatalogueKeys.LastRestore, lastRestore);
            if (!await _tenants.Records.TryRemoveAsync(database.Name, database, withoutRestore, cancellationToken).ConfigureAwait(false))
                throw new GroupChangeException($"Group {group} was not removed, because one of its databases has changed. Repeat the request.");
        }
    }

    /// <summary>
    /// A rollback of the default tenant, whose group is lost, puts its keys into the next group. Neither group is removed meanwhile: clients would
    /// reach an empty tenant, or the keys would be gone.
    /// </summary>
    private async Task RequireNoRestoredDefaultAsync(uint group, GroupMap map, CatalogueUpdate update, CancellationToken cancellationToken)
    {
        var isNext = map.Groups.FirstOrDefault(g => !_catalogue.Executor.IsGivenUp(g.Number))?.Number == group;
        if (!isNext && map.DefaultRoute.Group != group)
            return;
        var lastRestore = await _catalogue.CheckNotRestoredAsync(TenantRecord.Default, cancellationToken).ConfigureAwait(false);
        update.Require(CatalogueKeys.LastRestore, lastRestore);
        if (isNext && await _tenants.Requests.ReadUsageAsync(new(group, 0), OperationKind.Read, cancellationToken).ConfigureAwait(false) is
            { Keys: > 0 })
            throw new GroupChangeException($"Group {group} was not removed, because a rollback has put the default tenant's keys there.");
    }

    /// <summary>
    /// If a group holds the default tenant, raises the revisions of its next partition, so that its fencing tokens keep growing. Returns that
    /// partition; null for other groups.
    /// </summary>
    private async Task<PartitionRoute?> PrepareSuccessorAsync(uint group, CancellationToken cancellationToken)
    {
        var (map, _) = await ReadAsync(cancellationToken).ConfigureAwait(false);
        if (map.DefaultRoute.Group != group)
            return null;
        CheckRemovable(group, map.DefaultRoute);
        // Higher revisions would make a rollback fail.
        await _catalogue.CheckNotRestoredAsync(TenantRecord.Default, cancellationToken).ConfigureAwait(false);
        var next = ConvertErrors(() => map.Without(group)).DefaultRoute;
        var last = _tenants.Partitions.LastLostRevision;
        await _tenants.Partitions.SendChangeAsync(next, into => SetPartitionCommand.EncodeSuccession(into, last), cancellationToken)
            .ConfigureAwait(false);
        return next;
    }

    private static void CheckWeight(int weight)
    {
        if (weight is < 0 or > DataGroup.MaxWeight)
            throw new ArgumentOutOfRangeException(nameof(weight), $"A group's weight is 0 to {DataGroup.MaxWeight}, not {weight}.");
    }

    private void CheckRemovable(uint group, PartitionRoute defaultRoute)
    {
        if (group == NodeConfiguration.MetaGroup)
            throw new GroupChangeException("Group 0 is the meta group and cannot be removed.");
        if (group != defaultRoute.Group)
            return;
        if (!_catalogue.Executor.IsGivenUp(group))
            throw new GroupChangeException(
                $"Group {group} holds the default tenant's keys and cannot be removed; with a weight of 0 it holds nothing else.");
        if (_catalogue.Executor.FeatureLevel < DataGroup.LossLevel)
            throw new GroupChangeException($"The default tenant can leave group {group} only when the cluster's upgrade is complete.");
    }

    private static DataGroup Find(GroupMap map, uint group) => map.Find(group) ?? throw new UnknownGroupException(group);

    /// <summary>Converts argument errors of the catalogue's types to errors for the caller.</summary>
    private static T ConvertErrors<T>(Func<T> make)
    {
        try
        {
            return make();
        }
        catch (ArgumentException e)
        {
            throw new GroupChangeException($"This change of the groups is not possible: {e.Message.Split(" (Parameter ")[0]}. Nothing was changed.");
        }
    }

    private GroupSummary Describe(DataGroup group)
    {
        var (members, view) = (Node.Runtime.Members, Node.Runtime.Views.FirstOrDefault(v => v.Group == group.Number));
        return new GroupSummary(
            group.Number,
            group.Weight,
            view is null or { Leader: 0 } ? null : members.NameOf(view.Leader),
            [.. group.Replicas.Select(members.NameOf).Order(StringComparer.Ordinal)])
        {
            Load = group.Load,
            IsMoving = group.Former.Count > 0,
            IsGivenUp = _catalogue.Executor.IsGivenUp(group.Number),
            PreferredLeader = group.Leader == 0 ? null : members.NameOf(group.Leader),
        };
    }

    private async Task<IReadOnlyList<PartitionMoveDescription>> PlanAsync(GroupMap changed, CancellationToken cancellationToken)
    {
        var moves = new List<PartitionMoveDescription>();
        var ring = ConvertErrors(() => GroupRing.Of(changed));
        await foreach (var move in _tenants.Moves.PlanMovesAsync(ring, cancellationToken).ConfigureAwait(false))
            moves.Add(move);
        return moves;
    }

    /// <summary>Throws an exception if a change would leave no valid ring.</summary>
    private async Task CheckRingAsync(Func<GroupMap, GroupMap> change, CancellationToken cancellationToken)
    {
        var (map, _) = await ReadAsync(cancellationToken).ConfigureAwait(false);
        ConvertErrors(() => GroupRing.Of(change(map)));
    }

    /// <summary>Waits until a new group has a leader that serves requests. Partitions can move to it then.</summary>
    private async Task AwaitLeaderAsync(uint group, CancellationToken cancellationToken)
    {
        var client = new TenantClient(_catalogue.Executor, new FixedRoute(new PartitionRoute(group, 0)), CommandLimits.Default, _catalogue.Timeout);
        var until = _catalogue.Executor.Now + (2 * _catalogue.Timeout.Ticks * TimeSpan.NanosecondsPerTick);
        while (true)
        {
            try
            {
                await client.GetAsync(CatalogueKeys.Groups, cancellationToken: cancellationToken).ConfigureAwait(false);
                return;
            }
            catch (UnavailableException e)
            {
                // Usually this node does not know the group yet.
                if (_catalogue.Executor.Now >= until)
                    throw new UnavailableException(UnavailableCause.NoLeader,
                        $"Group {group} was added, but has no leader yet ({e.Message.TrimEnd('.')}). Its weight stays 0 until you set it.");
            }

            await _catalogue.Clock.DelayAsync(PollInterval, cancellationToken).ConfigureAwait(false);
        }
    }

    private async Task<(GroupMap Map, ulong Revision)> ReadAsync(CancellationToken cancellationToken) =>
        await _catalogue.ReadAsync(CatalogueKeys.Groups, GroupMap.Read, cancellationToken).ConfigureAwait(false) is { } entry
            ? (entry.Record, entry.Revision)
            : (GroupMap.CreateFirst(Node.Directory.Identity.Groups, Node.Directory.Identity.FounderCount), 0);

    /// <summary>
    /// Changes the map of groups. Repeats the change if the map was changed concurrently. Writes nothing if the result is
    /// equal.
    /// </summary>
    internal Task<GroupMap> ChangeAsync(Func<GroupMap, GroupMap> change, CancellationToken cancellationToken) =>
        ChangeAsync(change, static (_, _) => Task.CompletedTask, cancellationToken);

    private async Task<GroupMap> ChangeAsync(
        Func<GroupMap, GroupMap> change, Func<GroupMap, CatalogueUpdate, Task> addConditions, CancellationToken cancellationToken)
    {
        return (await _catalogue.UpdateAsync(PrepareAsync, cancellationToken).ConfigureAwait(false)).Value;

        async Task<GroupMap> PrepareAsync(CatalogueUpdate update)
        {
            var (map, revision) = await ReadAsync(cancellationToken).ConfigureAwait(false);
            var changed = ConvertErrors(() => change(map));
            if (ReferenceEquals(changed, map))
                return map;
            await addConditions(map, update).ConfigureAwait(false);
            update.Require(CatalogueKeys.Groups, revision).Put(CatalogueKeys.Groups, changed.Write());
            return changed;
        }
    }
}
