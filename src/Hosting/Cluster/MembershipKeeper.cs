using System.Runtime.CompilerServices;
using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Transport.Introductions;
using RaftKv.Engine;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Settings;

namespace RaftKv.Hosting.Cluster;

/// <summary>Updates this node when the members in the catalogue change.</summary>
internal sealed class MembershipKeeper(MemberDirectory directory, OpenNode node, RaftKvOptions options, ILogger logger) : IKeeper
{
    /// <summary>Nanoseconds without a leader of the meta group after which the node asks other nodes for the current members.</summary>
    private const long LostAfter = 3_000_000_000;

    /// <summary>Maximum time for which a start waits for silent members.</summary>
    private static readonly TimeSpan MaxStartDelay = TimeSpan.FromSeconds(3);

    private readonly NodeRuntime _runtime = node.Runtime;
    private readonly ulong _self = node.Directory.Identity.Number;

    /// <summary>Members whose addresses come from the options of this start.</summary>
    private readonly List<Member> _configuredMembers = [.. node.Runtime.Members.Members.Where(m => options.Members.Any(o => o.Name == m.Name))];
    private volatile IReadOnlySet<ulong>? _drained;
    private volatile Member? _absentFounder;
    private long _askAt = node.Runtime.Now + LostAfter;
    private volatile bool _hasSeenLeader;
    private volatile bool _awaitsStop;

    /// <summary>Numbers of the members that should hold no replica; null until the members were read. Thread-safe.</summary>
    public IReadOnlySet<ulong>? Drained => _drained;

    /// <summary>The only founder, if the cluster has removed it for its absence and has no node of its name; otherwise null. Thread-safe.</summary>
    public Member? AbsentFounder => _absentFounder;

    /// <inheritdoc cref="NodeLifecycle.AwaitsStop"/>
    public bool AwaitsStop => _awaitsStop;

    /// <summary>True if this process has been part of a cluster with a leader. Thread-safe.</summary>
    public bool HasServed() => _hasSeenLeader || _runtime.Meta.Leader != 0;

    /// <summary>
    /// Stops a starting node whose data directory records its removal. If a minority of the members can serve a group, the node also asks the
    /// other members. Call it before the node accepts requests.
    /// </summary>
    public async Task LeaveIfRemovedAsync()
    {
        if (DirectoryMark.Removed.IsSet(node.Directory))
            _runtime.Shutdown.Leave(Advice.Rejoin);
        else if (node.CanAskAddresses && !node.Directory.IsNew && _runtime.Groups.Groups.Any(CanMinorityServe))
            // After a timeout or an error the node starts, and asks again while the meta group has no leader.
            await AskForRemovalAsync().ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await _runtime.DisconnectIfRemovedAsync().ConfigureAwait(false);
    }

    public bool IsDue(KeeperRound round)
    {
        _hasSeenLeader = HasServed();
        // A learner never campaigns, so it keeps a leader that has removed it.
        if (_runtime.Meta.IsLeaderReachable)
            _askAt = round.Now + LostAfter;
        return round.HasCatalogueChanged || ShouldAsk(round);
    }

    public async Task ReconcileAsync(KeeperRound round, CancellationToken cancellationToken)
    {
        if (ShouldAsk(round))
            await RequestMembersAsync(cancellationToken).ConfigureAwait(false);
        if (!round.HasCatalogueChanged)
            return;
        var record = await directory.Records.ReadLocalAsync(cancellationToken).ConfigureAwait(false);
        await ApplyMembersAsync(record).ConfigureAwait(false);
        _drained = record?.Members.Where(m => m.Drains).Select(m => m.Number).ToHashSet() ?? new HashSet<ulong>();
        var namesakes = record?.Members.Concat(record.Left).Where(m => m.Name == node.Own.Current.Founders);
        _absentFounder = namesakes?.MaxBy(m => m.Number) is { WasAbsent: true } absent ? absent.ToMember() : null;
        // Nodes that find each other have no list of addresses, so the catalogue must have the present ones.
        if (options.SearchesCluster && _runtime.Meta.IsLeaderReachable && _runtime.Members.Find(_self) is { } self
            && record?.Version == _runtime.Members.Version && record.Members.Any(m => m.Number == _self && m.Address != self.Address))
            await directory.Records.SetAddressAsync(_self, self.Address, cancellationToken).ConfigureAwait(false);
    }

    private bool CanMinorityServe(DataGroup group) =>
        new[] { group.Replicas.Count, group.Former.Count }.Any(voters => voters > 0 && (voters / 2) + 1 < _runtime.Members.Majority);

    /// <summary>Asks all known addresses at once, and leaves if a member reports the removal of this node.</summary>
    private async Task AskForRemovalAsync()
    {
        using var limit = new TimeLimit(MaxStartDelay);
        var (identity, token) = (node.Directory.Identity, limit.Token);
        var request = new JoinRequest(identity.Name, "", MemberOf: identity.Cluster, Number: _self);
        List<Task> questions = [];
        MembersRecord? removal = null;
        await AskAllAsync().ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await Task.WhenAll(questions).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (removal is not null)
            Leave(removal);

        async Task AskAllAsync()
        {
            await foreach (var address in ListAddressesAsync(token).ConfigureAwait(false))
                questions.Add(AskAsync(address));
        }

        async Task AskAsync(string address)
        {
            var answer = await JoinRequests.TrySendAsync(address, request, options.ElectionTimeout, node.Security, token).ConfigureAwait(false);
            // Only a removal needs the proof that the two nodes know each other.
            if (IsRemovedBy(answer?.Members) && await AskMemberAsync(address, request, token).ConfigureAwait(false) is { } proven
                && IsRemovedBy(proven.Members))
            {
                removal = proven.Members;
                await limit.CancelAsync().ConfigureAwait(false);
            }
        }
    }

