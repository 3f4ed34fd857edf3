using RaftKv.Hosting.Node;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Cluster;

/// <summary>Keeps a stopping node in its groups while other stopping instances finish their jobs, whose results need a majority.</summary>
internal static class StoppingPeers
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(100);

    /// <summary>Waits until no connected member answers with <see cref="OpenNode.IsFinishingJobs"/>.</summary>
    public static async Task WaitAsync(OpenNode node, TimeSpan electionTimeout, CancellationToken cancellationToken)
    {
        var (runtime, self) = (node.Runtime, node.Own.Current);
        var request = new JoinRequest("", "", MemberOf: self.Cluster, IsStopping: true);
        var questions = runtime.Members.Members.Where(m => m.Number != self.Number && runtime.IsConnected(m.Number))
            .Select(m => ClusterJoin.TrySendRequestAsync(m.Address, request, electionTimeout, node.Security, cancellationToken));
        while (node.CanAskAddresses && (await Task.WhenAll(questions).ConfigureAwait(false)).Any(answer => answer is { IsFinishingJobs: true }))
            await ClientClock.Of(runtime).DelayAsync(PollInterval, cancellationToken).ConfigureAwait(false);
    }
}
