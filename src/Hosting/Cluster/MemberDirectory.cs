using System.Net;
using System.Net.Sockets;
using System.Text.Json;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Placement;
using RaftKv.Consensus.Raft;
using RaftKv.Consensus.Transport;
using RaftKv.Engine.State;
using RaftKv.Hosting.Audit;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Settings;

namespace RaftKv.Hosting.Cluster;

/// <summary>
/// Lists, drains and removes the members of the cluster. Works on any node. Thread-safe. A node joins with
/// <see cref="RaftKvOptions.Join"/>.
/// </summary>
/// <remarks>
/// The cluster assigns groups to its members in the background.
/// <para>Each method can throw an <see cref="UnavailableException"/> if the meta group has no leader in time, and an
/// <see cref="OutcomeUnknownException"/> if it does not answer. Repeated calls are safe.</para>
/// </remarks>
public sealed class MemberDirectory
{
    /// <summary>Maximum number of members.</summary>
    public const int MaxMembers = 31;

    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(100);

    /// <summary>Nanoseconds by which this node's replica of the meta group can be behind its leader and still counts as current.</summary>
    private const long MaxLag = 100_000_000;

    /// <summary>Maximum number of former members in the record, which keeps it short.</summary>
    private const int MaxLeft = 100;

    private readonly NodeLink _link;
    private readonly TimeSpan _timeout;
    private readonly AuditTrail _audit;
    private readonly Tenant _catalogue;

    internal MemberDirectory(IOperationExecutor executor, NodeLink link, TimeSpan timeout, AuditTrail audit) =>
        (_link, _timeout, _audit, _catalogue) = (
            link, timeout, audit, new Tenant(executor, new FixedRoute(PartitionRoute.Catalogue), CommandLimits.Default, timeout));

    /// <summary>Raises the feature level of the cluster.</summary>
    internal ClusterUpgrade Upgrade => field ??= new ClusterUpgrade(this, _catalogue, _link);

    private OpenNode Node => _link.Node;

    /// <summary>Lists the members in the order of their numbers.</summary>
    public async Task<IReadOnlyList<MemberDescription>> ListAsync(CancellationToken cancellationToken = default)
    {
        var (record, _) = await ReadAsync(new ReadOptions(), cancellationToken).ConfigureAwait(false);
        var runtime = Node.Runtime;
        return [.. record.Members.Select(Describe)];

        MemberDescription Describe(MemberRecord m)
        {
            var leads = runtime.Views.Count(v => v.Leader == m.Number);
            return new(m.Name, m.Address, runtime.IsConnected(m.Number), m.Drains, VotesOf(m.Number), leads)
            {
                Version = runtime.ProgramOf(m.Number),
            };
        }
    }

    /// <summary>Moves a member's votes to other nodes, or lets it vote again. The member serves its clients during that time.</summary>
    /// <param name="name">Name of the member.</param>
    /// <param name="drain">False to let the member vote again.</param>
    /// <param name="cancellationToken">Ends the wait. The change can still be made.</param>
    /// <exception cref="UnknownMemberException">The member does not exist.</exception>
    /// <exception cref="MembershipException">Too few other members could vote.</exception>
    public Task DrainAsync(string name, bool drain = true, CancellationToken cancellationToken = default) =>
        AuditTrail.RecordAsync(_audit, drain ? "drainNode" : "undrainNode", name, () => DrainUnrecordedAsync(name, drain, cancellationToken));

    private Task<MembersRecord> DrainUnrecordedAsync(string name, bool drain, CancellationToken cancellationToken) => ChangeAsync(
        record =>
        {
            var member = record.Find(name) ?? throw new UnknownMemberException(name);
            if (member.Drains == drain)
                return record;
            // A member that does not answer could not catch up, and the move would never end.
            var left = record.Members.Count(m => m != member && !m.Drains && Node.Runtime.IsConnected(m.Number));
            if (drain
                && RefusalOf(
                    name, left, Node.Runtime.Groups.Groups.Max(g => g.Replicas.Count), Node.Runtime.Meta.Configuration.Voters.Count) is { } refusal)
                throw new MembershipException(refusal);
            return record with { Members = [.. record.Members.Select(m => m == member ? m with { Drains = drain } : m)] };
        },
        cancellationToken);

