using System.Globalization;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization;
using RaftKv.Consensus.Groups;

namespace RaftKv.Consensus.Tenants;

/// <summary>
/// Catalogue record of a partition that moves to another group or is being divided: the value of <see cref="KeyOf"/>
/// in the meta group, as JSON. It is written before the move begins and removed when nothing of the partition is left
/// in its old group, so any leader of the meta group can continue the move. Immutable.
/// </summary>
/// <param name="Owner"><see cref="TenantRecord.Id"/> of the tenant.</param>
/// <param name="Partition">Number of the partition in the cluster.</param>
/// <param name="Index">Index of the partition in its tenant when the move began.</param>
/// <param name="To">Group that will have the partition, or its first half.</param>
public sealed record PartitionMoveRecord(string Tenant, uint Owner, uint Partition, int Index, uint From, uint To) : CatalogueObject
{
    /// <summary>The two halves of a division; empty for a move.</summary>
    public IReadOnlyList<TenantPartition> Halves { get; init; } = [];

    /// <summary>Current location.</summary>
    [JsonIgnore]
    public PartitionRoute Source => new(From, Partition);

    /// <summary>New location of the partition, or of its halves.</summary>
    [JsonIgnore]
    public IEnumerable<PartitionRoute> Targets => Halves.Count == 0 ? [new PartitionRoute(To, Partition)] : Halves.Select(half => half.Route);

    /// <summary>
    /// Other groups that may still have records of the partition, because an earlier request sent it there.
    /// </summary>
    [JsonPropertyName("left")]
    public IReadOnlyList<PartitionRoute> Leftovers { get; init; } = [];

    /// <summary>Locations to which the old group may have released the partition. A move can get another target after its release.</summary>
    [JsonIgnore]
    public IEnumerable<PartitionRoute> Receivers => Targets.Concat(Leftovers.Where(route => Halves.Count == 0 && route.Partition == Partition));

    /// <summary>
    /// True if the move was cancelled. Only the group that has the partition can tell whether it was cancelled in
    /// time. Until it has answered, the record keeps everything that is needed to continue.
    /// </summary>
    [JsonPropertyName("isTakenBack")]
    public bool IsCancelled { get; init; }

    /// <summary>True if the partition stays in its group, and only leftovers in other groups must be removed.</summary>
    [JsonIgnore]
    public bool IsStaying => Halves.Count == 0 && From == To;

    /// <summary>True if the partition is in its final group, and only leftovers must be removed.</summary>
    [JsonIgnore]
    public bool IsDone => IsStaying || ReleasedTransfer != 0;

    /// <summary>
    /// Requested number of partitions when a division was cancelled. If the partition stays undivided, the tenant's
    /// target number is reset unless it has changed since.
    /// </summary>
    [JsonPropertyName("wanted")]
    public int CancelledPartitionCount { get; init; }

    /// <summary>
    /// Returns this record as the successor of an earlier one. Groups of the earlier move may have leftovers.
    /// </summary>
    public PartitionMoveRecord Replacing(PartitionMoveRecord? earlier) =>
        earlier is null ? this : this with
        {
            Leftovers = [.. earlier.Leftovers.Append(earlier.Source).Concat(earlier.Targets).Except([Source, .. Targets])],
        };

    /// <summary>Returns the record that asks the old group to keep the partition.</summary>
    public PartitionMoveRecord Cancel(TenantRecord tenant) => this with { IsCancelled = true, CancelledPartitionCount = tenant.TargetPartitionCount };

    /// <summary>Returns the record after the group has confirmed that the partition stays.</summary>
    public PartitionMoveRecord StayingAtSource() => this with
    {
        To = From,
        Halves = [],
        IsCancelled = false,
        CancelledPartitionCount = 0,
        Leftovers = [.. Targets.Concat(Leftovers).Except([Source])],
    };

    /// <summary>
    /// Number of the transfer with which the old group released the partition; 0 while the catalogue names the old
    /// group.
    /// </summary>
    [JsonPropertyName("released")]
    public ulong ReleasedTransfer { get; init; }

    /// <summary>Bytes of keys and values at the start.</summary>
    public long Bytes { get; init; }

    /// <summary>
    /// Approximate bytes of records sent. Can exceed <see cref="Bytes"/>, because changed records are sent again.
    /// </summary>
    [JsonPropertyName("sent")]
    public long SentBytes { get; init; }

    /// <summary>Grows while the move comes closer to its end. One that has sent its partition twice only follows its clients' writes.</summary>
    internal long Progress => Math.Min(SentBytes, 2 * Bytes);

    public static ReadOnlyMemory<byte> Prefix { get; } = Encoding.UTF8.GetBytes("moving/");

    /// <summary>Returns the catalogue key for a partition, which has at most one move.</summary>
    public static byte[] KeyOf(uint partition) => [.. Prefix.Span, .. Encoding.UTF8.GetBytes(partition.ToString(CultureInfo.InvariantCulture))];

    /// <exception cref="JsonException">The bytes are not a valid record.</exception>
    public static PartitionMoveRecord Read(ReadOnlySpan<byte> value) =>
        CatalogueJson.Read(value, TenantJson.Default.PartitionMoveRecord, "record of a move");

    public byte[] Write() => JsonSerializer.SerializeToUtf8Bytes(this, TenantJson.Default.PartitionMoveRecord);
}
