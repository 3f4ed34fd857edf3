using System.Text.Json;
using System.Text.Json.Serialization;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.Store;

namespace RaftKv.Consensus.Tenants.Balancing;

/// <summary>What a node has measured in one <see cref="BalanceLimits.Interval"/>. It sends this to the leader of the meta group, as JSON.</summary>
/// <param name="Node">Number of the node.</param>
/// <param name="IsManual">True if the node's options forbid automatic moves and splits.</param>
/// <param name="Shards">Number of its shards.</param>
/// <param name="MemoryRoom">Bytes by which its indexes can grow before its memory is short.</param>
/// <param name="DiskRoom">Bytes that it can store before it refuses writes; 0 if its disk is tight, and negative while it refuses them.</param>
internal sealed record LoadReport(ulong Node, bool IsManual, int Shards, long MemoryRoom, long DiskRoom, IReadOnlyList<ReplicaReport> Replicas)
{
    /// <summary>The memory and disk space that a restore can fill; null up to version 0.6.</summary>
    public StateSize? UntilFull { get; init; }

    /// <summary>Returns null for bytes that this version cannot read.</summary>
    public static LoadReport? TryRead(ReadOnlySpan<byte> json)
    {
        try
        {
            return JsonSerializer.Deserialize(json, LoadReportJson.Default.LoadReport);
        }
        catch (JsonException)
        {
            return null;
        }
    }

    public byte[] Write() => JsonSerializer.SerializeToUtf8Bytes(this, LoadReportJson.Default.LoadReport);
}

/// <param name="Busy">Part of the time in which the replica's shard did not wait for work, 0 to 1.</param>
/// <param name="ShardWork">Work per second of all groups on that shard, also for backups, restores and moves.</param>
/// <param name="Partitions">The partitions that had work, and at a leader those of a notable size.</param>
internal sealed record ReplicaReport(uint Group, bool IsLeader, double Busy, long ShardWork, IReadOnlyList<PartitionReport> Partitions);

/// <param name="Work">Per second: the bytes that requests have read and written, and 4,096 for each request.</param>
/// <param name="Bytes">Bytes of keys and values; 0 at a follower.</param>
/// <param name="IndexBytes">Memory of the keys; 0 at a follower.</param>
/// <param name="Keys">Number of keys; 0 at a follower.</param>
/// <param name="Elements">Number of the records of large collections; 0 at a follower.</param>
internal sealed record PartitionReport(
    uint Number, long Work = 0, KeyUse Use = KeyUse.Unknown, long Bytes = 0, long IndexBytes = 0, long Keys = 0, long Elements = 0);

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase, RespectNullableAnnotations = true,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingDefault)]
[JsonSerializable(typeof(LoadReport))]
internal sealed partial class LoadReportJson : JsonSerializerContext;
