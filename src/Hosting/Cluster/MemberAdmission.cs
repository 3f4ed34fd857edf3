using System.Net;
using System.Net.Sockets;
using System.Text.Json;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Transport;
using RaftKv.Engine.Sockets;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Settings;

namespace RaftKv.Hosting.Cluster;

/// <summary>A member's side of <see cref="JoinRequests"/>. Thread-safe.</summary>
/// <remarks>
/// Invariant: a new node replaces a member only if each of its groups has a majority without it: <c>ReplacementTests</c>.
/// Invariant: a node without a master key joins an encrypted cluster only if its operator allows that: <c>PlainNodeTests</c>.
/// </remarks>
internal sealed class MemberAdmission(MemberRecords records, MemberRemoval removal, NodeLink link, RaftKvOptions options)
{
    /// <summary>The empty nodes that wait for the places of members.</summary>
    public Applicants Applicants { get; } = new(link);

    /// <summary>Null if the node checks no tokens.</summary>
    public TokenRemovals? TokenRemovals { get; set; }

    private OpenNode Node => link.Node;

    /// <summary>Answers a node that joins or searches its cluster, or a member that asks for the current members.</summary>
    /// <param name="request">A <see cref="JoinRequest"/>.</param>
    /// <param name="names">Names that the node can have; null for any name.</param>
    /// <param name="cancellationToken">Cancels the answer.</param>
    public async Task<byte[]> AnswerAsync(ReadOnlyMemory<byte> request, IReadOnlyList<string>? names, CancellationToken cancellationToken)
    {
        bool IsAllowed(string name) => names is null || names.Contains(name, StringComparer.OrdinalIgnoreCase);

        try
        {
            var ask = JsonSerializer.Deserialize(request.Span, ClusterMessages.Default.JoinRequest) ?? throw new JsonException();
            var identity = Node.Own.Current;
            if (ask.Candidate is { } candidate)
                return ClusterMessages.Serialize(AnswerSearch(identity, candidate, ask.Incarnation));
            if (ask.Claims is not null)
            {
                if (IsAllowed(ask.Name))
                    LoneFounderKeeper.OnClaim(Node, ask);
                return [];
            }

            if (ask.MemberOf != 0)
                return ClusterMessages.Serialize(await AnswerMemberAsync(ask, IsAllowed(ask.Name), cancellationToken).ConfigureAwait(false));
            Check(ask, identity);
            if (!IsAllowed(ask.Name))
                throw new MembershipException($"the certificate of the node does not have its name, {ask.Name}, as a DNS name");
            if (Node.Runtime.Versions.RefusalOf($"node {ask.Name}", new PeerVersion(ask.Level, ask.Program ?? "")) is { } tooOld)
                throw new MembershipException(tooOld);
            await CheckAddressAsync(ask, cancellationToken).ConfigureAwait(false);
            var majorities = new Majorities(Node.Runtime, options);
            var record = await records.ChangeAsync((now, map) => AddMemberAsync(now, map, ask, majorities, cancellationToken), cancellationToken)
                .ConfigureAwait(false);
            // The node connects only after this answer, so the planner never gives it a replica without knowing its zone.
            if (ask.Zone is { } zone && Node.Runtime.FeatureLevel >= ZoneLayout.Level)
                await records.SetZoneAsync(record.Find(ask.Name)!.Number, zone, cancellationToken).ConfigureAwait(false);
            return ClusterMessages.Serialize(Describe(record));
        }
        catch (Exception e) when (e is RaftKvException or JsonException)
        {
            return ClusterMessages.Serialize(new JoinAnswer(e is JsonException ? "the request cannot be read" : e.Message.TrimEnd('.'))
            {
                IsFinal = e is MembershipException or JsonException,
            });
        }
    }

    /// <summary>
    /// Dials a disconnected member at the address that it has named itself, unless the options give one. This needs no leader, so members find
    /// each other after all addresses have changed.
    /// </summary>
    public void LearnAddress(Member member)
    {
        if (Node.Runtime.Members.Find(member.Number) is { } known && known.Name == member.Name && known.Address != member.Address
            && !Node.Runtime.IsConnected(member.Number) && !options.Members.Any(m => m.Name == member.Name)
            && HostPort.TryParse(member.Address, AddressUse.Advertise, out _, out _))
            Node.Runtime.SetAddress(member);
    }

