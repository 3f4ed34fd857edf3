using System.Text.Json;
using System.Text.Json.Serialization;
using RaftKv.Consensus.Raft;
using RaftKv.Consensus.Transport;
using RaftKv.Engine.Wal;

namespace RaftKv.Consensus.Groups;

/// <summary>
/// The data groups of the cluster as one node knows them. Immutable: a change creates an object with a later version.
/// The meta group always exists and is not listed.
/// The catalogue stores it as JSON under the key <c>groups</c>. Without that key the groups are those of a new cluster
/// (<see cref="CreateFirst"/>).
/// </summary>
/// <remarks>
/// Invariant: the number of a removed group is never used again, so its files on a disk are never taken for another
/// group's (GroupMapTests).
/// Invariant: groups ascend by number (GroupMapTests).
/// </remarks>
public sealed class GroupMap
{
    private readonly Lazy<Dictionary<uint, ulong>> _leaders;
    private readonly bool _hasLostGroups;

    /// <summary>Highest group number. Nodes look up groups in an array.</summary>
    public const uint MaxNumber = 1 << 20;

    /// <summary>Highest sum of all weights. The ring has room for this many.</summary>
    public const int MaxTotalWeight = 8192;

    /// <param name="highestNumber">Highest number that any group has had.</param>
    /// <param name="replicationFactor">See <see cref="ReplicationFactor"/>.</param>
    /// <param name="groups">The groups in any order; at least one.</param>
    /// <param name="zones">See <see cref="Zones"/>.</param>
    /// <exception cref="ArgumentException">An invariant does not hold, or a value is out of range.</exception>
    public GroupMap(ulong version, uint highestNumber, int replicationFactor, IReadOnlyList<DataGroup> groups, IReadOnlyList<NodeZone>? zones = null)
    {
        if (groups.Contains(null!))
            throw new ArgumentException("a group is null", nameof(groups));
        (Version, HighestNumber, ReplicationFactor) = (version, highestNumber, replicationFactor);
        Groups = [.. groups.OrderBy(g => g.Number)];
        if (Groups.Count is 0 or > NodeIdentity.MaxGroups)
            throw new ArgumentException($"a cluster has 1 to {NodeIdentity.MaxGroups} data groups, not {Groups.Count}", nameof(groups));
        if (Groups.DistinctBy(g => g.Number).Count() < Groups.Count)
            throw new ArgumentException("two groups have the same number", nameof(groups));
        if (Groups[0].Number == 0 || Groups[^1].Number > highestNumber || highestNumber > MaxNumber)
            throw new ArgumentException($"a group's number must be 1 to highestNumber, and highestNumber at most {MaxNumber}", nameof(groups));
        if (replicationFactor is not (0 or 1 or 3 or 5))
            throw new ArgumentException($"the replication factor is {replicationFactor}; it must be 1, 3 or 5", nameof(replicationFactor));
        foreach (var group in Groups)
        {
            if (group.Weight is < 0 or > DataGroup.MaxWeight)
                throw new ArgumentException($"the weight of group {group.Number} is {group.Weight}; it must be 0 to {DataGroup.MaxWeight}",
                    nameof(groups));
            if (group.FirstVoters.Count == 0 || group.Replicas.Count == 0 || !AreNodes(group.FirstVoters) || !AreNodes(group.Replicas)
                || !AreNodes(group.Former))
                throw new ArgumentException($"the replicas of group {group.Number} must name at least one node, and each node once", nameof(groups));
            if (group.Learner != 0 && (group is not { Replicas.Count: 1, Former.Count: 0 } || !AreNodes([group.Replicas[0], group.Learner])))
                throw new ArgumentException($"group {group.Number} can have a learner only beside a single voter that does not move", nameof(groups));
            if (group.Load is < 1 or > DataGroup.MaxLoad)
                throw new ArgumentException($"the load of group {group.Number} is {group.Load}; it must be 1 to {DataGroup.MaxLoad}", nameof(groups));
        }

        if (Groups.Sum(g => g.Weight) is var total && total is 0 or > MaxTotalWeight)
            throw new ArgumentException($"the weights of all groups together are {total}; they must be 1 to {MaxTotalWeight}", nameof(groups));
        if (zones is not null && (zones.Contains(null!) || !AreNodes([.. zones.Select(z => z.Node)])))
            throw new ArgumentException("each zone must name a node, and each node has one zone at most", nameof(zones));
        Zones = zones is [_, ..] ? [.. zones.OrderBy(z => z.Node)] : null;
        Layout = Zones is null ? ZoneLayout.None : new ZoneLayout(Zones);
        _leaders = new(ChooseLeaders);
        _hasLostGroups = Groups.Any(g => g.IsLost);
    }

    /// <summary>Version of the map. Each change increments it.</summary>
    public ulong Version { get; }

    /// <summary>Highest number that any group has had. The next new group gets a higher one.</summary>
    public uint HighestNumber { get; }

    /// <summary>Number of nodes that hold each group, if there are enough: 1, 3 or 5; 0 if not decided yet.</summary>
    public int ReplicationFactor { get; }

