using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Placement;
using RaftKv.Consensus.Raft;
using RaftKv.Hosting.Node;

namespace RaftKv.Hosting.Cluster;

/// <summary>
/// Keeps a node that has joined unready after its start, until no group is about to become safer. Kubernetes stops the next node as soon as this
/// one is ready, and an operator takes the growth for complete.
/// </summary>
/// <remarks>
/// The keeper asks the rules that place the voters, so it waits for no change that the cluster would not make.
/// Invariant: when the last node of a growth is ready, any one node can stop: <c>JoiningNodeTests</c>.
/// Invariant: a node that cannot make a group safer is ready without waiting for it: <c>JoiningNodeTests</c>.
/// </remarks>
internal sealed class SafetyKeeper : IKeeper
{
    /// <summary>A member counts as connected until it has been away for this time, because a new node may not have met it yet.</summary>
    private static readonly TimeSpan MeetingTime = TimeSpan.FromSeconds(5);

    private readonly MemberDirectory _members;
    private readonly GroupCatalogue _groups;
    private readonly AbsenceKeeper _absences;
    private readonly TimeSpan _lostAfter;
    private readonly NodeRuntime _runtime;
    private readonly ulong _self;
    private readonly List<ulong> _predecessors;
    private bool _isDone;

    public SafetyKeeper(MemberDirectory members, GroupCatalogue groups, AbsenceKeeper absences, OpenNode node, TimeSpan lostAfter)
    {
        var identity = node.Directory.Identity;
        (_members, _groups, _absences, _lostAfter, _runtime, _self) = (members, groups, absences, lostAfter, node.Runtime, identity.Number);
        _predecessors = [.. _runtime.Members.FormerMembers.Where(m => m.Name == identity.Name).Select(m => m.Number)];
        _isDone = _self <= (ulong)identity.FounderCount;
        // A restart is not delayed by a round: the node needs longer to become ready than the first run takes.
        if (!_isDone && (node.Directory.IsNew || _predecessors.Count > 0))
            _runtime.Readiness.AwaitedGroups = [new(NodeConfiguration.MetaGroup, "the catalogue has not been read yet")];
    }

    public bool IsDue(KeeperRound round) => !_isDone && _runtime.Meta.IsLeaderReachable;

    public async Task ReconcileAsync(KeeperRound round, CancellationToken cancellationToken)
    {
        // The node's own replica of the catalogue can be older than its admission.
        var record = await _members.Records.ReadAsync(cancellationToken).ConfigureAwait(false);
        var recorded = await _members.Records.ReadAbsencesAsync(cancellationToken).ConfigureAwait(false);
        var map = _groups.WithReplicationFactor(await _members.Records.ReadGroupsAsync(cancellationToken).ConfigureAwait(false));
        var members = record.ToMembership();
        List<PlacementNode> nodes = [.. record.Members.Select(member => Describe(member, recorded))];
        var meta = _runtime.Meta.CommittedConfiguration;

        var lost = _predecessors.SelectMany(p => Majorities.GroupsOn(p, map, members)).Select(g => g.Number);
        if (meta is not null && _predecessors.Exists(p => Majorities.Votes(p, meta)))
            lost = lost.Prepend(NodeConfiguration.MetaGroup);
        var improving = ReplicaPlanner.FindGroupsBecomingSafer(map, nodes).AsEnumerable();
        // A configuration without this node is older than its admission too.
        if (meta is null || meta.MemberOn(_self) == 0 || IsBecomingSafer(meta, nodes, members, map))
            improving = improving.Prepend(NodeConfiguration.MetaGroup);
        List<GroupReadiness> awaited =
        [
            .. lost.Select(g => new GroupReadiness(g, "the replica that this node has lost is not replaced yet"))
                .Concat(improving.Select(g => new GroupReadiness(g, "its new replicas do not vote yet"))).DistinctBy(g => g.Group),
        ];
        // A growth that is only interrupted is awaited again when it goes on.
        var wanted = ReplicaPlacement.VoterCount(nodes.Count(n => !n.IsDraining), map.ReplicationFactor);
        var lacksVoters = map.Groups.Any(g => !g.IsGivenUp(members)
            && (g is { Former.Count: > 0, Replicas.Count: > 1 } ? g.Former : g.Replicas).Count < wanted);
        (_runtime.Readiness.AwaitedGroups, _isDone) = (awaited, awaited.Count == 0 && !lacksVoters);
    }

    /// <summary>True also for a change of learners, which precedes that of the voters.</summary>
    private static bool IsBecomingSafer(Configuration meta, List<PlacementNode> nodes, Membership members, GroupMap map)
    {
        var voters = meta.Voters.Select(ReplicaId.NodeOf).ToList();
        var steps = PlacementKeeper.NextChangeOfMeta(meta, nodes, members, map);
        var next = voters.Except(steps.Select(s => s.Node)).Concat(steps.Where(s => s.Step == ConfigurationStep.AddVoter).Select(s => s.Node));
        return meta.IsJoint || steps.Any(s => s.Step != ConfigurationStep.AddVoter && !voters.Contains(s.Node))
            || ReplicaPlacement.IsSafer([.. next], voters, nodes, map.Layout);
    }

    private PlacementNode Describe(MemberRecord member, AbsencesRecord recorded)
    {
        var absence = _absences.AbsenceOf(member.Number, recorded);
        return new(member.Number, member.Drains, IsConnected: absence < MeetingTime && absence <= _lostAfter, IsLost: absence > _lostAfter);
    }
}