    /// <summary>
    /// Raises the cluster to the highest feature level that the programs of all members know. Returns when all members
    /// have recorded it.
    /// </summary>
    /// <remarks>
    /// After that, earlier programs can neither join the cluster nor open its data directories. The call is needed only
    /// with <see cref="RaftKvOptions.ManualUpgrade"/>. It changes nothing if the cluster has the level already.
    /// </remarks>
    /// <param name="cancellationToken">Ends the wait. The level can still be raised.</param>
    /// <returns>Feature level of the cluster.</returns>
    /// <exception cref="MembershipException">A member cannot be reached, or runs an earlier program. The message names it.</exception>
    public Task<int> UpgradeAsync(CancellationToken cancellationToken = default) =>
        AuditTrail.RecordAsync(_audit, "upgradeCluster", "", () => UpgradeUnrecordedAsync(cancellationToken));

    private async Task<int> UpgradeUnrecordedAsync(CancellationToken cancellationToken)
    {
        await Upgrade.BeginAsync(cancellationToken).ConfigureAwait(false);
        return await Upgrade.AwaitAsync(cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Removes a member, which can be dead. The member is drained first. Its number is not reused, its name can be.</summary>
    /// <param name="name">Name of the member.</param>
    /// <param name="cancellationToken">Ends the wait. The member stays in the cluster and keeps draining.</param>
    /// <exception cref="UnknownMemberException">The member does not exist.</exception>
    /// <exception cref="MembershipException">Too few other members could vote.</exception>
    public Task RemoveAsync(string name, CancellationToken cancellationToken = default) =>
        AuditTrail.RecordAsync(_audit, "removeNode", name, () => RemoveUnrecordedAsync(name, cancellationToken));

    private async Task RemoveUnrecordedAsync(string name, CancellationToken cancellationToken)
    {
        await DrainAsync(name, cancellationToken: cancellationToken).ConfigureAwait(false);
        var (record, _) = await ReadAsync(new ReadOptions(), cancellationToken).ConfigureAwait(false);
        var number = record.Find(name)?.Number ?? throw new UnknownMemberException(name);
        while (!await HoldsNothingAsync(number, cancellationToken).ConfigureAwait(false))
            await Task.Delay(PollInterval, cancellationToken).ConfigureAwait(false);
        // 0 if this node has never met the member, which then keeps its data.
        var emptied = number == Node.Own.Current.Number ? Node.Own.Current.Incarnation : Node.Peers?.IncarnationOf(number) ?? 0;
        await ChangeAsync(
            now => now.Members.FirstOrDefault(m => m.Number == number) switch
            {
                null => now,
                { Drains: false } => throw new MembershipException($"Node {name} was not removed: another request lets it vote again."),
                var member => now with
                {
                    Members = [.. now.Members.Where(m => m != member)],
                    Left = [.. now.Left, member with { EmptiedIncarnation = emptied }],
                },
            },
            cancellationToken).ConfigureAwait(false);
    }

    /// <summary>
    /// Returns the reason why a member cannot be drained; null if it can. The meta group keeps three voters if it has
    /// them, also with fewer replicas of the data groups: it would wait for another node without end.
    /// </summary>
    /// <param name="name">Name of the member.</param>
    /// <param name="left">Number of other members that answer and can vote.</param>
    /// <param name="inEach">Number of voters in each data group.</param>
    /// <param name="inMeta">Number of voters in the meta group.</param>
    internal static string? RefusalOf(string name, int left, int inEach, int inMeta)
    {
        inMeta = Math.Min(inMeta, ReplicaPlacement.SmallestFactor);
        var voters = Math.Max(inEach, inMeta);
        if (left >= voters)
            return null;
        var where = inEach >= inMeta ? "Each group" : "The meta group";
        var others = left switch { 0 => "no other node", 1 => "only 1 other node", _ => $"only {left} other nodes" };
        return $"{where} needs {voters} {(voters == 1 ? "voter" : "voters")}, and without {name} {others} can vote: "
            + "let another node join first. Nothing was changed.";
    }

    internal async Task<IReadOnlyList<Member>> ListNumbersAsync(CancellationToken cancellationToken)
    {
        var (record, _) = await ReadAsync(new ReadOptions(), cancellationToken).ConfigureAwait(false);
        return [.. record.Members.Select(m => m.ToMember())];
    }

    /// <summary>Returns the members as the planner of replicas needs them.</summary>
    internal async Task<IReadOnlyList<PlacementNode>> PlacementAsync(CancellationToken cancellationToken)
    {
        var (record, _) = await ReadAsync(new ReadOptions(), cancellationToken).ConfigureAwait(false);
        return [.. record.Members.Select(m => new PlacementNode(m.Number, m.Drains, Node.Runtime.IsConnected(m.Number)))];
    }

    /// <summary>
    /// Returns the members from this node's replica of the catalogue, which can be slightly behind. Null while they are
    /// the founders.
    /// </summary>
    internal async Task<MembersRecord?> ReadLocalAsync(CancellationToken cancellationToken) =>
        await _catalogue.GetAsync(
            CatalogueKeys.Members, new ReadOptions { Consistency = ReadConsistency.Stale }, cancellationToken).ConfigureAwait(false) is { } entry
            ? entry.Read(MembersRecord.Read)
            : null;

    /// <summary>Answers a node that joins or searches its cluster, or a member that asks for the current members.</summary>
    /// <param name="request">A <see cref="JoinRequest"/>.</param>
    /// <param name="names">Names that the node can have; null for any name.</param>
    /// <param name="cancellationToken">Cancels the answer.</param>
    internal async Task<byte[]> AnswerJoinRequestAsync(
        ReadOnlyMemory<byte> request, IReadOnlyList<string>? names, CancellationToken cancellationToken)
    {
        bool IsAllowed(string name) => names is null || names.Contains(name, StringComparer.OrdinalIgnoreCase);

        try
        {
            var ask = JsonSerializer.Deserialize(request.Span, ClusterMessages.Default.JoinRequest) ?? throw new JsonException();
            var identity = Node.Own.Current;
            if (ask.Candidate is { } candidate)
                return ClusterMessages.Serialize(AnswerSearch(identity, candidate, ask.Incarnation));
            MembersRecord record;
            if (ask.MemberOf != 0)
            {
                if (ask.MemberOf != identity.Cluster)
                    throw new MembershipException("it belongs to another cluster");
                record = await ReadLocalAsync(cancellationToken).ConfigureAwait(false) ?? MembersRecord.Of(Node.Runtime.Members);
                // The member can be unreachable because its address is wrong.
                if (record.Members.Any(m => m.Number == ask.Number && m.Address != ask.Address && IsAllowed(m.Name))
                    && HostPort.TryParse(ask.Address, AddressUse.Advertise, out _, out _))
                    record = await ChangeAsync(
                        now => now with { Members = [.. now.Members.Select(m => m.Number == ask.Number ? m with { Address = ask.Address } : m)] },
                        cancellationToken).ConfigureAwait(false);
            }
            else
            {
                Check(ask, identity);
                if (!IsAllowed(ask.Name))
                    throw new MembershipException($"the certificate of the node does not have its name, {ask.Name}, as a DNS name");
                if (Node.Runtime.Versions.RefusalOf($"node {ask.Name}", new PeerVersion(ask.Level, ask.Program ?? "")) is { } tooOld)
                    throw new MembershipException(tooOld);
                await CheckAddressAsync(ask, cancellationToken).ConfigureAwait(false);
                record = await ChangeAsync(before => AddMember(before, ask), cancellationToken).ConfigureAwait(false);
            }

            return ClusterMessages.Serialize(
                new JoinAnswer(
                    null, identity.Cluster, identity.ClusterName, identity.Founders, identity.Groups, record, Node.Runtime.Versions.ClusterLevel));
        }
        catch (Exception e) when (e is RaftKvException or JsonException)
        {
            return ClusterMessages.Serialize(new JoinAnswer(e is JsonException ? "the request cannot be read" : e.Message.TrimEnd('.'))
            {
                IsFinal = e is MembershipException or JsonException,
            });
        }
    }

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
        return new(null, identity.Cluster, identity.ClusterName, identity.Founders, identity.Groups, MembersRecord.Of(members))
        {
            Refusal = isNameTaken ? NameTaken(candidate.Name) : null,
            IsFinal = isNameTaken,
            Level = runtime.Versions.ClusterLevel,
            IsFounder = isFounder,
            HasNoLeader = !runtime.Meta.IsLeaderReachable || runtime.Failure.IsCompleted,
        };
    }

    private static string NameTaken(string name) => $"the cluster has a running node {name}: choose another name";

    private static bool IsSameAddress(string one, string other) =>
        HostPort.TryParse(one, AddressUse.Advertise, out var first, out _)
        && HostPort.TryParse(other, AddressUse.Advertise, out var second, out _)
        && first.IsSame(second);

    /// <summary>Creates the refusal of a node that joins. A node that searches its cluster asks again after a temporary one.</summary>
    private static RaftKvException JoinRefusal(string reason, bool isTemporary) =>
        isTemporary ? new UnavailableException(reason) : new MembershipException(reason);

    private static void Check(JoinRequest ask, NodeIdentity cluster)
    {
        if (!RaftKvOptions.IsName(ask.Name))
            throw new MembershipException($"a node's name has {RaftKvOptions.NameRule}");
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
            return HostPort.TryParse(address, AddressUse.Advertise, out var place, out _)
                ? await place.ResolveAsync(cancellationToken).ConfigureAwait(false)
                : null;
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
    private MembersRecord AddMember(MembersRecord record, JoinRequest ask)
    {
        var before = record.Find(ask.Name);
        // At the same address, the connection is one to the node's previous process, and will end.
        if (before is not null && Node.Runtime.IsConnected(before.Number))
            throw JoinRefusal(NameTaken(ask.Name), isTemporary: IsSameAddress(before.Address, ask.Address));
        var others = record.Members.Where(m => m != before).ToList();
        if (others.Find(m => IsSameAddress(m.Address, ask.Address)) is { } neighbour)
            throw new MembershipException($"{ask.Address} is the address of node {neighbour.Name}");
        if (others.Count >= MaxMembers)
            throw new MembershipException($"the cluster has {others.Count} members, and no more than {MaxMembers} are allowed");
        var number = record.ToMembership().HighestNumber + 1;
        if (number > NodeIdentity.MaxNumber)
            throw new MembershipException($"all {NodeIdentity.MaxNumber} node numbers have been used");
        return record with
        {
            Members = [.. others, new MemberRecord(number, ask.Name, ask.Address, CommandsHash: ask.CommandsHash)],
            Left = before is null ? record.Left : [.. record.Left, before],
        };
    }

    /// <summary>
    /// True if a member holds no data group and does not vote in the meta group. The catalogue names the holders of a
    /// group until they have dropped it. This node's replica of the meta group is current, because its leader has just
    /// confirmed a read.
    /// </summary>
    private async Task<bool> HoldsNothingAsync(ulong number, CancellationToken cancellationToken)
    {
        var entry = await _catalogue.GetAsync(CatalogueKeys.Groups, cancellationToken: cancellationToken).ConfigureAwait(false);
        var (runtime, self) = (Node.Runtime, Node.Directory.Identity.Number);
        var groups = entry is { } found ? found.Read(GroupMap.Read) : runtime.Groups;
        return !groups.Groups.Any(g => g.IsOn(number))
            && !VotesInMeta(number)
            && runtime.Meta.Configuration.MemberOn(self) != 0
            && runtime.Meta.BehindSince >= runtime.Now - MaxLag;
    }

    private int VotesOf(ulong node) => Node.Runtime.Groups.Groups.Count(g => g.IsOn(node)) + (VotesInMeta(node) ? 1 : 0);

    private bool VotesInMeta(ulong node) =>
        Node.Runtime.Meta.Configuration is var meta && meta.Voters.Concat(meta.Outgoing).Any(r => ReplicaId.NodeOf(r) == node);

    private async Task<(MembersRecord Record, ulong Revision)> ReadAsync(ReadOptions options, CancellationToken cancellationToken) =>
        await _catalogue.GetAsync(CatalogueKeys.Members, options, cancellationToken).ConfigureAwait(false) is { } entry
            ? (entry.Read(MembersRecord.Read), entry.Revision)
            : (MembersRecord.Of(Node.Runtime.Members), 0);

    /// <summary>Changes the members. Repeats the change if they were changed concurrently. Writes nothing if the result is equal.</summary>
    private async Task<MembersRecord> ChangeAsync(Func<MembersRecord, MembersRecord> change, CancellationToken cancellationToken)
    {
        while (true)
        {
            var (record, revision) = await ReadAsync(new ReadOptions(), cancellationToken).ConfigureAwait(false);
            var changed = change(record);
            if (ReferenceEquals(changed, record))
                return record;
            changed = changed with { Version = record.Version + 1, Left = [.. changed.Left.OrderBy(m => m.Number).TakeLast(MaxLeft)] };
            try
            {
                changed.ToMembership();
            }
            catch (ArgumentException e)
            {
                throw new MembershipException(e.Message);
            }

            using var batch = _catalogue.CreateBatch().Require(CatalogueKeys.Members, revision).Put(CatalogueKeys.Members, changed.Write());
            if ((await _catalogue.BatchAsync(batch, cancellationToken: cancellationToken).ConfigureAwait(false)).Succeeded)
                return changed;
        }
    }
}
