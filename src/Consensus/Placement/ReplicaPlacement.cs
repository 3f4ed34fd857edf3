using System.Buffers.Binary;
using System.IO.Hashing;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Raft;

namespace RaftKv.Consensus.Placement;

/// <summary>A member of the cluster.</summary>
/// <param name="IsDraining">True if the node should have no votes.</param>
/// <param name="IsConnected">True if this node is connected to it.</param>
/// <param name="IsLost">True if it was disconnected for so long that its replicas are replaced.</param>
public readonly record struct PlacementNode(ulong Number, bool IsDraining, bool IsConnected, bool IsLost = false)
{
    /// <summary>True if the node is a voter of the meta group.</summary>
    public bool VotesInMeta { get; init; }

    /// <summary>True if the node runs another version, or may return to one. A leader of 0.6 or earlier removes the learner of its group.</summary>
    public bool IsUpgrading { get; init; }

    /// <summary>True if the node can receive a copy now.</summary>
    internal bool IsAvailable => IsConnected && !IsDraining;
}

/// <summary>
/// Computes the next configuration change of a group. In the meta group every member has a replica, and as many as
/// the replication factor vote. They are chosen by their zones, and then by the highest hash of group and node (rendezvous hashing: Thaler and
/// Ravishankar, "Using name-based mappings to increase hit rates", 1998), which distributes votes evenly. Pure.
/// Invariant: a change never reduces the number of voters below three, or below the replication factor if there are
/// enough nodes. Only two remaining voters become one, after the data groups (ReplicaPlacementProperties).
/// Invariant: with fewer nodes than the replication factor, the current voters keep voting. The group must not depend
/// on a second node alone (ReplicaPlacementProperties).
/// Invariant: a disconnected node does not become a voter, and a voter does not lose its vote by being disconnected
/// (ReplicaPlacementProperties).
/// Invariant: if a data group survives the loss of a zone before and after a move, it does so at each step (ZoneProperties).
/// </summary>
public static class ReplicaPlacement
{
    /// <summary>Smallest replication factor with which a group survives the loss of a node.</summary>
    public const int SmallestFactor = 3;

    /// <summary>
    /// Returns the number of voters among a number of nodes: the replication factor, or the largest odd number below
    /// it. A group with an even number of voters survives no more failures than one with a voter less.
    /// </summary>
    public static int VoterCount(int nodes, int factor) => nodes >= factor ? factor : (nodes - 1) | 1;

    /// <summary>True if more of the next voters are connected members than of the current ones, or if fewer of them share a zone.</summary>
    public static bool IsSafer(IReadOnlyList<ulong> next, IReadOnlyList<ulong> current, IReadOnlyList<PlacementNode> nodes, ZoneLayout zones)
    {
        int CountRunning(IReadOnlyList<ulong> voters) => nodes.Count(n => n.IsConnected && voters.Contains(n.Number));

        // The lowest bit of a penalty is for the leaders' zone, which adds no safety.
        return CountRunning(next) > CountRunning(current) || zones.PenaltyOf(next) / 2 < zones.PenaltyOf(current) / 2;
    }