    private bool IsRemovedBy(MembersRecord? record) => record?.Version > _runtime.Members.Version && !record.Members.Any(m => m.Number == _self);

    private bool ShouldAsk(KeeperRound round) => node.CanAskAddresses && !_runtime.Failure.IsCompleted && round.Now >= _askAt;

    /// <summary>
    /// Asks known addresses for the current members. While this node was down, all members that it knows can have left or
    /// moved, or it can have been removed. Then no connection succeeds.
    /// </summary>
    private async Task RequestMembersAsync(CancellationToken cancellationToken)
    {
        try
        {
            var (identity, self) = (node.Directory.Identity, _runtime.Members.Find(_self)!);
            var request = new JoinRequest(self.Name, self.Address, MemberOf: identity.Cluster, Number: _self);
            await foreach (var address in ListAddressesAsync(cancellationToken).ConfigureAwait(false))
            {
                var answer = await AskMemberAsync(address, request, cancellationToken).ConfigureAwait(false);
                var isNewer = answer?.Members?.Version > _runtime.Members.Version;
                await ApplyMembersAsync(answer?.Members).ConfigureAwait(false);
                await _runtime.DisconnectIfRemovedAsync().ConfigureAwait(false);
                if (answer?.Sender is { } sender && !_runtime.Failure.IsCompleted)
                    directory.Admission.LearnAddress(sender);
                if (isNewer)
                    return;
            }
        }
        finally
        {
            _askAt = _runtime.Now + LostAfter;
        }
    }

    /// <summary>Returns the addresses of the other members, and only then waits for DNS to name further ones.</summary>
    private async IAsyncEnumerable<string> ListAddressesAsync([EnumeratorCancellation] CancellationToken cancellationToken)
    {
        var known = _runtime.Members.Members.Where(m => m.Number != _self).Select(m => m.Address).Distinct().ToList();
        foreach (var address in known)
            yield return address;
        if (options.Join is not { } join)
            yield break;
        foreach (var address in (await JoinAddresses.Parse(join).ResolveAsync(cancellationToken).ConfigureAwait(false)).Except(known))
            yield return address;
    }

    /// <summary>
    /// Sends this node's address and returns the answer, if each of the two nodes is the member that the other one knows. Copies of a directory
    /// have the same ids, and so has a cluster that was created again.
    /// </summary>
    private async Task<JoinAnswer?> AskMemberAsync(string address, JoinRequest request, CancellationToken cancellationToken)
    {
        if (await SendAsync(request with { Address = "" }).ConfigureAwait(false) is not { Refusal: null } first)
            return null;
        // Earlier versions remember nothing.
        if (first is not { Sender: { } sender, Remembered: { } remembered })
            return await SendAsync(request).ConfigureAwait(false);
        if (remembered.Matches(node))
            return await SendAsync(request with { Remembered = PeerMemory.Of(sender.Number, node) }).ConfigureAwait(false);
        // No member dials this address, so no handshake may ever stop the copy.
        if (remembered.IsLaterThan(node) && sender.Number != _self && !node.Starts.TryOutlive(sender.Number, remembered.Start))
            _runtime.Fail($"node {sender.Name} remembers a start of this node that is not in its data directory: "
                + HandshakeRules.ExplainOlderCopy(sender.Name));
        return null;

        Task<JoinAnswer?> SendAsync(JoinRequest ask) =>
            JoinRequests.TrySendAsync(address, ask, options.ElectionTimeout, node.Security, cancellationToken);
    }

    private async Task ApplyMembersAsync(MembersRecord? record)
    {
        if (record is null || record.Version <= _runtime.Members.Version)
            return;
        if (IsRemovedBy(record))
        {
            Leave(record);
            return;
        }

        // An address in the options of this start overrides the catalogue: a proxy, or another network.
        var members = record.ToMembership();
        await _runtime.SetMembersAsync(
            new Membership(
                members.Version, members.Members.Select(m =>
                    _configuredMembers.Find(t => t.Number == m.Number) ?? m), members.FormerMembers)).ConfigureAwait(false);
        NodeLog.MembersChanged(logger, string.Join(", ", record.Members.Select(m => m.Name)));
    }

    /// <summary>
    /// Stops the node, which is no longer a member. A node that searches its cluster, or was removed for its absence, gives up its directory if
    /// the record names it as emptied, so that its next start joins again. Any other directory stays, because it can hold the last copy of a group.
    /// </summary>
    private void Leave(MembersRecord record)
    {
        if (_runtime.Failure.IsCompleted)
            return;
        var emptied = record.Left.FirstOrDefault(m => m.Number == _self && m.EmptiedIncarnation == node.Own.Current.Incarnation);
        if (emptied is null || !(options.SearchesCluster || emptied.WasAbsent))
        {
            try
            {
                // Written first, because the process can exit as soon as the node has failed.
                DirectoryMark.Removed.Set(node.Directory);
            }
            finally
            {
                _runtime.Shutdown.Leave(Advice.Rejoin);
            }

            return;
        }

        node.Directory.Retire(NodeStarter.RandomNumber(), record.ToMembership());
        _awaitsStop = _hasSeenLeader && !emptied.WasAbsent;
        _runtime.Shutdown.Leave($"{(_awaitsStop ? "it waits to be stopped, and " : "")}its next start joins as a new member");
    }
}
