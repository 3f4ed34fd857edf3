using System.Globalization;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Transport;
using RaftKv.Engine.State;

namespace RaftKv.Hosting.Node;

/// <summary>
/// Decides from the answers of other nodes whether a node without data joins a cluster, tries to create one, or waits. It has neither
/// sockets nor a clock: <see cref="NodeDiscovery"/> asks in rounds. Not thread-safe.
/// </summary>
/// <remarks>
/// The search only proposes founders. <see cref="OwnIdentity"/> creates the cluster when all founders are connected with the same list.
/// A node proposes a list if all of these hold:
/// 1. Every resolved address has answered, and none for a cluster. A silent address can be a member that starts or stops.
/// 2. Every node that this one knows as a member, or has proposed as a founder before, has answered that it has no cluster. The provisional
/// identity keeps the proposed founders over a restart.
/// 3. The list has all nodes that answered and can be founders, this one among them, and at least the expected number.
/// 4. No cluster has removed this node. Such a node also asks the last members of its cluster, and can only join.
/// <para>
/// So a cluster is created only by nodes that have all found the same founders, and no cluster. Take two clusters, A and later B:
/// - A founder of A that still has its directory is no founder of B. By 2, B would need all founders of A, but one of them has a final identity.
/// - The founders of B had no address of a founder of A. By 1, a member or silence stops them. By 3, an empty founder would be in their list.
/// - In a StatefulSet, only the first pods can be founders (<see cref="CanFound"/>), so B needs the volumes of all founders of A to be lost.
/// What remains: enough empty nodes that see no other node cannot tell that there are others.
/// </para>
/// Invariant: apart from that case there is at most one cluster, and once all nodes see each other there is one: <c>ClusterSearchTests</c>.
/// </remarks>
/// <param name="self">This node.</param>
/// <param name="expected">Minimum number of founders.</param>
internal sealed class ClusterSearch(Candidate self, int expected)
{
    /// <summary>Maximum number of founders, whose names must fit into an identity.</summary>
    private const int MaxFounders = 31;

    /// <summary>Names of the nodes of rule 2.</summary>
    private readonly SortedSet<string> _awaited = new(StringComparer.Ordinal);

    /// <summary>Addresses at which a node answered in the last round. They are asked again, also if DNS omits them.</summary>
    private List<string> _answered = [];

    /// <summary>Id and addresses of the cluster of rule 4; null if there is none.</summary>
    private (ulong Cluster, IReadOnlyList<string> Addresses)? _former;

    /// <summary>
    /// False for a pod of a StatefulSet whose ordinal is not below the expected number. Such a pod has the address POD.SERVICE, and its name
    /// ends with the ordinal.
    /// </summary>
    /// <param name="name">Name of the node.</param>
    /// <param name="address">Its address.</param>
    /// <param name="service">The searched DNS name; null for a list of addresses.</param>
    /// <param name="expected">Minimum number of founders.</param>
    public static bool CanFound(string name, string address, string? service, int expected) =>
        service is null
        || !address.StartsWith($"{name}.{service.Split('.')[0]}", StringComparison.OrdinalIgnoreCase)
        || !name.Contains('-', StringComparison.Ordinal)
        || !int.TryParse(name.AsSpan(name.LastIndexOf('-') + 1), NumberStyles.None, CultureInfo.InvariantCulture, out var ordinal)
        || ordinal < expected;

    /// <summary>Takes over the founders from the provisional identity of an earlier attempt, which may have created the cluster.</summary>
    /// <param name="provisional">The identity.</param>
    /// <param name="lastMembers">Members of the cluster that has removed this node; null if none has.</param>
    public void Remember(NodeIdentity provisional, Membership? lastMembers = null)
    {
        _awaited.UnionWith(provisional.Founders.Split(','));
        if (lastMembers is not null)
            _former = (provisional.Cluster, [.. lastMembers.Members.Select(m => m.Address)]);
    }

    /// <summary>Returns the addresses to ask in a round.</summary>
    public IReadOnlyList<string> AddressesToAsk(IReadOnlyList<string> resolved) =>
        [.. resolved.Union(_answered).Union(_former?.Addresses ?? []).Order(StringComparer.Ordinal)];

    /// <summary>
    /// Returns the replies of members. If some have a leader, it leaves out the clusters without one: old machines must not keep new nodes from
    /// the successor of their cluster.
    /// </summary>
    public static List<SearchReply> SelectMembers(IEnumerable<SearchReply> replies)
    {
        var members = replies.Where(r => r.Answer is { Candidate: null }).ToList();
        var working = members.Select(r => r.Answer!).Where(a => a is { Members: not null, HasNoLeader: false } or { IsFounder: true })
            .Select(a => a.Cluster).ToHashSet();
        return members.FindAll(r => working.Count == 0 || r.Answer!.Members is null || working.Contains(r.Answer.Cluster));
    }

