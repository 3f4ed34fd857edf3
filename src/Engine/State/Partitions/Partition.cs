using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Engine.State.Partitions;

/// <summary>
/// A group's settings for a partition. Immutable. Stored in <see cref="Store.Keyspace.Partition"/> under <see cref="KeyOf"/>:
/// offset (8); quota: bytes, keys, bytes of a value (8 each), flags (1), revision of the tenant's record (8), elements (8, optional); transfer:
/// phase (1), other group (4), number (8), parts received (8), order (8), time shift (8); tenure (4), unless it is the first.
/// </summary>
/// <param name="Offset">Difference between the partition's revisions and the group's log index. It is raised when the partition arrives
/// from another group, so that revisions only grow, and for a new partition, so that they exceed the revisions of dropped tenants.</param>
/// <param name="Transfer">State of a move to or from another group.</param>
public sealed record Partition(uint Number, ulong Offset, PartitionQuota Quota, PartitionTransfer Transfer = default)
{
    private const ushort FirstTenure = 1;

    /// <summary>
    /// Number of the latest period in which the group has served the partition without a break; never 0. A write that names another tenure
    /// gets Moved. So after one write has got Moved, all later writes of its tenure do, even if the partition returns (<c>TenureTests</c>).
    /// </summary>
    public ushort Tenure { get; init; } = FirstTenure;

    public bool IsServed => Transfer.IsServed;

    public bool IsPaused => Transfer.Phase == PartitionPhase.Paused;

    /// <summary>
    /// Partition 0. Every group has it from the start, without a record, an offset or a quota. A restore of the default tenant writes a
    /// record, and so does a group that begins its revisions at the date.
    /// </summary>
    internal static Partition Own { get; } = new(0, 0, default);

    /// <summary>
    /// Returns the key of a partition's record. In partition 0, the record with an empty key describes dropped partitions.
    /// </summary>
    internal static ReadOnlySpan<byte> KeyOf(uint number) => number == 0 ? "own"u8 : default;

    /// <summary>Returns the partition in its next tenure. Numbers repeat after 65,535 returns, which no write in flight outlasts.</summary>
    internal Partition WithNextTenure() => this with { Tenure = (ushort)((Tenure % ushort.MaxValue) + 1) };

    /// <summary>Encodes everything except the number.</summary>
    internal void Write(PooledBuffer into)
    {
        into.WriteUInt64(Offset);
        Quota.Write(into);
        Transfer.Write(into);
        if (Tenure != FirstTenure)
            into.WriteUInt32(Tenure);
    }

    internal static Partition Read(uint number, ReadOnlySpan<byte> bytes)
    {
        var reader = new ByteReader(bytes);
        uint tenure = FirstTenure;
        var whole = reader.TryReadUInt64(out var offset) & PartitionQuota.TryRead(ref reader, out var quota)
            & PartitionTransfer.TryRead(ref reader, out var transfer) & (reader.AtEnd || reader.TryReadUInt32(out tenure)) & reader.AtEnd;
        Invariant.That(whole, $"the record of partition {number} is damaged");
        return new Partition(number, offset, quota, transfer) { Tenure = (ushort)tenure };
    }
}