    /// <summary>The groups, ascending by number. Numbers may be missing.</summary>
    public IReadOnlyList<DataGroup> Groups { get; }

    /// <summary>The nodes that have named a zone, ascending by number; null if there are none.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public IReadOnlyList<NodeZone>? Zones { get; }

    [JsonIgnore]
    public ZoneLayout Layout { get; }

    /// <summary>The keys of the default tenant: partition 0 of the first group. That group can be removed only after it was given up.</summary>
    [JsonIgnore]
    public PartitionRoute DefaultRoute => new(Groups[0].Number, 0);

    /// <summary>Fields of the record that this program does not know; null if there are none. The JSON reader sets it.</summary>
    [JsonExtensionData]
    public UnknownFields? Unknown { get; set; }

    /// <summary>Creates the groups of a new cluster: numbered from 1, each with all founders as voters.</summary>
    /// <param name="founders">Number of nodes that create the cluster.</param>
    public static GroupMap CreateFirst(int groups, int founders)
    {
        var voters = FirstNodes(founders);
        return new GroupMap(1, (uint)groups, 0, [.. Enumerable.Range(1, groups).Select(g => DataGroup.New((uint)g, 1, voters))]);
    }

    /// <summary>Returns the node numbers of the founders.</summary>
    public static IReadOnlyList<ulong> FirstNodes(int founders) => [.. Enumerable.Range(1, founders).Select(n => (ulong)n)];

    /// <summary>Decodes a map.</summary>
    /// <exception cref="JsonException">The bytes are no map.</exception>
    public static GroupMap Read(ReadOnlySpan<byte> json)
    {
        try
        {
            return CatalogueJson.Read(json, GroupJson.Default.GroupMap, "list of groups").Convert(g => g.FromStored());
        }
        catch (ArgumentException e)
        {
            throw new JsonException(e.Message, e);
        }
    }

    public byte[] Write() => JsonSerializer.SerializeToUtf8Bytes(Convert(g => g.ToStored()), GroupJson.Default.GroupMap);

    /// <summary>Returns <see cref="DataGroup.IsLost"/>. Each request asks, so a map without lost groups is not searched.</summary>
    public bool IsLost(uint number) => _hasLostGroups && Find(number) is { IsLost: true };

    public DataGroup? Find(uint number)
    {
        var (low, high) = (0, Groups.Count - 1);
        while (low <= high)
        {
            var middle = (low + high) / 2;
            if (Groups[middle].Number == number)
                return Groups[middle];
            if (Groups[middle].Number < number)
                low = middle + 1;
            else
                high = middle - 1;
        }

        return null;
    }

    /// <summary>
    /// Returns the preferred leader of a group: the node that an operator has named, else a node chosen so that the
    /// loads that the nodes lead are nearly equal. That node is in the leaders' zone if the group has a replica there. 0 for an unknown group.
    /// </summary>
    public ulong PreferredLeaderOf(uint number) => _leaders.Value.GetValueOrDefault(number);

    /// <summary>Returns the number of groups whose only voter is a node.</summary>
    public int CountSoleVotes(ulong node) => Groups.Count(g => g.Replicas is [var only] && only == node);

    /// <summary>
    /// True if another member can lead a group, and so can send its state to a node that has lost it. A learner cannot. False if the records
    /// leave that open.
    /// </summary>
    /// <param name="group">A data group or the meta group.</param>
    /// <param name="log">The groups in the node's intact log, which decide what the records leave open; null if the caller has none.</param>
    internal bool CanOthersRepair(uint group, ulong node, Membership members, IReadOnlyDictionary<uint, WalRecoveredGroup>? log = null)
    {
        // An only voter has elected itself, unless it has just got that role. A learner never votes for itself.
        var isFollower = log is not null && ReplicaId.NodeOf(log.GetValueOrDefault(group)?.Vote ?? 0) != node;
        if (Find(group) is { } found)
            return (!found.MayVoteAlone(node) || (isFollower && !found.Replicas.SequenceEqual([node])))
                && members.Members.Any(m => m.Number != node && found.IsOn(m.Number));
        // No record has the voters of the meta group. Its only voter is that of the data groups, unless those have one replica anyway.
        return ReplicationFactor == 1 ? members.Members.Count > 2
            : members.Members.Count > 1 && (isFollower || !Groups.Any(g => !g.IsLost && g.MayVoteAlone(node)));
    }

    /// <summary>True if the records prove that the cluster cannot do without a node's data. The record of a moving group proves nothing.</summary>
    internal bool DependsOn(ulong node, Membership members) => members.Members.Count == 1
        || Groups.Any(g => g is { IsLost: false, Former.Count: 0 } && g.IsOn(node) && !CanOthersRepair(g.Number, node, members));