    /// <summary>Returns the next change of the meta group; empty if there is none.</summary>
    /// <param name="current">Current configuration.</param>
    /// <param name="highestNumber">Highest node number that was ever assigned, as far as the caller knows. If a
    /// replica is on a node with a higher number, the caller does not know all members and must change
    /// nothing.</param>
    /// <param name="map">Has the zones and the replication factor of the data groups; null for no zones.</param>
    public static IReadOnlyList<(ConfigurationStep Step, ulong Node)> NextChange(uint group, Configuration current,
        IReadOnlyList<PlacementNode> nodes, int factor, ulong highestNumber, GroupMap? map = null)
    {
        if (current.IsJoint || current.Voters.Count == 0)
            return [];
        var voters = current.Voters.Select(ReplicaId.NodeOf).ToList();
        var learners = current.Learners.Select(ReplicaId.NodeOf).ToList();
        if (voters.Concat(learners).Any(n => n > highestNumber))
            return [];
        // New replicas begin as learners, which delay no commit while they catch up.
        var missing = nodes.Select(n => n.Number).Except(voters).Except(learners).ToList();
        if (missing.Count > 0)
            return [.. missing.Select(n => (ConfigurationStep.AddLearner, n))];

        var members = nodes.Select(n => n.Number).ToHashSet();
        var gone = learners.Where(n => !members.Contains(n)).ToList();
        if (gone.Count > 0)
            return [.. gone.Select(n => (ConfigurationStep.Remove, n))];

        var candidates = nodes.Where(n => !n.IsDraining && (n.IsConnected || voters.Contains(n.Number))).ToList();
        // Two voters stop at the loss of either. The node that the data groups depend on keeps the vote.
        var needsOneVoter = (voters.Count == 2 || nodes.Count == 2) && nodes.Count(n => n.IsConnected && voters.Contains(n.Number)) == 2
            && !nodes.Any(n => n is { IsConnected: true, IsUpgrading: true })
            && map?.Groups.All(g => g.IsLost || g.Replicas.Union(g.Former).Count(members.Contains) < 2) is true;
        var count = Math.Max(needsOneVoter ? 1 : Math.Min(voters.Count, SmallestFactor), VoterCount(candidates.Count, factor));
        var ranked = candidates
            .OrderByDescending(n => candidates.Count < factor && voters.Contains(n.Number))
            .ThenByDescending(n => count == 1 ? map?.CountSoleVotes(n.Number) : 0)
            .ThenByDescending(n => RendezvousHash(group, n.Number))
            .Select(n => n.Number)
            .ToList();
        var zones = map is null || count < SmallestFactor ? ZoneLayout.None : map.Layout;
        var chosen = zones.Choose(count, ranked);
        if (chosen.Count < count)
            return [];
        // In zones of 3, 1 and 1 nodes, three voters survive the loss of any zone, and five do not.
        var fewer = chosen.Take(Math.Max(SmallestFactor, map?.ReplicationFactor ?? 0)).ToList();
        if (!zones.SurvivesZoneLoss(chosen) && zones.SurvivesZoneLoss(fewer)
            && (voters.Count <= fewer.Count || candidates.TrueForAll(n => n.IsConnected || !fewer.Contains(n.Number))))
            chosen = fewer;
        return
        [
            .. chosen.Except(voters).Select(n => (ConfigurationStep.AddVoter, n)),
            .. voters.Except(chosen).Select(n => (members.Contains(n) ? ConfigurationStep.AddLearner : ConfigurationStep.Remove, n)),
        ];
    }

    /// <summary>
    /// Returns the next change of a data group towards the replicas in the catalogue; empty if there is none, or if
    /// it must wait. New replicas first become learners. Then one change replaces all voters except the leader, which
    /// is removed after it has transferred its leadership.
    /// </summary>
    /// <param name="current">Current configuration.</param>
    /// <param name="replicas">Nodes that should vote.</param>
    /// <param name="leader">Node of the leader.</param>
    /// <param name="isConnected">Returns whether the leader is connected to a node.</param>
    /// <param name="zones">Null for no zones.</param>
    /// <param name="learner">Node that should keep a replica without a vote (<see cref="ChooseLearner"/>); 0 for none.</param>
    /// <param name="awaitsLearner">True if no replica may leave yet (<see cref="AwaitsLearner"/>).</param>
    public static IReadOnlyList<(ConfigurationStep Step, ulong Node)> NextChange(Configuration current, IReadOnlyList<ulong> replicas,
        ulong leader, Func<ulong, bool> isConnected, ZoneLayout? zones = null, ulong learner = 0, bool awaitsLearner = false)
    {
        if (current.IsJoint || current.Voters.Count == 0)
            return [];
        var voters = current.Voters.Select(ReplicaId.NodeOf).ToList();
        var learners = current.Learners.Select(ReplicaId.NodeOf).ToList();
        IReadOnlyList<ulong> holders = learner == 0 ? replicas : [.. replicas, learner];
        var missing = holders.Except(voters).Except(learners).Where(isConnected).ToList();
        if (missing.Count > 0)
            return [.. missing.Select(n => (ConfigurationStep.AddLearner, n))];
        if (awaitsLearner)
            return [];
        var added = replicas.Except(voters).ToList();
        var gone = learners.Except(holders).ToList();
        // The learner of a single voter leaves with the promotion of the new voters, which proves that they have the data.
        if (gone.Count > 0 && (voters.Count > 1 || added.Count == 0))
            return [.. gone.Select(n => (ConfigurationStep.Remove, n))];
        // A leader that stayed beside its replacement would give their zone two of four votes. It resigns after the change instead.
        var shouldLeaderStay = replicas.Any(voters.Contains)
            && (zones is null || !zones.SurvivesZoneLoss(replicas) || zones.SurvivesZoneLoss([.. replicas, leader]));
        var removed = voters.Except(replicas).Where(n => n != leader || !shouldLeaderStay).ToList();
        return added.TrueForAll(n => learners.Contains(n) && isConnected(n))
            ?
            [
                .. added.Select(n => (ConfigurationStep.AddVoter, n)),
                .. removed.Concat(gone).Select(n => (n == learner ? ConfigurationStep.AddLearner : ConfigurationStep.Remove, n)),
            ]
            : [];
    }

