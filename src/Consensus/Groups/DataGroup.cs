using System.Text.Json.Serialization;

namespace RaftKv.Consensus.Groups;

/// <summary>A data group as the catalogue describes it. Lists of nodes contain node numbers, ascending.</summary>
/// <param name="Number">Number of the group, from 1. Numbers are never used again.</param>
/// <param name="Weight">
/// Share of the ring in relation to the other groups, at most <see cref="MaxWeight"/>; 0 if the group must hold no
/// partition.
/// </param>
/// <param name="FirstVoters">
/// Nodes whose replicas were the first voters. The start of the group's log does not contain them.
/// </param>
/// <param name="Replicas">Nodes that must hold a voting replica.</param>
/// <param name="Former">
/// Nodes that may hold a replica until the current change ends: those from before it, and a future <see cref="Learner"/>. Empty if no change
/// is under way.
/// </param>
/// <param name="Leader">Node that must lead the group while it can; 0 if the cluster chooses.</param>
/// <param name="Load">Cost of the group in relation to other groups, 1 to <see cref="MaxLoad"/>.</param>
/// <remarks>
/// Invariant: each node in the group's Raft configuration is in <see cref="Replicas"/> or <see cref="Former"/>, or is the
/// <see cref="Learner"/>. The node is listed here before that configuration adds it, and until that configuration has removed it
/// (simulation: GroupTests).
/// </remarks>
public sealed record DataGroup(uint Number, int Weight, IReadOnlyList<ulong> FirstVoters, IReadOnlyList<ulong> Replicas, IReadOnlyList<ulong> Former,
    ulong Leader, int Load = 1) : CatalogueObject
{
    public const int MaxWeight = 100;

    public const int MaxLoad = 64;

    /// <summary>Feature level from which all nodes know how to treat a group that is given up.</summary>
    public const int LossLevel = 5;

    /// <summary>True if the catalogue has recorded that the group is given up. It stays so, even if its remaining nodes elect a leader.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool IsLost { get; init; }

    /// <summary>
    /// Node that keeps a spare copy of a group with one voter, and has no vote; 0 if there is none, and during a change. See
    /// <see cref="ToStored"/> for its place in the record.
    /// </summary>
    [JsonIgnore]
    public ulong Learner { get; init; }

    public static DataGroup New(uint number, int weight, IReadOnlyList<ulong> voters) => new(number, weight, voters, voters, [], 0);

    /// <summary>True if an operator has named the leader, and that node must hold the group.</summary>
    internal bool IsLeaderNamed => Replicas.Contains(Leader);

    /// <summary>True if a node may vote, or must vote. During a change that includes learners, which the record does not tell from voters.</summary>
    public bool IsOn(ulong node) => Replicas.Contains(node) || Former.Contains(node);

    /// <summary>True if a node holds a replica or must hold one, with or without a vote.</summary>
    public bool HasCopyOn(ulong node) => IsOn(node) || (Learner != 0 && Learner == node);

    /// <summary>True if a node is the only voter, or may be so at some step of the current change.</summary>
    internal bool MayVoteAlone(ulong node) =>
        (Replicas is [var only] && only == node) || (Former.Contains(node) && (Former.Count <= 2 || Replicas.Count == 1));

    /// <summary>
    /// True if some nodes are a majority of the voters. During a move only the group knows its voters. The result is then true if the nodes
    /// can be a majority of those from before the move. Of two such nodes, one can be a learner.
    /// </summary>
    public bool HasMajorityAmong(Func<ulong, bool> isIncluded) => !IsLost
        && 2 * (Former.Count == 0 ? Replicas : Former).Count(isIncluded) > Former.Count switch
        {
            0 => Replicas.Count,
            2 => 1,
            _ => Math.Min(Former.Count, Replicas.Count),
        };

    /// <summary>True if the loss of the group is recorded, or most of its voters have left the cluster.</summary>
    public bool IsGivenUp(Membership members) => !HasMajorityAmong(node => Remains(node, members));

    /// <summary>True if the members are no majority of the voters before, during or after the current move.</summary>
    public bool MayLackMajority(Membership members) => new IReadOnlyList<ulong>[] { Former, [.. Former.Union(Replicas)], Replicas }
        .Any(voters => voters.Count > 0 && 2 * voters.Count(node => Remains(node, members)) <= voters.Count);

    /// <summary>Returns the group with other nodes that must vote. All present copies stay until the change ends.</summary>
    /// <param name="replicas">The new voters.</param>
    /// <param name="learner">A further node that may get a copy; 0 for none.</param>
    public DataGroup MoveTo(IEnumerable<ulong> replicas, ulong learner = 0)
    {
        List<ulong> voters = [.. replicas.Order()];
        var learners = new[] { Learner, learner }.Where(node => node != 0).Except(voters);
        return this with { Replicas = voters, Former = [.. Former.Union(Replicas).Union(learners).Order()], Learner = 0 };
    }

    /// <summary>
    /// Returns the group as its record has it. A <see cref="Learner"/> is stored with the voter in <see cref="Former"/>, in descending order,
    /// which no change has. Versions up to 0.6 take that for a change under way, so they keep the copy. They would ignore a new field.
    /// </summary>
    internal DataGroup ToStored() => Learner == 0 ? this : this with { Former = [.. Replicas.Append(Learner).OrderDescending()], Learner = 0 };

    /// <summary>Reverses <see cref="ToStored"/>.</summary>
    internal DataGroup FromStored() =>
        Replicas is [var voter] && Former is [var high, var low] && high > low && Former.Contains(voter)
            ? this with { Former = [], Learner = voter == high ? low : high }
            : this;

    private static bool Remains(ulong node, Membership members) => node > members.HighestNumber || members.Find(node) is not null;
}
