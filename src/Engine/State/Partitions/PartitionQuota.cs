using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Engine.State.Partitions;

/// <summary>
/// Limits on the content of a partition.
/// Invariant: a quota is checked when an entry is applied, so it is exact and equal on all replicas. Writes that shrink a
/// partition are always accepted (<c>PartitionTests</c>).
/// Invariant: a late message about a quota does not replace that of a later tenant record (<c>GuardTests</c>).
/// </summary>
/// <param name="MaxBytes">Maximum bytes of keys and values; 0 for no limit.</param>
/// <param name="MaxKeys">Maximum number of keys; 0 for no limit.</param>
/// <param name="MaxValueBytes">Maximum bytes of one value; 0 for the format's own limit.</param>
/// <param name="GuardsNeedTags">True if guarded keys must share a hash tag with their lock, because the tenant has several
/// partitions or is about to.</param>
/// <param name="Revision">Catalogue revision of the tenant's record. Settings from an earlier revision are ignored.</param>
public readonly record struct PartitionQuota(long MaxBytes, long MaxKeys, long MaxValueBytes = 0, bool GuardsNeedTags = false, ulong Revision = 0)
{
    /// <summary>Feature level from which a quota can have <see cref="MaxElements"/>.</summary>
    public const int ElementsLevel = 4;

    private const byte NeedTagsFlag = 1, ElementsFlag = 2;

    /// <summary>Maximum number of records of large collections; 0 for no limit. Encoded at the end (8) if bit 1 of the flags is set.</summary>
    public long MaxElements { get; init; }

    /// <summary>Feature level that a group needs for this quota.</summary>
    internal int Level => MaxElements == 0 ? FeatureLevel.First : ElementsLevel;

    public static string Describe(QuotaKind kind, long limit) => kind switch
    {
        QuotaKind.Bytes => $"The tenant's partition would hold more than {limit} bytes, its share of the quota.",
        QuotaKind.Keys => $"The tenant's partition would hold more than {limit} keys, its share of the quota.",
        QuotaKind.Elements => $"The tenant's partition would hold more than {limit} elements of collections, its share of the quota.",
        _ => $"The value is longer than the tenant's quota of {limit} bytes per value.",
    };

    /// <summary>Returns the limit of one quota; 0 for no limit.</summary>
    internal long LimitOf(QuotaKind kind) => kind switch
    {
        QuotaKind.Bytes => MaxBytes,
        QuotaKind.Keys => MaxKeys,
        QuotaKind.Elements => MaxElements,
        _ => MaxValueBytes,
    };

    internal void Write(PooledBuffer into)
    {
        into.WriteInt64(MaxBytes);
        into.WriteInt64(MaxKeys);
        into.WriteInt64(MaxValueBytes);
        into.WriteByte((byte)((GuardsNeedTags ? NeedTagsFlag : 0) | (MaxElements != 0 ? ElementsFlag : 0)));
        into.WriteUInt64(Revision);
        if (MaxElements != 0)
            into.WriteInt64(MaxElements);
    }

    public static bool TryRead(ref ByteReader reader, out PartitionQuota quota)
    {
        var whole = reader.TryReadInt64(out var bytes) & reader.TryReadInt64(out var keys) & reader.TryReadInt64(out var valueBytes)
            & reader.TryReadByte(out var flags) & reader.TryReadUInt64(out var revision);
        var elements = 0L;
        if ((flags & ElementsFlag) != 0)
            whole &= reader.TryReadInt64(out elements) && elements > 0;
        quota = new PartitionQuota(bytes, keys, valueBytes, (flags & NeedTagsFlag) != 0, revision) { MaxElements = elements };
        return whole && bytes >= 0 && keys >= 0 && valueBytes >= 0 && flags <= (NeedTagsFlag | ElementsFlag);
    }
}
