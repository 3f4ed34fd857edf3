using RaftKv.Consensus.Groups;

namespace RaftKv.Consensus.Placement;

/// <summary>
/// Assigns the replicas of data groups to nodes: as many as the replication factor, spread over the zones, with about the same number of
/// groups and the same load on each node. The leader of the meta group writes the result to the catalogue, and the
/// leaders of the groups carry it out. Pure.
/// Invariant: a group loses replicas only if the replication factor is reduced, not because nodes are missing (ReplicaPlannerProperties).
/// Invariant: while only two nodes can hold a group, one of them votes, and the other one is its learner (TwoNodeProperties).
/// Invariant: a change towards one voter ends before the group gets more voters or another learner. Otherwise nodes that never voted would
/// count as its old voters. For the same reason a growth to three voters gets no other target, but returns to one voter (TwoNodeProperties).
/// Invariant: balancing ends. Without repairs, replicas move only to better zones, or if one node has two groups more than another, or
/// clearly more load (ReplicaPlannerProperties).
/// Invariant: each group ends in the best zones that the connected nodes allow, and balancing moves it to no worse ones (ZoneProperties).
/// Invariant: replicas move only to connected nodes, and a node that is disconnected for a short time keeps its
/// replicas (ReplicaPlannerProperties).
/// Invariant: a group without a connected majority keeps its plan, which it could not carry out, and delays no other
/// group (ReplicaPlannerProperties).
/// </summary>
public static class ReplicaPlanner
{
    /// <summary>
    /// Maximum number of groups with moving replicas. Each new replica receives the data of its whole group.
    /// </summary>
    public const int MaxMovingGroups = 4;

    /// <summary>
    /// Maximum load of the groups with moving replicas, about a GiB of data. A group with a higher load moves alone.
    /// </summary>
    public const int MaxMovingLoad = 16;

    /// <summary>Returns the next assignment; the given one if nothing should change now.</summary>
    /// <param name="map">Current assignment, with the replication factor.</param>
    /// <param name="nodes">Members of the cluster.</param>
    /// <param name="highestNumber">Highest node number that the caller knows. A node up to it that is no member has left for good.</param>
    /// <param name="leaderOf">Returns the node that leads a group, or 0 if that is unknown.</param>
    public static GroupMap Next(GroupMap map, IReadOnlyList<PlacementNode> nodes, ulong highestNumber = 0, Func<uint, ulong>? leaderOf = null)
    {
        var plan = new Plan(map, nodes) { HighestNumber = highestNumber, LeaderOf = leaderOf };
        plan.Repair();
        plan.Spread();
        plan.Balance();
        plan.BalanceLoad();
        plan.PlaceLearners();
        return plan.Changed.Count == 0 ? map : map.With(plan.Changed);
    }

    /// <summary>
    /// Returns the nodes for a new group, in ascending order: connected nodes in different zones with the fewest groups, so that the
    /// group has a leader at once.
    /// </summary>
    /// <param name="map">Current assignment, with the replication factor.</param>
    /// <param name="nodes">Members of the cluster.</param>
    public static IReadOnlyList<ulong> ChooseNodes(GroupMap map, IReadOnlyList<PlacementNode> nodes) =>
        new Plan(map, nodes).Choose(map.HighestNumber + 1);

    /// <summary>
    /// Returns the groups that the moves under way, or later ones, will make safer (<see cref="ReplicaPlacement.IsSafer"/>). A move counts only
    /// if the connected nodes can complete it.
    /// </summary>
    /// <param name="map">Current assignment, with the replication factor.</param>
    /// <param name="nodes">Members of the cluster.</param>
    public static IReadOnlyList<uint> FindGroupsBecomingSafer(GroupMap map, IReadOnlyList<PlacementNode> nodes) =>
    [
        .. new Plan(map, nodes).ListTargets()
            .Where(g => g.Target.Count > 1 && ReplicaPlacement.IsSafer(g.Target, g.Voters, nodes, map.Layout)).Select(g => g.Number),
    ];

    private sealed class Plan
    {
        private readonly GroupMap _map;
        private readonly HashSet<ulong> _members;
        private readonly HashSet<ulong> _eligible;
        private readonly HashSet<ulong> _connected;
        private readonly HashSet<ulong> _running;
        private readonly HashSet<ulong> _metaVoters;
        private readonly List<DataGroup> _movable;
        private readonly Dictionary<ulong, int> _groupCounts;
        private readonly int _replicaCount;
        private readonly bool _canHaveLearners;
        private int _moving;
        private int _movingLoad;