    private async Task<JoinAnswer> AnswerMemberAsync(JoinRequest ask, bool ownsName, CancellationToken cancellationToken)
    {
        var (runtime, identity) = (Node.Runtime, Node.Own.Current);
        if (ask.MemberOf != identity.Cluster)
            throw new MembershipException("it belongs to another cluster");
        if (ask.Remembered?.Matches(Node) == false)
            throw new MembershipException("it is not the member that is known by its number");
        if (ask.Skip is { } skip)
            return new JoinAnswer(RefusesSkip: !SkipCheck.IsAllowedBy(runtime, skip));
        if (ask.RemovedTokens is { } name && TokenRemovals is { } removals)
            return new JoinAnswer(ConfirmedBy: await removals.ConfirmAsync(name, cancellationToken).ConfigureAwait(false) ? identity.Number : 0);
        if (ask.IsStopping && Node.DescribeWork() is var work)
            return new JoinAnswer(IsFinishingJobs: work == InstanceWork.Finishing, Work: work);
        if (ask.Removes == identity.Number)
            return new JoinAnswer(DrainMs: removal.OnAnnounced());
        var record = await records.ReadLocalAsync(cancellationToken).ConfigureAwait(false) ?? MembersRecord.Of(runtime.Members);
        // The member can be unreachable because its address is wrong.
        if (ownsName && HostPort.TryParse(ask.Address, AddressUse.Advertise, out _, out _))
        {
            LearnAddress(new Member(ask.Number, ask.Name, ask.Address));
            if (runtime.Meta.IsLeaderReachable && record.Find(ask.Name) is { } listed && listed.Number == ask.Number && listed.Address != ask.Address)
                record = await records.SetAddressAsync(ask.Number, ask.Address, cancellationToken).ConfigureAwait(false);
        }

        return Describe(record) with { Sender = runtime.Members.Find(identity.Number), Remembered = PeerMemory.Of(ask.Number, Node) };
    }

    private JoinAnswer Describe(MembersRecord members)
    {
        var identity = Node.Own.Current;
        return new(null, identity.Cluster, identity.ClusterName, identity.Founders, identity.Groups, members, Node.Runtime.Versions.ClusterLevel);
    }

    private bool IsEncrypted(MemberRecord member) =>
        (member.Number == Node.Own.Current.Number ? options.Encryption : Node.Runtime.Versions.VersionOf(member.Number)?.Encryption)
        == DataEncryption.Encrypted;

    /// <summary>Describes the cluster without a request to its leader: the candidate may be a founder that the cluster needs for one.</summary>
    private JoinAnswer AnswerSearch(NodeIdentity identity, Candidate candidate, ulong incarnation)
    {
        var (runtime, members) = (Node.Runtime, Node.Runtime.Members);
        var member = members.Find(candidate.Name);
        var isFounder = incarnation != 0
            && member is not null
            && member.Number <= (ulong)identity.FounderCount
            && Node.Peers?.IncarnationOf(member.Number) == incarnation;
        // Every member checks this, because the one that is asked to admit the node may just have lost its connection.
        var isNameTaken = member is not null && !isFounder && !runtime.Failure.IsCompleted
            && runtime.IsConnected(member.Number) && !IsSameAddress(member.Address, candidate.Address);
        return Describe(MembersRecord.Of(members)) with
        {
            Refusal = isNameTaken ? NameTaken(candidate.Name) : null,
            IsFinal = isNameTaken,
            IsFounder = isFounder,
            IsFounded = identity.IsFinal,
            HasRestoreFrom = options.RestoreFrom is not null,
            HasNoVote = member is not null && HasNoVote(member.Number),
            WaitedSeconds = member is not null && !isFounder && identity.IsFinal ? Applicants.OnRound(member, candidate.Address) : 0,
            HasNoLeader = !runtime.Meta.IsLeaderReachable || runtime.Failure.IsCompleted,
        };
    }

    /// <summary>False also while this node does not know the voters of the meta group.</summary>
    private bool HasNoVote(ulong member) => Node.Runtime.Meta.Configuration is { Voters.Count: > 0 } meta && !Majorities.Votes(member, meta)
        && !Node.Runtime.Groups.Groups.Any(group => group.IsOn(member));

    private static string NameTaken(string name) => $"the cluster has a running node {name}: choose another name";

    private static bool IsSameAddress(string one, string other) =>
        HostPort.TryParse(one, AddressUse.Advertise, out var first, out _)
        && HostPort.TryParse(other, AddressUse.Advertise, out var second, out _)
        && first.IsSame(second);

    /// <summary>Creates the refusal of a node that joins. A node that searches its cluster asks again after a temporary one.</summary>
    private static RaftKvException JoinRefusal(string reason, bool isTemporary) =>
        isTemporary ? new UnavailableException(UnavailableCause.Maintenance, reason) : new MembershipException(reason);

