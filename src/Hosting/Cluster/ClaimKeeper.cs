using RaftKv.Consensus.Groups;
using RaftKv.Hosting.Node;

namespace RaftKv.Hosting.Cluster;

/// <summary>
/// Tells the address of each disconnected member that this cluster has a member of that name there. A node that has lost its data, and lists only
/// itself, has no other way to learn of its cluster (<see cref="LoneFounderKeeper"/>).
/// </summary>
/// <remarks>Invariant: a first node is also claimed after the cluster has removed it for its absence: <c>LoneFounderTests</c>.</remarks>
internal sealed class ClaimKeeper(OpenNode node, MembershipKeeper membership, TimeSpan electionTimeout) : IKeeper
{
    /// <summary>Nanoseconds between two claims. A new lone founder holds its requests for twice this time.</summary>
    private const long Interval = 1_000_000_000;

    // The claims under way, so that a silent address delays no other one.
    private readonly Dictionary<Member, Task> _sending = [];
    private long _dueAt = node.Runtime.Now + (Interval / 2);

    public bool IsDue(KeeperRound round) => round.Now >= _dueAt && node is { CanAskAddresses: true, Own.Current.IsFinal: true }
        && !node.Runtime.Failure.IsCompleted && ListMissing().Any();

    public Task ReconcileAsync(KeeperRound round, CancellationToken cancellationToken)
    {
        _dueAt = round.Now + Interval;
        foreach (var (member, _) in _sending.Where(claim => claim.Value.IsCompleted).ToList())
            _sending.Remove(member);
        var identity = node.Own.Current;
        foreach (var member in ListMissing().Where(member => !_sending.ContainsKey(member)))
        {
            var request = new JoinRequest(identity.Name, "", identity.ClusterName, MemberOf: identity.Cluster, Claims: member.Name);
            _sending[member] = JoinRequests.TrySendAsync(member.Address, request, electionTimeout, node.Security, cancellationToken);
        }

        return Task.CompletedTask;
    }

    private IEnumerable<Member> ListMissing()
    {
        var missing = node.Runtime.Members.Members.Where(member => !node.Runtime.IsConnected(member.Number));
        return membership.AbsentFounder is { } founder ? missing.Append(founder) : missing;
    }
}