        public Plan(GroupMap map, IReadOnlyList<PlacementNode> nodes)
        {
            _map = map;
            _members = [.. nodes.Select(n => n.Number)];
            _eligible = [.. nodes.Where(n => n is { IsDraining: false, IsLost: false }).Select(n => n.Number)];
            _connected = [.. nodes.Where(n => n.IsConnected).Select(n => n.Number).Where(_eligible.Contains)];
            _metaVoters = [.. nodes.Where(n => n.VotesInMeta).Select(n => n.Number)];
            _groupCounts = _members.Concat(map.Groups.SelectMany(g => g.Replicas)).Distinct()
                .ToDictionary(n => n, n => map.Groups.Count(g => g.Replicas.Contains(n)));
            _replicaCount = ReplicaPlacement.VoterCount(nodes.Count(n => !n.IsDraining), map.ReplicationFactor);
            _canHaveLearners = map.ReplicationFactor >= ReplicaPlacement.SmallestFactor
                && !nodes.Any(n => n is { IsConnected: true, IsUpgrading: true });
            _running = [.. nodes.Where(n => n.IsConnected).Select(n => n.Number)];
            _movable = [.. map.Groups.Where(g => g.HasMajorityAmong(_running.Contains))];
            var moving = map.Groups.Where(g => !g.IsLost && 2 * g.Former.Count(_running.Contains) > g.Former.Count).ToList();
            (_moving, _movingLoad) = (moving.Count, moving.Sum(g => g.Load));
        }

        public List<DataGroup> Changed { get; } = [];

        public ulong HighestNumber { get; init; }

        public Func<uint, ulong>? LeaderOf { get; init; }

        private ZoneLayout Zones => _map.Layout;

        /// <summary>Earlier steps come first. With one replica per group, a second node would only add another node whose failure matters.</summary>
        private bool CanImprove => Changed.Count == 0 && _replicaCount >= FewestSpread;

        /// <summary>Groups with fewer replicas stay together on one node.</summary>
        private int FewestSpread => Math.Min(_map.ReplicationFactor, ReplicaPlacement.SmallestFactor);

        /// <summary>True if groups have one replica for lack of a third node. A new group joins them, and so depends on no further node.</summary>
        private bool AwaitsThirdNode => FewestSpread > 1 && _connected.Count is 1 or 2
            && (_replicaCount == 1 || _movable.Exists(g => g.Replicas.Count == 1));

        public IReadOnlyList<ulong> Choose(uint group) => AwaitsThirdNode ? [Rank(_connected, group).OrderBy(_map.CountSoleVotes).Last()]
            : [.. Zones.Choose(_replicaCount, Rank(_connected, group), Rank(_eligible, group)).Order()];

        /// <summary>Lists the groups that can change, each with its voters and the replicas that repairs and spreading give it next.</summary>
        public IEnumerable<(uint Number, IReadOnlyList<ulong> Voters, IReadOnlyList<ulong> Target)> ListTargets()
        {
            // Moves that cannot end keep other groups from beginning theirs.
            var stuck = _movable.FindAll(g => g.Former.Count > 0 && !Repaired(g).Except(g.Former).All(_connected.Contains));
            (_moving, _movingLoad) = (stuck.Count, stuck.Sum(g => g.Load));
            return
                from held in _movable
                where held.Former.Count > 0 || CanMove(held)
                let voters = held.Former.Count > 0 && held.Replicas.Count > 1 ? held.Former : held.Replicas
                let repaired = Repaired(held)
                let target = (CanImprove ? FindBetterZones(held with { Replicas = repaired }) : null) ?? repaired
                where target.Except(voters).All(_connected.Contains)
                select (held.Number, voters, (IReadOnlyList<ulong>)target);
        }

        public void Repair()
        {
            foreach (var group in _movable)
            {
                // A moving group may need a new target, because the node that should receive its replica can be lost
                // too.
                if (group.Former.Count == 0 && !CanMove(group))
                    continue;
                // A change towards one voter can end while that node can take the vote. Otherwise another single node takes its place.
                var replicas = group is not { Former.Count: > 0, Replicas: [var voter] } ? Repaired(group)
                    : _connected.Contains(voter) ? [voter] : Repaired(group, 1);
                if (replicas.SequenceEqual(group.Replicas))
                    continue;
                // With another target, the record of a growth would look like that of a group with three voters. So the growth ends first, or
                // the group returns to its voter.
                if (group is not { Former.Count: 1 or 2, Replicas.Count: > 2 } || replicas.Count == 1)
                    Move(group, replicas);
                else if (!group.Replicas.All(_eligible.Contains))
                    Move(group, [group.Former.Where(_running.Contains).MaxBy(n => n == LeaderOf?.Invoke(group.Number))]);
            }
        }

