using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Hosting.Node;

namespace RaftKv.Hosting.Cluster;

/// <summary>
/// Asks the running replicas of a group before an entry is skipped. The halt of the leader is no proof: a replica that has applied the entry
/// does not take the leadership while its disk is full or its node stops.
/// </summary>
internal static class SkipCheck
{
    /// <summary>False if this node's replica has applied the entry, or may be about to. A new replica can be waiting for a snapshot.</summary>
    public static bool IsAllowedBy(NodeRuntime runtime, GroupEntry entry) =>
        runtime.Views.FirstOrDefault(v => v.Group == entry.Group) is not { HasReplica: true } view
        || (view.HaltedAt is > 0 and var halted ? halted <= entry.Index : view.IsNew && view.AppliedIndex < entry.Index);

    /// <exception cref="UnavailableException">A connected node with a replica does not answer.</exception>
    public static async Task<bool> IsAllowedByAllAsync(OpenNode node, GroupEntry entry, TimeSpan electionTimeout, CancellationToken cancellationToken)
    {
        var (runtime, self) = (node.Runtime, node.Own.Current);
        if (!IsAllowedBy(runtime, entry))
            return false;
        var holders = runtime.Members.Members.Where(m => m.Number != self.Number && runtime.IsConnected(m.Number)
            && (entry.Group == NodeConfiguration.MetaGroup || runtime.Groups.Find(entry.Group)?.HasCopyOn(m.Number) is true));
        return !node.CanAskAddresses || !(await Task.WhenAll(holders.Select(RefusesAsync)).ConfigureAwait(false)).Contains(true);

        async Task<bool> RefusesAsync(Member member)
        {
            var request = new JoinRequest("", "", MemberOf: self.Cluster, Skip: entry);
            var answer = await JoinRequests.TrySendAsync(member.Address, request, electionTimeout, node.Security, cancellationToken)
                .ConfigureAwait(false);
            return answer?.RefusesSkip ?? throw new UnavailableException(UnavailableCause.Other,
                $"Node {member.Name} does not answer at {member.Address} whether it has halted at entry {entry.Index}. Nothing was changed.");
        }
    }
}
