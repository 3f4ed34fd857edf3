using RaftKv.Consensus.Groups;

namespace RaftKv.Consensus.Tenants.Balancing;

/// <summary>Finds the nodes whose memory and disks a group's data takes.</summary>
internal static class GroupHolders
{
    /// <summary>Returns the nodes for which <see cref="DataGroup.HasCopyOn"/> is true.</summary>
    public static IReadOnlyList<ulong> ListHolders(this DataGroup group) => group is { Learner: 0, Former.Count: 0 }
        ? group.Replicas
        : [.. group.Replicas.Union(group.Former.Append(group.Learner)).Where(group.HasCopyOn)];
}