        /// <summary>Moves one replica of each group that can have better zones.</summary>
        public void Spread()
        {
            if (!CanImprove)
                return;
            foreach (var group in _movable)
            {
                if (group.Former.Count == 0 && CanMove(group) && FindBetterZones(group) is { } replicas)
                    Move(group, replicas);
            }
        }

        /// <summary>Moves groups from the nodes with the most groups to those with the fewest, as far as the zones allow.</summary>
        public void Balance()
        {
            if (!CanImprove)
                return;
            while (true)
            {
                var pairs =
                    from source in _eligible.OrderByDescending(n => _groupCounts[n]).ThenBy(n => n)
                    from target in _connected.OrderBy(n => _groupCounts[n]).ThenBy(n => n)
                    where _groupCounts[source] - _groupCounts[target] >= 2 && _movable.Exists(g => KeepsSpread(g, source, target))
                    select (source, target);
                var (most, least) = pairs.FirstOrDefault();
                if (most == 0)
                    return;
                var group = _movable
                    .Where(g => g.Former.Count == 0 && CanExchange(g, most, least))
                    .Where(g => !Changed.Any(c => c.Number == g.Number))
                    .MaxBy(g => ReplicaPlacement.RendezvousHash(g.Number, least));
                if (group is null || !CanMove(group))
                    return;
                Move(group, Exchange(group, most, least));
            }
        }

        /// <summary>Balances all nodes, or else those of one zone: the spread can forbid every exchange between zones.</summary>
        public void BalanceLoad()
        {
            BalanceLoad([.. _connected.Order()]);
            foreach (var zone in _connected.Order().GroupBy(Zones.ZoneOf).Where(zone => zone.Key is not null))
                BalanceLoad([.. zone]);
        }

        /// <summary>Gives each group with one voter a spare copy on another node. An old copy stays until a new one is complete.</summary>
        public void PlaceLearners()
        {
            foreach (var group in _movable.Where(g => g is { Replicas.Count: 1, Former.Count: 0 } && !Changed.Exists(c => c.Number == g.Number)))
            {
                var added = _canHaveLearners && !_eligible.Contains(group.Learner) && _connected.Contains(group.Replicas[0])
                    ? Rank(_connected.Except(group.Replicas), group.Number).FirstOrDefault() : 0;
                var isObsolete = group.Learner != 0 && (FewestSpread == 1 || !_members.Contains(group.Learner));
                if ((added != 0 || isObsolete) && CanMove(group))
                    Move(group, group.Replicas, added);
            }
        }

        private static List<ulong> Exchange(DataGroup group, ulong from, ulong to) => [.. group.Replicas.Where(n => n != from), to];

        /// <summary>
        /// Exchanges a group of the node with the highest load for a lighter one of the node with the lowest load, if
        /// that makes them clearly more equal.
        /// </summary>
        private void BalanceLoad(List<ulong> nodes)
        {
            if (_moving > 0 || nodes.Count < 2)
                return;
            var loads = nodes.ToDictionary(n => n, n => _map.Groups.Sum(g => g.Replicas.Contains(n) ? g.Load : 0));
            var (most, least) = (loads.MaxBy(n => n.Value), loads.MinBy(n => n.Value));
            var difference = most.Value - least.Value;
            if (difference < Math.Max(2, loads.Values.Average() / 4))
                return;
            var given = _movable.Where(g => CanExchange(g, most.Key, least.Key)).DistinctBy(g => g.Load);
            var taken = _movable.Where(g => CanExchange(g, least.Key, most.Key)).DistinctBy(g => g.Load).ToList();
            // Loads are rounded, so groups that differ by a factor of two can be equal, and noise would move their replicas.
            var best = given
                .SelectMany(_ => taken, (g, t) => (Given: g, Taken: t, Left: Math.Abs(difference - (2 * (g.Load - t.Load)))))
                .Where(e => e.Given.Load > 2 * e.Taken.Load)
                .DefaultIfEmpty()
                .MinBy(e => e.Left);
            if (best.Given is null || 2 * best.Left > difference)
                return;
            Move(best.Given, Exchange(best.Given, most.Key, least.Key));
            Move(best.Taken, Exchange(best.Taken, least.Key, most.Key));
        }

