using RaftKv.Consensus.Groups.Turns;
using RaftKv.Consensus.Raft;
using RaftKv.Consensus.Raft.Messages;

namespace RaftKv.Consensus.Groups.Replicas;

/// <summary>A requested change of a group's replicas.</summary>
internal sealed class ReplicaChange : Operation
{
    private readonly Action<ReplicaChangeResult> _ended;

    public ReplicaChange(uint group, IReadOnlyList<(ConfigurationStep Step, ulong Node)> steps, Action<ReplicaChangeResult> ended)
    {
        (Route, Kind) = (new PartitionRoute(group, 0), OperationKind.ChangeReplicas);
        (Steps, _ended) = (steps, ended);
    }

    /// <summary>Steps of the change, by node number.</summary>
    public IReadOnlyList<(ConfigurationStep Step, ulong Node)> Steps { get; }

    protected internal override void OnCompleted() => _ended(new ReplicaChangeResult(Status, Reason));
}

/// <summary>
/// Changes the group's configuration while this node leads: assigns ids to new replicas and reports when a change is
/// committed. Used by the shard's thread only.
/// Invariant: a leader appends no configuration before it knows the log time (ReplicaChangeTests).
/// </summary>
/// <remarks>
/// Invariant: a configuration has at most one replica on each node, and the id of a removed replica is never used again
/// (ReplicaChangeTests, MembershipTests).
/// Invariant: a learner becomes a voter only when it holds nearly all committed entries, and only if a quorum of the
/// new voters is connected. A change is in force as soon as it is in the log. If its voters had no quorum, it could
/// neither be committed nor revoked (ReplicaChangeTests).
/// Invariant: no change takes the majority from the voters whose state is not known to be wrong, or removes the last of them. Only such a
/// majority can repair the others (StateRepairTests).
/// </remarks>
internal sealed class ReplicaChanges(Replica replica, ShardContext context)
{
    /// <summary>
    /// Maximum number of committed entries that a learner may lack when it becomes a voter. A larger gap would delay
    /// every commit that needs it (Raft thesis, 4.2.1).
    /// </summary>
    private const ulong MaxLag = 4096;

    private ReplicaChange? _underWay;
    private ulong _underWayIn;
    private ulong _term;
    private uint _added;

    private RaftCore Core => replica.Core;

    /// <summary>Starts a change, or completes it with the reason why it is refused.</summary>
    public void ProposeChange(ReplicaChange change)
    {
        // The previous change may have been committed in this turn.
        CompleteIfCommitted();
        if (RefusalOf(change) is { } refusal)
        {
            change.Complete(OperationStatus.Unavailable, new(RefusalKind.Maintenance, refusal));
            return;
        }

        if (_term != Core.Term)
            (_term, _added) = (Core.Term, 0);
        var added = _added;
        var translated = new ConfigurationChange([.. change.Steps.Select(s => (s.Step, Translate(s.Step, s.Node, ref added)))]);
        var next = ConfigurationChanger.Compute(Core.Configuration, translated, out var reason);
        if (next is not null && Quorums.HighestReached(next, IsInReach) == 0)
        {
            var unreachable = $"too few of the new voters of group {replica.Group} are connected: the group would have no leader until they return";
            change.Complete(OperationStatus.Unavailable, new(RefusalKind.Maintenance, unreachable));
            return;
        }

        if (next is not null && EndangersRepair(next))
        {
            change.Complete(OperationStatus.Unavailable,
                new(RefusalKind.Maintenance, $"a replica of group {replica.Group} has a wrong state, and needs the others to replace it"));
            return;
        }

        var status = Core.ProposeConfiguration(translated, replica.Time.Now, context.Now, out _);
        if (status != ProposeStatus.Accepted)
        {
            var cause = status == ProposeStatus.TransferInProgress ? "its leadership is being transferred"
                : reason ?? "another change is under way, or its leader is new";
            change.Complete(OperationStatus.Unavailable,
                new(RefusalKind.Maintenance, $"group {replica.Group} accepts no change of its replicas at the moment: {cause}"));
            return;
        }

        _added = added;
        (_underWay, _underWayIn) = (change, Core.Term);
    }

