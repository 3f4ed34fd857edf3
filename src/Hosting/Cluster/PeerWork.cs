using System.Net.Sockets;
using System.Text.Json;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Raft;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Cluster;

/// <summary>Keeps a stopping node in its groups while other instances have work, and a group would have no majority without it.</summary>
/// <remarks>
/// Invariant: of nodes that stop at about the same time, enough stay. Each says that it is leaving before it asks the others, and counts on no
/// stopping or silent one: <c>ClusterStopTests</c>.
/// Invariant: a node whose groups keep their majorities leaves at once: <c>ClusterStopTests</c>.
/// </remarks>
internal static class PeerWork
{
    /// <summary>A node answers only two such questions at a time, and gives the others an empty answer.</summary>
    private const int Attempts = 3;

    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(100);

    /// <summary>Returns when no peer needs this node.</summary>
    public static async Task WaitAsync(OpenNode node, TimeSpan electionTimeout, CancellationToken cancellationToken)
    {
        var (runtime, self) = (node.Runtime, node.Own.Current);
        var request = new JoinRequest("", "", MemberOf: self.Cluster, IsStopping: true);
        while (node.CanAskAddresses && !runtime.Failure.IsCompleted)
        {
            var peers = await Task.WhenAll(runtime.Members.Members.Where(m => m.Number != self.Number && runtime.IsConnected(m.Number))
                .Select(async m => KeyValuePair.Create(m.Number, await AskAsync(m.Address).ConfigureAwait(false)))).ConfigureAwait(false);
            if (!IsNeeded(runtime, self.Number, peers.ToDictionary()))
                return;
            await ClientClock.Of(runtime).DelayAsync(PollInterval, cancellationToken).ConfigureAwait(false);
        }

        async Task<InstanceWork> AskAsync(string address)
        {
            try
            {
                for (var attempt = 0; attempt < Attempts; attempt++)
                {
                    var sending = JoinRequests.SendAsync(address, request, electionTimeout, node.Security, cancellationToken);
                    if (await sending.ConfigureAwait(false) is { } answer)
                        return answer.IsFinishingJobs ? InstanceWork.Finishing : answer.Work;
                    await ClientClock.Of(runtime).DelayAsync(ClientClock.Jitter(PollInterval), cancellationToken).ConfigureAwait(false);
                }
            }
            catch (Exception e) when (e is IOException or SocketException or JsonException)
            {
                // The peer has gone.
            }

            return InstanceWork.Leaving;
        }
    }

    private static bool IsNeeded(NodeRuntime runtime, ulong self, Dictionary<ulong, InstanceWork> peers)
    {
        var isFinishing = peers.ContainsValue(InstanceWork.Finishing);
        if (!isFinishing && !peers.ContainsValue(InstanceWork.HasJobs))
            return false;
        // The stop of a group's only voter is an outage in any case. A busy peer that runs on would only delay each such restart.
        return Majorities.GroupsOn(self, runtime.Groups, runtime.Members).SelectMany(g => new[] { g.Replicas, g.Former })
            .Append([.. runtime.Meta.Configuration.Voters.Select(ReplicaId.NodeOf)])
            .Any(voters => voters.Contains(self) && (isFinishing || voters.Count > 1)
                && 2 * voters.Count(n => n == self || peers.ContainsKey(n)) > voters.Count
                && 2 * voters.Count(RunsOn) <= voters.Count);

        bool RunsOn(ulong peer) => peers.GetValueOrDefault(peer, InstanceWork.Leaving) is InstanceWork.Idle or InstanceWork.HasJobs;
    }
}
