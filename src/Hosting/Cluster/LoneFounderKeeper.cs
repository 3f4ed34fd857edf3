using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Transport;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Settings;

namespace RaftKv.Hosting.Cluster;

/// <summary>
/// Stops a node that has founded a cluster alone when a member of another cluster claims it. The node has then created a second cluster by mistake,
/// as after a missing mount, or the member is an old machine of a lost cluster. Only an operator can tell which.
/// </summary>
/// <remarks>
/// Invariant: a claimed founder that needs no other node's vote serves no more. Unless the claim is mutual, that outlasts the
/// claimant and any restart: <c>LoneFounderTests</c>.
/// Invariant: a new founder that other machines can reach accepts no request until they have had the time to claim it: <c>LoneFounderTests</c>.
/// </remarks>
internal sealed class LoneFounderKeeper(OpenNode open) : IKeeper
{
    /// <summary>Nanoseconds after its last claim at which a member counts as stopped.</summary>
    private const long MaxSilence = 60_000_000_000;

    /// <summary>Time for which requests wait. A member pauses for at most half of it between two claims.</summary>
    private static readonly TimeSpan QuietTime = TimeSpan.FromSeconds(2);

    private volatile Claim? _claim;
    private volatile bool _hasYielded;

    /// <summary>True if the node has failed because of a claim. Thread-safe.</summary>
    public bool HasYielded => _hasYielded;

    /// <summary>Describes the claim for the status of a founder whose cluster has grown; null if there is none. Thread-safe.</summary>
    public string? Problem =>
        _claim is { } claim && open.Runtime.Now - claim.Time <= MaxSilence ? $"a member of another cluster still runs: {claim.Text}" : null;

    private bool IsOnlyVoter => open.Runtime.Meta.Configuration is { Voters: [_], IsJoint: false } voters
        && Majorities.Votes(open.Directory.Identity.Number, voters);

    /// <summary>
    /// Stops a node that was claimed before, and lets a new founder wait for claims. Call it before the keepers run and before the first request.
    /// A node with a loopback address does not wait, because tests create such clusters all the time.
    /// </summary>
    public async Task AwaitClaimsAsync(ClientClock clock, CancellationToken cancellationToken)
    {
        if (DirectoryMark.Claimed.IsSet(open.Directory))
        {
            Yield(null);
            return;
        }

        var members = open.Runtime.Members;
        if (!(open.Starts.AwaitsClaims || (open.Directory.IsNew && members is { Version: 1, Members.Count: 1 }))
            || !HostPort.TryParse(members.Members[0].Address, AddressUse.Advertise, out var own, out _) || own.IsLoopback)
            return;
        // A start that ends during the wait leaves it to the next one.
        open.Starts.BeginAwaitingClaims();
        await clock.DelayAsync(QuietTime, cancellationToken).ConfigureAwait(false);
        TakeClaim();
        if (!HasYielded)
            open.Starts.EndAwaitingClaims();
    }

    public bool IsDue(KeeperRound round) => open.Runtime.Refusals.HasStrangersClaim;

    public Task ReconcileAsync(KeeperRound round, CancellationToken cancellationToken)
    {
        TakeClaim();
        return Task.CompletedTask;
    }

    /// <summary>Notes the request of a <see cref="ClaimKeeper"/> if it concerns a lone founder. Thread-safe.</summary>
    public static void OnClaim(OpenNode node, JoinRequest request)
    {
        var (self, members) = (node.Own.Current, node.Runtime.Members);
        // A member of a named cluster can run without that option, and then founds a cluster without a name.
        var isMeant = request.Claims == self.Name && (self.ClusterName is "" || self.ClusterName == request.ClusterName);
        if (!isMeant || !RaftKvOptions.IsName(request.Name) || request.MemberOf == self.Cluster || !HasFoundedAlone(self, members))
            return;
        node.Runtime.Refusals.RecordStrangersClaim(new(
            $"node {request.Name} of cluster {request.MemberOf:x16} knows this node as its {self.Name}",
            IsMutual: members.Members.Concat(members.FormerMembers).Any(known => known.Name == request.Name)));
    }

    /// <summary>False for a recovered survivor, whose id an operator has drawn anew, and which the lost nodes still claim.</summary>
    private static bool HasFoundedAlone(NodeIdentity self, Membership members) => self is { IsFinal: true, FounderCount: 1, Number: 1 }
        && (members.Version == 1 || ClusterId.HaveSameSettings(
            self.Cluster, ClusterId.Provisional(self.ClusterName is "" ? null : self.ClusterName, [(self.Name, members.Find(1)!.Address)])));

    private void TakeClaim()
    {
        if (open.Runtime.Refusals.TakeStrangersClaim() is not var (text, isMutual))
            return;
        _claim = new(text, open.Runtime.Now);
        if (open.Own.Current is not { FounderCount: 1, Number: 1 } || !IsOnlyVoter)
            return;
        try
        {
            // Written first, because the process can exit as soon as the node has failed.
            // With a mutual claim, both nodes were empty at one of the foundings. A mark could outlast the last missing mount.
            if (isMutual)
                open.Starts.BeginAwaitingClaims();
            else
                DirectoryMark.Claimed.Set(open.Directory);
        }
        finally
        {
            Yield(text);
        }
    }

    private void Yield(string? claim)
    {
        _hasYielded = true;
        var mark = DirectoryMark.Claimed;
        open.Runtime.Fail($"{mark.Problem}{(claim is null ? "" : $" ({claim})")}. What to do: {mark.Remedy}");
    }

    private sealed record Claim(string Text, long Time);
}