        /// <summary>Returns the replicas after the exchange that improves the zones most; null if none does.</summary>
        private List<ulong>? FindBetterZones(DataGroup group)
        {
            var penalty = Zones.PenaltyOf(group.Replicas);
            if (penalty == 0)
                return null;
            var exchanges = Rank(_connected, group.Number).SelectMany(target => group.Replicas
                .Where(source => CanExchange(group, source, target))
                .OrderByDescending(source => _groupCounts[source])
                .Select(source => Exchange(group, source, target)));
            return exchanges.MinBy(Zones.PenaltyOf) is { } best && Zones.PenaltyOf(best) < penalty ? best : null;
        }

        private List<ulong> Repaired(DataGroup group)
        {
            // A lack of nodes does not reduce the number of replicas. A lower replication factor does.
            var replicas = Repaired(group, Math.Max(_replicaCount, Math.Min(group.Replicas.Count, _map.ReplicationFactor)));
            // Two members that a larger cluster has left behind are a cluster of two.
            if (_members.Count == 2 && _canHaveLearners && _connected.Count > 0 && replicas.Count > 2 && replicas.Max() <= HighestNumber)
                replicas = replicas.FindAll(_members.Contains);
            // The second of two voters becomes a learner, or else keeps its vote.
            if (replicas.Count > 2 || FewestSpread == 1 || (group.Replicas.Count == 2 && !_canHaveLearners))
                return replicas;
            // Two voters stop at the loss of either. So the group has one until it can have three. The cluster depends on the voter of the
            // meta group anyway.
            var ranked = replicas.Append(group.Learner).Where(n => _connected.Contains(n) && (_canHaveLearners || n != group.Learner))
                .OrderByDescending(n => _metaVoters.Count == 1 && _metaVoters.Contains(n) && group.HasCopyOn(n))
                .ThenByDescending(group.Replicas.Contains)
                .ThenByDescending(_map.CountSoleVotes);
            return ranked.Take(1).ToList() is [_] one ? one : replicas;
        }

        private List<ulong> Repaired(DataGroup group, int count)
        {
            // If replicas are removed, the connected ones stay.
            var kept = Rank(group.Replicas.Where(_eligible.Contains), group.Number).ToList();
            // A learner has the data already, and so has the old voter in a change towards one voter.
            var others = Rank(_connected, group.Number).OrderByDescending(n => n == group.Learner || (count == 1 && group.IsOn(n)));
            var chosen = Zones.Choose(count, kept.Where(_connected.Contains), kept, others);
            // Without a replacement, the replica stays on the lost or draining node.
            var last = group.Replicas.Except(_eligible).OrderByDescending(_members.Contains);
            return [.. chosen.Concat(last).Take(count).Order()];
        }

        /// <summary>Sorts the candidates for a replica: those with the fewest groups come first.</summary>
        private IOrderedEnumerable<ulong> Rank(IEnumerable<ulong> nodes, uint group) =>
            nodes.OrderBy(n => _groupCounts[n]).ThenByDescending(n => ReplicaPlacement.RendezvousHash(group, n));

        /// <summary>A group that misses a replica keeps its running ones. Its quorum would otherwise depend on the node that has just come.</summary>
        private bool CanExchange(DataGroup group, ulong from, ulong to) =>
            group.Replicas.Count >= FewestSpread && KeepsSpread(group, from, to) && group.Replicas.All(n => n == from || _connected.Contains(n));

        /// <summary>True if only the first node holds the group, and its zones are no worse with the second node instead.</summary>
        private bool KeepsSpread(DataGroup group, ulong from, ulong to) => group.Replicas.Contains(from) && !group.Replicas.Contains(to)
            && Zones.PenaltyOf(Exchange(group, from, to)) <= Zones.PenaltyOf(group.Replicas);

        private bool CanMove(DataGroup group) => _moving == 0 || (_moving < MaxMovingGroups && _movingLoad + group.Load <= MaxMovingLoad);

        private void Move(DataGroup group, IReadOnlyList<ulong> replicas, ulong learner = 0)
        {
            foreach (var node in group.Replicas.Except(replicas))
                _groupCounts[node]--;
            foreach (var node in replicas.Except(group.Replicas))
                _groupCounts[node]++;
            if (group.Former.Count == 0)
                (_moving, _movingLoad) = (_moving + 1, _movingLoad + group.Load);
            Changed.Add(group.MoveTo(replicas, learner));
        }
    }
}