    /// <summary>Ends a round.</summary>
    /// <param name="resolved">Addresses of the name in this round.</param>
    /// <param name="replies">One reply for each of <see cref="AddressesToAsk"/>.</param>
    public SearchResult Decide(IReadOnlyList<string> resolved, IReadOnlyList<SearchReply> replies)
    {
        _answered = [.. replies.Where(r => r.Answer is not null || r.IsBusy).Select(r => r.Address)];
        // Another cluster can have the address of a last member by now.
        bool IsWanted(SearchReply r) => _former is not { } known || r.Answer!.Cluster == known.Cluster || resolved.Contains(r.Address);
        if (SelectMembers(replies.Where(r => r.Answer is not null && IsWanted(r))) is [_, ..] members)
            return ChooseMembers(members);
        if (_former is { } former)
            return new($"it was removed from the cluster of {string.Join(", ", former.Addresses)}, and waits for a member; "
                + "to create a new cluster, move its data directory aside");
        if (resolved.Count == 0)
            return new("the name has no address");
        if (replies.Where(r => r.Answer is null && (r.IsBusy || resolved.Contains(r.Address))).ToList() is [_, ..] silent)
            return new($"it waits for {string.Join(", ", silent.Select(r => $"{r.Address} ({r.Problem})"))}");
        return ProposeFounders([.. replies.Select(r => r.Answer?.Candidate).OfType<Candidate>().Distinct()]);
    }

    private SearchResult ChooseMembers(List<SearchReply> members)
    {
        // An earlier version answers with a refusal only. Its address stands for its unknown name, so it is awaited for ever.
        foreach (var member in members)
            _awaited.UnionWith(member.Answer!.Members?.Members.Select(m => m.Name) ?? [member.Address]);
        var described = members.Where(m => m.Answer!.Members is not null).DistinctBy(m => m.Answer!.Cluster).ToList();
        if (described.Count > 1)
            return new($"{described[0].Address} and {described[1].Address} belong to different clusters");
        if (members.Find(m => m.Answer!.IsFounder)?.Answer is { Members: { } list } place)
            return new("it takes its place among the founders")
            {
                Founding = new(place.Cluster, place.ClusterName, place.Founders, place.Groups, list.ToMembership(), place.Level),
            };
        // A request that waits for a leader would keep the member from answering the founders that it needs for one.
        return members.Where(m => !m.Answer!.HasNoLeader).ToList() is [_, ..] admitting
            ? new("it joins the cluster") { Members = admitting }
            : new($"it waits until the cluster of {members[0].Address} has a leader");
    }

    private SearchResult ProposeFounders(List<Candidate> found)
    {
        if (found.GroupBy(c => c.Name).FirstOrDefault(same => same.Count() > 1) is { } twins)
            return new($"two nodes have the name {twins.Key}");
        if (found.Find(c => (c.ClusterName, c.Groups) != (self.ClusterName, self.Groups)) is { } other)
            return new($"node {other.Name} was given another cluster name or another number of groups");
        if (_awaited.Except(found.Select(c => c.Name)).ToList() is [_, ..] missing)
            return new($"it waits for {string.Join(", ", missing)}, which may have a cluster; "
                + "if they are gone for good, move this node's data directory aside and start it again");
        if (!self.CanFound)
            return new($"it waits until the pods with the ordinals 0 to {expected - 1} have created the cluster");
        if (!found.Contains(self))
            return new("none of the addresses is its own, so it waits until other nodes have created the cluster");
        var founders = found.Where(c => c.CanFound).OrderBy(c => c.Name, StringComparer.Ordinal).ToList();
        var names = string.Join(',', founders.Select(c => c.Name));
        if (founders.Count < expected)
            return new($"it has found {names}, and a new cluster needs {expected} nodes (--expected-nodes, ExpectedNodes)");
        if (founders.Count > MaxFounders)
            return new($"it has found {founders.Count} nodes, and a cluster has at most {MaxFounders}");
        _awaited.UnionWith(founders.Select(c => c.Name));
        var members = Membership.CreateFirst(founders.Select(c => (c.Name, c.Address)));
        var cluster = ClusterId.Provisional(self.ClusterName, members.Members.Select(m => (m.Name, m.Address)));
        return new($"it creates the cluster of {names} as soon as all of them agree")
        {
            Founding = new(cluster, self.ClusterName ?? "", names, self.Groups, members, FeatureLevel.First),
        };
    }
}

/// <summary>The result of asking one address.</summary>
/// <param name="Address">The address.</param>
/// <param name="Answer">Null if no node has answered.</param>
/// <param name="Problem">Reason why there is no answer.</param>
/// <param name="IsBusy">True if a node is there, but cannot answer now.</param>
internal sealed record SearchReply(string Address, JoinAnswer? Answer, string Problem = "", bool IsBusy = false);

/// <summary>The next step of a node without data. Without founders and members, it waits.</summary>
/// <param name="State">The step as a clause, for the log.</param>
internal sealed record SearchResult(string State)
{
    /// <summary>The cluster that the node opens as a founder with a provisional identity.</summary>
    public Admission? Founding { get; init; }

    /// <summary>Members that the node asks to join.</summary>
    public IReadOnlyList<SearchReply> Members { get; init; } = [];

    /// <summary>True if a node that tries to found a cluster must give that up for this step.</summary>
    public bool Replaces(Admission attempt) =>
        Members.Count > 0
        || (Founding is { } next && (next.Founders != attempt.Founders || !next.Members.Members.SequenceEqual(attempt.Members.Members)));
}
