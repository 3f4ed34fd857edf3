using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Groups.Status;
using RaftKv.Consensus.Placement;
using RaftKv.Consensus.Raft;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Cluster;

/// <summary>Moves replicas to the nodes that should hold them.</summary>
/// <remarks>
/// The leader of the meta group plans the holders of each group (<see cref="ReplicaPlanner"/>) and writes them to the
/// catalogue. The leader of each group then changes its configuration step by step, and records the end in the catalogue.
/// After a change of leaders, the new leaders continue from there.
/// </remarks>
internal sealed class PlacementKeeper(
    GroupCatalogue catalogue, MembershipKeeper membership, AbsenceKeeper absences, OpenNode node, TimeSpan lostAfter, ILogger logger) : IKeeper
{
    /// <summary>Maximum number of voters in the meta group. Other nodes are learners.</summary>
    internal const int MetaVoters = 5;

    /// <summary>Below this feature level, the cluster may return to version 0.5.</summary>
    private const int LearnerLevel = 6;

    /// <summary>Time between two steps, in which a proposal takes effect and new replicas start.</summary>
    private static readonly TimeSpan StepTime = TimeSpan.FromMilliseconds(100);

    private readonly NodeRuntime _runtime = node.Runtime;
    private readonly ulong _self = node.Directory.Identity.Number;

    // Latest inputs for which there was nothing to do. An idle cluster with many groups skips the plan.
    private GroupMap? _restingMap;
    private IReadOnlyList<PlacementNode> _restingNodes = [];
    private (Configuration Configuration, Membership Members, GroupMap Map, IReadOnlyList<PlacementNode> Nodes)? _restingMeta;

    /// <summary>False if the keeper only carries out the catalogue's plan. A simulation's faults make plans that the planner would undo.</summary>
    public bool ShouldPlan { get; init; } = true;

    /// <summary>Returns the next changes of the meta group. A lost node gives its vote to another one, if there is one.</summary>
    public static IReadOnlyList<(ConfigurationStep Step, ulong Node)> NextChangeOfMeta(
        Configuration current, IReadOnlyList<PlacementNode> nodes, Membership members, GroupMap map) => ReplicaPlacement.NextChange(
        NodeConfiguration.MetaGroup, current, [.. nodes.Select(n => n with { IsDraining = n.IsDraining || n.IsLost })], MetaVoters,
        members.HighestNumber, map);

    /// <inheritdoc cref="PlacementNode.IsUpgrading"/>
    public static bool IsUpgrading(NodeRuntime runtime, ulong member) =>
        runtime.FeatureLevel < LearnerLevel || runtime.ProgramOf(member) != runtime.ProgramOf(runtime.Configuration.Self);

    // Without contact to the meta group, the node's list of members can be out of date.
    public bool IsDue(KeeperRound round) => _runtime.Meta.IsLeaderReachable && DescribeMembers() is { } nodes
        && (HasToPlan(nodes) || NextChanges(nodes).Any() || FindCompletedMoves(nodes).Any());

    public async Task ReconcileAsync(KeeperRound round, CancellationToken cancellationToken)
    {
        if (DescribeMembers() is not { } nodes)
            return;
        for (var hasChanged = true; hasChanged;)
        {
            if (Plan(_runtime.Groups, nodes) is not null)
                await catalogue.ChangeAsync(map => Plan(map, nodes) ?? map, cancellationToken).ConfigureAwait(false);
            hasChanged = false;
            foreach (var (group, steps) in NextChanges(nodes).ToList())
                hasChanged |= await ChangeAsync(group, steps).ConfigureAwait(false);
            foreach (var (group, learner) in FindCompletedMoves(nodes).ToList())
                await catalogue.ChangeAsync(map => WithCompletedMove(map, group, learner), cancellationToken).ConfigureAwait(false);
            if (hasChanged)
                await ClientClock.Of(node.Runtime).DelayAsync(StepTime, cancellationToken).ConfigureAwait(false);
        }
    }

    private async Task<bool> ChangeAsync(uint group, IReadOnlyList<(ConfigurationStep Step, ulong Node)> steps)
    {
        var result = await _runtime.ChangeReplicasAsync(group, steps).ConfigureAwait(false);
        if (result.Status != OperationStatus.Completed)
            return false;
        NodeLog.ReplicasChanged(logger, group, string.Join(", ", steps.Select(s => $"{_runtime.Members.NameOf(s.Node)} {Describe(s.Step)}")));
        return true;
    }

    private bool HasToPlan(IReadOnlyList<PlacementNode> nodes)
    {
        var map = _runtime.Groups;
        if (_runtime.Meta.Leader != _self || (ReferenceEquals(map, _restingMap) && nodes.SequenceEqual(_restingNodes)))
            return false;
        if (Plan(map, nodes) is not null)
            return true;
        (_restingMap, _restingNodes) = (map, nodes);
        return false;
    }

    /// <summary>
    /// Returns the new map of groups for the catalogue; null if nothing changes, or if this node does not lead the meta
    /// group.
    /// </summary>
    private GroupMap? Plan(GroupMap map, IReadOnlyList<PlacementNode> nodes)
    {
        if (!ShouldPlan || _runtime.Meta.Leader != _self)
            return null;
        var planned = ReplicaPlanner.Next(catalogue.WithReplicationFactor(map), nodes, _runtime.Members.HighestNumber,
            group => _runtime.Views.FirstOrDefault(view => view.Group == group)?.Leader ?? 0);
        return ReferenceEquals(planned, map) ? null : planned;
    }

    /// <summary>Returns the next configuration changes of each group that this node leads.</summary>
    private IEnumerable<(uint Group, IReadOnlyList<(ConfigurationStep Step, ulong Node)> Steps)> NextChanges(IReadOnlyList<PlacementNode> nodes)
    {
        foreach (var view in _runtime.Views)
        {
            if (view.Leader != _self || !view.HasReplica)
                continue;
            // This check runs every second for every group, and rarely finds a change. It allocates nothing.
            var steps = view.Group == NodeConfiguration.MetaGroup
                ? NextChangeOfMeta(view.Configuration, nodes)
                : NextChange(view, nodes);
            if (steps.Count > 0)
                yield return (view.Group, steps);
        }
    }

    /// <summary>Returns the next configuration changes of a data group that this node leads; empty if there is none.</summary>
    private IReadOnlyList<(ConfigurationStep Step, ulong Node)> NextChange(GroupView view, IReadOnlyList<PlacementNode> nodes)
    {
        var (map, current) = (_runtime.Groups, view.Configuration);
        if (map.Find(view.Group) is not { } group)
            return [];
        var learner = ReplicaPlacement.ChooseLearner(group, map.ReplicationFactor, current, nodes, view.CaughtUpLearners);
        return ReplicaPlacement.IsHeldBy(current, group.Replicas, learner) ? []
            : ReplicaPlacement.NextChange(current, group.Replicas, _self, _runtime.IsConnected, map.Layout, learner,
                ReplicaPlacement.AwaitsLearner(current, learner, view.CaughtUpLearners, nodes));
    }

    private IReadOnlyList<(ConfigurationStep Step, ulong Node)> NextChangeOfMeta(Configuration current, IReadOnlyList<PlacementNode> nodes)
    {
        var (members, map) = (_runtime.Members, _runtime.Groups);
        if (_restingMeta is { } resting
            && ReferenceEquals(current, resting.Configuration)
            && ReferenceEquals(members, resting.Members)
            && ReferenceEquals(map, resting.Map)
            && nodes.SequenceEqual(resting.Nodes))
            return [];
        var steps = NextChangeOfMeta(current, nodes, members, map);
        _restingMeta = steps.Count == 0 ? (current, members, map, nodes) : null;
        return steps;
    }

    /// <summary>
    /// Returns the moving groups that this node leads and whose new configuration is committed, each with its learner. Their former holders
    /// can drop them.
    /// </summary>
    private IEnumerable<(DataGroup Group, ulong Learner)> FindCompletedMoves(IReadOnlyList<PlacementNode> nodes)
    {
        var map = _runtime.Groups;
        foreach (var view in _runtime.Views)
        {
            if (view.Leader != _self || view.CommittedConfiguration is not { } held || map.Find(view.Group) is not { Former.Count: > 0 } group)
                continue;
            var learner = ReplicaPlacement.ChooseLearner(group, map.ReplicationFactor, held, nodes, view.CaughtUpLearners);
            if (ReplicaPlacement.IsMoveComplete(group, held, learner, ReplicaPlacement.AwaitsLearner(held, learner, view.CaughtUpLearners, nodes)))
                yield return (group, learner);
        }
    }

    /// <summary>Returns the map with a completed move, unless the group has another plan by now.</summary>
    private static GroupMap WithCompletedMove(GroupMap map, DataGroup group, ulong learner) =>
        map.Find(group.Number) is { } found && found.Replicas.SequenceEqual(group.Replicas) && found.Former.SequenceEqual(group.Former)
            ? map.With(found with { Former = [], Learner = learner })
            : map;

    /// <summary>
    /// Returns the members, and marks those as lost that have been unreachable for too long. No member counts as lost
    /// while this node reaches no majority of the meta group. Null until the drained members are known, because they must get no replicas.
    /// </summary>
    private List<PlacementNode>? DescribeMembers()
    {
        if (membership.Drained is not { } drained)
            return null;
        var members = _runtime.Members;
        var voters = _runtime.Meta.Configuration.Voters;
        var isMajority = 2 * voters.Count(voter => _runtime.IsConnected(ReplicaId.NodeOf(voter))) > voters.Count;
        bool IsLost(ulong number) => isMajority && absences.AbsenceOf(number) > lostAfter;
        return
        [
            .. members.Members.Select(m => new PlacementNode(m.Number, drained.Contains(m.Number), _runtime.IsConnected(m.Number), IsLost(m.Number))
            {
                VotesInMeta = Majorities.Votes(m.Number, _runtime.Meta.Configuration),
                IsUpgrading = IsUpgrading(_runtime, m.Number),
            }),
        ];
    }

    private static string Describe(ConfigurationStep step) => step switch
    {
        ConfigurationStep.AddVoter => "becomes a voter",
        ConfigurationStep.AddLearner => "becomes a learner",
        _ => "is removed",
    };
}
