using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Placement;
using RaftKv.Consensus.Transport;
using RaftKv.Consensus.Transport.Security;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Node;

/// <summary>
/// Brings a node without data back into its cluster, with the settings that it always had. An empty node asks its
/// <see cref="RaftKvOptions.Members"/>, and a node that was removed also asks the last members that it knew.
/// </summary>
/// <remarks>
/// A node that finds no cluster of its own becomes a founder. A founding needs all listed nodes, so only their loss can create a second.
/// Invariant: old machines without a leader admit no founder of a new cluster, and neither does a survivor that was recovered alone:
/// <c>ReadmissionTests</c>.
/// </remarks>
/// <param name="options">Options of the node.</param>
/// <param name="clock">Measures the pauses between rounds.</param>
/// <param name="loggers">Creates the loggers.</param>
/// <param name="onState">Gets a clause that says what the node waits for, at each change.</param>
internal sealed class Readmission(RaftKvOptions options, ClientClock clock, ILoggerFactory loggers, Action<string> onState)
{
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(500), WarningInterval = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan FounderPause = TimeSpan.FromSeconds(5);

    /// <summary>Returns the node's new place; null if no address answers for its cluster. Waits while that cluster cannot admit it yet.</summary>
    /// <param name="self">This node, with its present address.</param>
    /// <param name="provisional">Identity of an earlier start in the data directory; null if there is none.</param>
    /// <param name="lastMembers">Members of the cluster that has removed this node; null if none has.</param>
    /// <param name="security">Proves the membership; null without TLS.</param>
    /// <param name="checkPort">Throws if the node cannot listen. A place in the cluster stays taken if the node cannot start.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    /// <exception cref="RaftKvStartException">The cluster refuses the node for a reason that does not end by itself.</exception>
    public async Task<Admission?> TryJoinAsync(RaftKvMember self, NodeIdentity? provisional, Membership? lastMembers, PeerSecurity? security,
        Action checkPort, CancellationToken cancellationToken)
    {
        if (lastMembers is null && options.Join is not null)
            return null;
        var addresses = options.Members.Where(m => m.Name != self.Name).Select(m => m.Address)
            .Union(lastMembers?.Members.Select(m => m.Address) ?? []).ToList();
        var request = JoinRequest.ForSearch(new(self.Name, self.Address), provisional?.Incarnation ?? 0);
        var (logger, reported, warnedAt) = (NodeLog.Create(loggers), "", clock.GetTimestamp());
        while (true)
        {
            var replies = await Task.WhenAll(addresses.Select(AskAsync)).ConfigureAwait(false);
            var members = ClusterSearch.SelectMembers(replies.Where(r => r.Answer is { Members: not null } answer
                && (lastMembers is null ? HasPlaceFor(self.Name, answer) : answer.Cluster == provisional!.Cluster)));
            // A founder that has missed the end of the founding still has its place.
            if (members.Count == 0 || members.Exists(m => m.Answer!.IsFounder))
                return null;
            if (members.Find(m => m.Answer!.Refusal is not null) is { } refused)
                throw ClusterJoin.Refused(self.Name, refused.Address, refused.Answer!);
            checkPort();
            // A copy of a member's settings would otherwise take its place at that member's next restart.
            if ((await AskAsync(self.Address).ConfigureAwait(false)).Answer is not null)
                throw new RaftKvStartException($"another node runs at {self.Address}, the address of {self.Name}: stop it, or choose another name");
            var state = FindObstacle(members);
            foreach (var member in members.Where(m => state is null && !m.Answer!.HasNoLeader).ToList())
            {
                try
                {
                    return await ClusterJoin.JoinAsync(options, member.Address, self, null, security, loggers, cancellationToken)
                        .ConfigureAwait(false);
                }
                catch (RaftKvStartException e) when (!e.IsFinalRefusal)
                {
                    state ??= e.Message;
                }
            }

            Report(state!);
            await clock.DelayAsync(Pause, cancellationToken).ConfigureAwait(false);
        }

        async Task<SearchReply> AskAsync(string address) => new(address,
            await ClusterJoin.TrySendRequestAsync(address, request, options.ElectionTimeout, security, cancellationToken).ConfigureAwait(false));

        void Report(string state)
        {
            if (state != reported)
            {
                NodeLog.Searching(logger, self.Name, string.Join(',', addresses), state);
                onState(reported = state);
            }

            if (clock.GetElapsedTime(warnedAt) < WarningInterval)
                return;
            warnedAt = clock.GetTimestamp();
            NodeLog.StillSearching(logger, self.Name, string.Join(',', addresses), state);
        }
    }

    /// <summary>Ends a founder whose cluster turns out to exist. Members that have been replaced since the founding never dial it.</summary>
    public async Task WatchFounderAsync(OpenNode node, CancellationToken cancellationToken)
    {
        var self = options.Members.Single(m => m.Name == options.NodeName);
        var request = JoinRequest.ForSearch(new(self.Name, self.Address), node.Own.Current.Incarnation);
        while (IsWaiting())
        {
            await clock.DelayAsync(FounderPause, cancellationToken).ConfigureAwait(false);
            var questions = options.Members.Where(m => m != self && IsWaiting())
                .Select(m => ClusterJoin.TrySendRequestAsync(m.Address, request, options.ElectionTimeout, node.Security, cancellationToken));
            var answers = await Task.WhenAll(questions).ConfigureAwait(false);
            if (IsWaiting() && !answers.Any(a => a is { IsFounder: true })
                && answers.Any(a => a is { HasNoLeader: false } && HasPlaceFor(self.Name, a)))
                node.Runtime.Fail("its cluster exists already, and its next start asks to join it");
        }

        bool IsWaiting() => !node.Own.Current.IsFinal && !node.Runtime.Failure.IsCompleted;
    }

    /// <summary>Returns the reason why no member can be asked for a place now; null if one can.</summary>
    private static string? FindObstacle(List<SearchReply> members) =>
        members.Find(m => m.Answer!.Cluster != members[0].Answer!.Cluster) is { } other
            ? $"{members[0].Address} and {other.Address} belong to different clusters"
            : members.TrueForAll(m => m.Answer!.HasNoLeader)
                ? $"its data directory is empty (check its path and mounts), and it waits until the cluster of {members[0].Address} has a leader; "
                    + "if you are replacing a lost cluster, stop that old member"
                : null;

    /// <summary>
    /// True if a cluster exists and knows all listed names. A former member returns only to a cluster whose leader needs several machines.
    /// Version 0.5 proves by a leader that its cluster exists. An initial restore that the members lack asks for a new cluster.
    /// </summary>
    private bool HasPlaceFor(string name, JoinAnswer answer) => answer is { Members: { } record } && (answer.IsFounded || !answer.HasNoLeader)
        && (options.RestoreFrom is null || answer.HasRestoreFrom)
        && options.Members.All(listed => record.Members.Concat(record.Left).Any(m => m.Name == listed.Name))
        && (record.Find(name) is not null || record.Members.Count >= ReplicaPlacement.SmallestFactor);
}