    private static void Check(JoinRequest ask, NodeIdentity cluster)
    {
        if (!RaftKvOptions.IsName(ask.Name))
            throw new MembershipException($"a node's name has {RaftKvOptions.NameRule}");
        if (ask.Zone is not null && !RaftKvOptions.IsName(ask.Zone))
            throw new MembershipException($"a zone's name has {RaftKvOptions.NameRule}");
        if (!HostPort.TryParse(ask.Address, AddressUse.Advertise, out _, out var problem))
            throw new MembershipException(problem);
        if (ask.ClusterName is { } name && name != cluster.ClusterName)
            throw new MembershipException(
                $"this cluster {(cluster.ClusterName.Length == 0 ? "has no name" : $"is named '{cluster.ClusterName}'")}, not '{name}' as expected");
        if (ask.Groups is { } groups && groups != cluster.Groups)
            throw new MembershipException($"this cluster has {cluster.Groups} groups, not {groups} as expected");
    }

    /// <summary>
    /// Checks that no member already answers at the new node's address. Two different host names can stand for one
    /// address. DNS can lack the name of a new pod, or still have the address that a member had before.
    /// </summary>
    private async Task CheckAddressAsync(JoinRequest ask, CancellationToken cancellationToken)
    {
        if (await ResolveAsync(ask.Address, cancellationToken).ConfigureAwait(false) is not { } place)
            throw JoinRefusal($"the address {ask.Address} cannot be resolved here", isTemporary: true);
        foreach (var member in Node.Runtime.Members.Members.Where(m => m.Name != ask.Name))
        {
            if (place.Equals(await ResolveAsync(member.Address, cancellationToken).ConfigureAwait(false)))
                throw JoinRefusal($"{ask.Address} is the address of node {member.Name}", isTemporary: !IsSameAddress(member.Address, ask.Address));
        }
    }

    private static async Task<IPEndPoint?> ResolveAsync(string address, CancellationToken cancellationToken)
    {
        try
        {
            if (!HostPort.TryParse(address, AddressUse.Advertise, out var place, out _))
                return null;
            var addresses = await HostResolver.Shared.ResolveAsync(place.Host, cancellationToken).ConfigureAwait(false);
            // A new pod can get the last address of a member whose name is gone.
            return HostResolver.Shared.HasFailed(place.Host) ? null : new IPEndPoint(addresses[0], place.Port);
        }
        catch (SocketException)
        {
            return null;
        }
    }

    /// <summary>
    /// Returns the members with a new one. A node that joins with the name of an unreachable member replaces it: this is
    /// how a node returns that has lost its disk.
    /// </summary>
    private async Task<MembersRecord> AddMemberAsync(
        MembersRecord record, GroupMap map, JoinRequest ask, Majorities majorities, CancellationToken cancellationToken)
    {
        if (ask.Encryption == DataEncryption.Plain && record.Members.FirstOrDefault(IsEncrypted) is { } encrypted)
            throw new MembershipException(PeerVersions.MissingKey(ask.Name, encrypted.Name));
        var before = record.Find(ask.Name);
        // At the same address, the connection is one to the node's previous process, and will end.
        if (before is not null && Node.Runtime.IsConnected(before.Number))
            throw JoinRefusal(NameTaken(ask.Name), isTemporary: IsSameAddress(before.Address, ask.Address));
        var others = record.Members.Where(m => m != before).ToList();
        if (others.Find(m => IsSameAddress(m.Address, ask.Address)) is { } neighbour)
            throw new MembershipException($"{ask.Address} is the address of node {neighbour.Name}");
        if (others.Count >= MemberDirectory.MaxMembers)
            throw new MembershipException($"the cluster has {others.Count} members, and no more than {MemberDirectory.MaxMembers} are allowed");
        var number = record.ToMembership().HighestNumber + 1;
        if (number > NodeIdentity.MaxNumber)
            throw new MembershipException($"all {NodeIdentity.MaxNumber} node numbers have been used");
        if (before is not null
            && await majorities.FindDependentAsync(before.Number, map, record.ToMembership(), cancellationToken).ConfigureAwait(false)
                is [_, ..] dependent)
            throw JoinRefusal($"an empty node cannot replace {ask.Name}, because {Majorities.Explain(dependent, Node.Runtime)}", isTemporary: true);
        return record with
        {
            Members = [.. others, new MemberRecord(number, ask.Name, ask.Address, CommandsHash: ask.CommandsHash)],
            Left = before is null ? record.Left : [.. record.Left, before],
        };
    }
}