    /// <summary>Returns a group of a store for which <see cref="CanOthersRepair"/> is false; null if there is none.</summary>
    internal uint? FindUnrepairable(
        int store, int stores, ulong node, Membership members, IReadOnlyDictionary<uint, WalRecoveredGroup>? log = null) => Groups
        .Select(g => g.Number).Append(NodeConfiguration.MetaGroup)
        .Where(g => NodeConfiguration.ShardOf(g, stores) == store && !CanOthersRepair(g, node, members, log)).Select(g => (uint?)g).FirstOrDefault();

    /// <summary>Returns the next map, with new or changed groups.</summary>
    /// <exception cref="ArgumentException">See the constructor.</exception>
    public GroupMap With(params IReadOnlyList<DataGroup> groups) =>
        new(Version + 1, Math.Max(HighestNumber, groups.Max(g => g.Number)), ReplicationFactor,
            [.. Groups.Where(g => !groups.Any(n => n.Number == g.Number)), .. groups], Zones)
        { Unknown = Unknown };

    /// <summary>
    /// Returns the next map, in which groups that are given up have no weight; this map if none has one, or if no other group has one.
    /// </summary>
    public GroupMap WithoutLostWeights(Membership members)
    {
        var weighted = Groups.Where(g => g.Weight > 0).ToLookup(g => g.IsGivenUp(members));
        return weighted.Count < 2 ? this : With([.. weighted[true].Select(g => g with { Weight = 0 })]);
    }

    /// <summary>Returns the next map, with another replication factor.</summary>
    /// <exception cref="ArgumentException">The factor is not 1, 3 or 5.</exception>
    public GroupMap WithReplicationFactor(int factor) => new(Version + 1, HighestNumber, factor, Groups, Zones) { Unknown = Unknown };

    /// <summary>Returns the next map, with the zone of a node; this map if it has that zone already.</summary>
    /// <param name="zone">Null for no zone.</param>
    /// <param name="leads">See <see cref="NodeZone.Leads"/>.</param>
    public GroupMap WithZone(ulong node, string? zone, bool leads = false)
    {
        var before = Layout.Find(node);
        var after = zone is null ? null : new NodeZone(node, zone, leads) { Unknown = before?.Unknown };
        if (after == before)
            return this;
        var others = Zones?.Where(z => z.Node != node) ?? [];
        return new(Version + 1, HighestNumber, ReplicationFactor, Groups, after is null ? [.. others] : [.. others, after]) { Unknown = Unknown };
    }

    /// <summary>Returns the next map, without a group.</summary>
    /// <exception cref="ArgumentException">It is the last group.</exception>
    public GroupMap Without(uint number) =>
        new(Version + 1, HighestNumber, ReplicationFactor, [.. Groups.Where(g => g.Number != number)], Zones) { Unknown = Unknown };

    private static bool AreNodes(IReadOnlyList<ulong> numbers) =>
        numbers.All(n => n is > 0 and <= NodeIdentity.MaxNumber) && numbers.Distinct().Count() == numbers.Count;

    private GroupMap Convert(Func<DataGroup, DataGroup> convert) =>
        new(Version, HighestNumber, ReplicationFactor, [.. Groups.Select(convert)], Zones) { Unknown = Unknown };

    /// <summary>
    /// Assigns leaders round-robin, then moves one group after another to a node with a clearly lower load. So a
    /// changed load moves few leaderships.
    /// </summary>
    private Dictionary<uint, ulong> ChooseLeaders()
    {
        var candidates = Groups.ToDictionary(g => g.Number, g => Layout.LeadersAmong(g.Replicas));
        var leaders = Groups.ToDictionary(g => g.Number,
            g => g.IsLeaderNamed ? g.Leader : candidates[g.Number][(int)((g.Number - 1) % (uint)candidates[g.Number].Count)]);
        var loads = candidates.Values.SelectMany(nodes => nodes).Distinct()
            .ToDictionary(n => n, n => Groups.Sum(g => leaders[g.Number] == n ? g.Load : 0));
        var free = Groups.Where(g => !g.IsLeaderNamed).ToList();
        // Loads are rounded to powers of two, so nodes with nearly equal loads may seem to differ by half of the load.
        var leastApart = Math.Max(2, loads.Values.DefaultIfEmpty().Average());
        while (true)
        {
            (DataGroup? Group, ulong Node) best = default;
            var gain = 0;
            foreach (var group in free)
            {
                foreach (var node in candidates[group.Number])
                {
                    var apart = loads[leaders[group.Number]] - loads[node];
                    if (apart >= leastApart && apart - Math.Abs(apart - (2 * group.Load)) is var gained && gained > gain)
                        (best, gain) = ((group, node), gained);
                }
            }

            if (gain == 0)
                return leaders;
            loads[leaders[best.Group!.Number]] -= best.Group.Load;
            loads[best.Node] += best.Group.Load;
            leaders[best.Group.Number] = best.Node;
        }
    }
}

/// <summary>JSON converter for groups, generated at compile time: it needs no reflection.</summary>
[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase, RespectNullableAnnotations = true,
    RespectRequiredConstructorParameters = true)]
[JsonSerializable(typeof(GroupMap))]
internal sealed partial class GroupJson : JsonSerializerContext;
