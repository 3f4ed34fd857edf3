using System.Text.Json.Serialization;
using RaftKv.Hosting.Settings;

namespace RaftKv.Hosting.Cluster;

/// <summary>A node as another node sees it.</summary>
/// <param name="Name">Name of the node; "id" in JSON.</param>
/// <param name="Address">Address at which its peers reach it.</param>
/// <param name="Alive">True if the answering node is connected to it.</param>
/// <param name="ClockAheadMs">Milliseconds by which its wall clock is ahead of the time that a majority's clocks have
/// reached, by its latest report. Null if unknown: for an unreachable node, and in the first seconds of a difference of 1 s or more.</param>
public sealed record NodeDescription([property: JsonPropertyName("id")] string Name, string Address, bool Alive, long? ClockAheadMs = null)
{
    /// <summary>Version of its program; null if it has not connected since the answering node started.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public string? Version { get; init; }

    /// <summary>
    /// Time at which the answering node lost its connection to this one; null while it is connected, and if it has not connected since
    /// the answering node started.
    /// </summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public DateTimeOffset? DisconnectedAt { get; init; }

    /// <summary>Its <see cref="RaftKvOptions.Zone"/>, as the cluster has recorded it; null for none.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public string? Zone { get; init; }

    /// <summary>Reason why the node accepts no writes or no leaderships, such as a full disk; null if none is known.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public string? Problem { get; init; }

    /// <summary>Number of earlier members with its name. Each time, a node with an empty data directory has taken over the name.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public int Replacements { get; init; }

    /// <summary>True if <see cref="Problem"/> is a shortage of memory, with which the node still votes and leads.</summary>
    internal bool LacksOnlyMemory { get; init; }
}

/// <summary>A group as the answering node sees it.</summary>
public sealed record GroupDescription(
    uint Id, string? Leader, ulong Term, ulong Commit, ulong Applied, IReadOnlyList<string> Voters, IReadOnlyList<string> Learners)
{
    /// <summary>
    /// Log index of the entry that a defect keeps this node's replica from applying; 0 if there is none. A halted replica
    /// serves no requests. See <see cref="RaftKvNode.SkipEntryAsync"/>.
    /// </summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public ulong HaltedAt { get; init; }

    /// <summary>Reason of the halt, in a sentence; null if the replica has not halted.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public string? HaltReason { get; init; }

    /// <summary>
    /// True if the replica has halted because its state is damaged or wrong, and the leader sends another one. Other nodes answer this node's
    /// requests meanwhile.
    /// </summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool IsBeingRepaired { get; init; }

    /// <summary>
    /// True if the answering node has no replica of the group, and so does not know <see cref="Commit"/> and
    /// <see cref="Applied"/>.
    /// </summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool IsElsewhere { get; init; }

    /// <summary>True if most voters of the group were given up, so that it never serves again.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool IsGivenUp { get; init; }

    /// <summary>
    /// Milliseconds by which the group's log time is ahead of a majority's wall clocks; 0 if one of them is unknown.
    /// Times to live do not depend on it.
    /// </summary>
    public long TimeAheadMs { get; init; }
}

/// <summary>The cluster as one node sees it. GET /v1/cluster returns it.</summary>
public sealed record ClusterDescription(IReadOnlyList<NodeDescription> Nodes, uint DefaultGroup, IReadOnlyList<GroupDescription> Groups)
{
    /// <summary>The id of the cluster, in hexadecimal digits; null until the cluster is created. A recovery draws a new one.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public string? Id { get; init; }

    /// <summary>The meta group, which holds the catalogue of tenants; null if it is not known.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public GroupDescription? Meta { get; init; }

    /// <summary>
    /// Feature level of the cluster; 0 for the level of the first released version. See
    /// <see cref="MemberDirectory.UpgradeAsync"/>.
    /// </summary>
    public int FeatureLevel { get; init; }

    /// <summary>The zones of the nodes, by name; null if no node has one.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public IReadOnlyList<ZoneDescription>? Zones { get; init; }

    /// <summary>The newest restore point and the archive; null while a node starts, and until an upgrade from 0.4 is complete.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public BackupDescription? Backups { get; init; }

    /// <summary>The partitions that the cluster has moved or split by itself, and what it waits for; null if there is neither.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public BalancingDescription? Balancing { get; init; }

    /// <summary>
    /// Up to 20 stored indexes of declared record sets that no running node declares or has added, in the order of their tenants. Null if there
    /// are none, and below feature level 7. A client without data can still need such an index.
    /// </summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public IReadOnlyList<TenantIndex>? UndeclaredIndexes { get; init; }

    /// <summary>A warning for each port of the answering node that serves the network without access tokens; null if there is none.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public IReadOnlyList<string>? OpenPorts { get; init; }

    /// <summary>
    /// Seconds by which the revisions of the answering node are ahead of the date; 0 if they are not. Until the date has passed them, a recovery
    /// or a restore needs a <see cref="RaftKvOptions.RevisionFloor"/>.
    /// </summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public long RevisionLeadSeconds { get; init; }

    /// <summary>Describes <see cref="RevisionLeadSeconds"/> for operators; null without a lead.</summary>
    internal string? RevisionWarning => RevisionLeadSeconds <= 0 ? null
        : $"{QuantityText.RoundTime(TimeSpan.FromSeconds(Math.Min(RevisionLeadSeconds, 1L << 35)))} ahead of the date. "
            + "Until it has passed them, a recovery or a restore needs a --revision-floor, or fencing tokens can repeat";

    /// <summary>The id for operators, with that of the backups if those have begun under another one; null without an id.</summary>
    internal string? IdSummary => Id is null || (Backups?.Cluster ?? Id) == Id ? Id : $"{Id} (its backups continue those of {Backups!.Cluster})";

    /// <summary>The check of the answering node's stored data; null if it is switched off.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public ScrubDescription? Scrub { get; init; }

    /// <summary>The memory of the answering node; null from a version without a memory budget.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public MemoryDescription? Memory { get; init; }
}

/// <summary>How far a node has read its stored data again, to find damage on the disk.</summary>
public sealed class ScrubDescription
{
    /// <summary>Bytes that the current pass has read.</summary>
    public long BytesRead { get; init; }

    /// <summary>End of the last complete pass; null before the first one.</summary>
    public DateTimeOffset? CompletedAt { get; init; }

    /// <summary>Damaged parts that the last pass has found.</summary>
    public int DamagedParts { get; init; }
}