    /// <summary>
    /// Completes the change if it is committed or this node has lost its leadership. Call whenever the core has
    /// changed.
    /// </summary>
    public void CompleteIfCommitted()
    {
        if (_underWay is null)
            return;
        // While the term is unchanged, the log ends with entries of this leader, even if the change has removed it.
        if (Core.Term == _underWayIn && !Core.Configuration.IsJoint && Core.IsConfigurationCommitted)
            End(OperationStatus.Completed, null);
        else if (Core.Term != _underWayIn || Core.Role != RaftRole.Leader)
            End(OperationStatus.OutcomeUnknown, $"this node ceased to lead group {replica.Group} before the change was committed");
    }

    /// <summary>The node stops, or the group leaves it.</summary>
    public void EndAll(Refusal refusal)
    {
        if (_underWay is not null)
            End(OperationStatus.OutcomeUnknown, refusal.Reason);
    }

    /// <summary>True if a learner lacks few entries, and none up to the latest configuration. A few entries can hold all data.</summary>
    public bool HasCopy(ulong id) => !IsCatchingUp(id) && Core.StatusOf(id).MatchIndex >= Core.ConfigurationIndex;

    /// <summary>True if a replica lacks too many committed entries to become a voter.</summary>
    private bool IsCatchingUp(ulong id) => Core.StatusOf(id).MatchIndex == 0 || Core.StatusOf(id).MatchIndex + MaxLag < Core.CommitIndex;

    private void End(OperationStatus status, string? reason)
    {
        var ended = _underWay!;
        _underWay = null;
        ended.Complete(status, reason is null ? null : new(RefusalKind.Maintenance, reason));
    }

    private string? RefusalOf(ReplicaChange change)
    {
        if (Core.Role != RaftRole.Leader)
        {
            return replica.Leader == 0
                ? $"no leader of group {replica.Group} is known"
                : $"{context.Members.NameOf(replica.Leader)} leads group {replica.Group}, not this node";
        }

        // The entry would be stamped with a time near 1970, and a later leader without a better source would continue from there.
        if (!replica.Time.EnsureLeaderTime())
            return $"the leader of group {replica.Group} is new and does not know the log time yet";
        if (change.Steps.Count == 0 || change.Steps.DistinctBy(s => s.Node).Count() < change.Steps.Count)
            return "a change of replicas must name at least one node, and each node once";
        foreach (var (step, node) in change.Steps)
        {
            if (step != ConfigurationStep.Remove && context.Members.Find(node) is null)
                return $"node {node} is no member of the cluster";
            // A node that has an older map of the groups might delete the new replica, whose id cannot be used again.
            // Every member holds the meta group, and a joining node reads the map from it.
            if (replica.Group != NodeConfiguration.MetaGroup && step != ConfigurationStep.Remove
                && Core.Configuration.MemberOn(node) == 0 && !context.Host.HasReadGroups(node))
            {
                return $"{context.Members.NameOf(node)} has not read the planned replicas of group {replica.Group} yet";
            }

            if (step == ConfigurationStep.AddVoter && Core.Configuration.MemberOn(node) is var id
                && !Core.Configuration.IsVoter(id) && IsCatchingUp(id))
            {
                return $"the replica of group {replica.Group} on {context.Members.NameOf(node)} is still catching up";
            }
        }

        // Without this check an id could be assigned twice. In practice no leader adds so many replicas in one term.
        return _term == Core.Term && _added + change.Steps.Count > ReplicaId.MaxOrdinal
            ? $"the leader of group {replica.Group} has added the maximum number of replicas for one term"
            : null;
    }

    private bool EndangersRepair(Configuration next) => next.Voters.All(IsWrong) || (CanRepair(Core.Configuration) && !CanRepair(next));

    private bool CanRepair(Configuration configuration) => 2 * configuration.Voters.Count(IsWrong) < configuration.Voters.Count;

    private bool IsWrong(ulong voter) =>
        (voter == Core.Self ? replica.Halt?.StateRequest : Core.StatusOf(voter).StateRequest) == StateRequest.Differs;

    private long IsInReach(ulong voter) => ReplicaId.NodeOf(voter) is var node && (node == replica.Node || context.IsConnected(node)) ? 1 : 0;

    /// <summary>Returns the id of the node's replica, or a new id for a replica that is added.</summary>
    private ulong Translate(ConfigurationStep step, ulong node, ref uint added)
    {
        var member = Core.Configuration.MemberOn(node);
        return member != 0 || step == ConfigurationStep.Remove ? member : ReplicaId.Of(node, Core.Term, ++added);
    }
}