    /// <summary>
    /// Returns the node that keeps a spare copy of a data group; 0 for none. A group that has one voter for lack of nodes keeps it on
    /// another member that the current change names. If none of those can receive a copy, the most complete one stays.
    /// </summary>
    /// <param name="factor">The replication factor.</param>
    /// <param name="caughtUp">Nodes whose learners are known to have the data.</param>
    public static ulong ChooseLearner(
        DataGroup group, int factor, Configuration current, IReadOnlyList<PlacementNode> nodes, IReadOnlyList<ulong>? caughtUp = null) =>
        group.Former.Count == 0 || group.Replicas.Count > 1 || factor < SmallestFactor ? group.Learner
        : nodes.Where(n => group.Former.Contains(n.Number) && n.Number != group.Replicas[0])
            .OrderByDescending(n => n.IsAvailable)
            .ThenByDescending(n => HasData(n.Number, current, caughtUp ?? []))
            // An older replica has a lower id.
            .ThenBy(n => current.MemberOn(n.Number) is not 0 and var id ? id : ulong.MaxValue)
            .Select(n => n.Number).FirstOrDefault();

    /// <summary>True if a change waits for its learner to get the data. It never waits for a node that is away or about to leave.</summary>
    /// <param name="learner">Result of <see cref="ChooseLearner"/>.</param>
    /// <param name="caughtUp">Nodes whose learners are known to have the data.</param>
    public static bool AwaitsLearner(Configuration current, ulong learner, IReadOnlyList<ulong> caughtUp, IReadOnlyList<PlacementNode> nodes) =>
        nodes.Any(n => n.Number == learner && n.IsAvailable) && !HasData(learner, current, caughtUp);

    /// <summary>True if the change of a data group can end. The nodes that are then neither voter nor learner delete their copies.</summary>
    /// <param name="committed">Committed configuration.</param>
    /// <param name="learner">Result of <see cref="ChooseLearner"/>.</param>
    /// <param name="awaitsLearner">Result of <see cref="AwaitsLearner"/>.</param>
    public static bool IsMoveComplete(DataGroup group, Configuration committed, ulong learner, bool awaitsLearner) =>
        !awaitsLearner && (IsHeldBy(committed, group.Replicas, learner) || IsHeldBy(committed, group.Replicas));

    /// <summary>True if exactly these nodes vote, and no other node than a given learner has a replica.</summary>
    /// <param name="current">Current configuration.</param>
    /// <param name="learner">Node that must be a learner; 0 for none.</param>
    public static bool IsHeldBy(Configuration current, IReadOnlyList<ulong> nodes, ulong learner = 0)
    {
        if (current.IsJoint || current.Voters.Count != nodes.Count)
            return false;
        if (learner == 0 ? current.Learners.Count > 0 : current.Learners is not [var only] || ReplicaId.NodeOf(only) != learner)
            return false;
        for (var i = 0; i < nodes.Count; i++)
        {
            if (!nodes.Contains(ReplicaId.NodeOf(current.Voters[i])))
                return false;
        }

        return true;
    }

    private static bool HasData(ulong node, Configuration current, IReadOnlyList<ulong> caughtUp) =>
        current.MemberOn(node) is not 0 and var id && (current.IsVoter(id) || caughtUp.Contains(node));

    internal static ulong RendezvousHash(uint group, ulong node)
    {
        Span<byte> bytes = stackalloc byte[12];
        BinaryPrimitives.WriteUInt32LittleEndian(bytes, group);
        BinaryPrimitives.WriteUInt64LittleEndian(bytes[4..], node);
        return XxHash64.HashToUInt64(bytes);
    }
}
