using System.IO.Hashing;
using DotNext.Net.ConsistentHash;
using RaftKv.Consensus.Groups;

namespace RaftKv.Consensus.Placement;

/// <summary>
/// Maps keys to partitions of their tenant: jump consistent hash (Lamping and Veach, arXiv 1406.2294) over XXH64 of
/// the key. It needs no memory and distributes keys almost evenly.
/// Invariant: a key has the same partition in every process, machine and version, because stored keys are found by it
/// (KeyPartitionerTests).
/// </summary>
public static class KeyPartitioner
{
    /// <summary>Returns the index of a key's partition, 0 to <paramref name="partitions"/> - 1. Does not allocate.</summary>
    /// <param name="key">Any bytes. With a hash tag as in Redis Cluster, only the tag is hashed, so keys with the
    /// same tag are in one partition.</param>
    /// <param name="partitions">Number of partitions, at least 1.</param>
    /// <exception cref="ArgumentOutOfRangeException"><paramref name="partitions"/> is below 1.</exception>
    public static int PartitionOf(ReadOnlySpan<byte> key, int partitions)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(partitions, 1);
        // Most tenants have one partition and need no hash.
        return partitions == 1 ? 0 : PartitionOf(HashOf(key), partitions);
    }

    /// <summary>Returns the index of the partition for a hash from <see cref="HashOf"/>.</summary>
    /// <exception cref="ArgumentOutOfRangeException"><paramref name="partitions"/> is below 1.</exception>
    public static int PartitionOf(ulong hash, int partitions)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(partitions, 1);
        return partitions == 1 ? 0 : JumpHash.GetBucket(hash, partitions);
    }

    /// <summary>
    /// Returns the part of a partition that contains a hash, after the partition was halved several times: 0 to
    /// 2^<paramref name="divisions"/> - 1. Part p splits into parts 2p and 2p + 1. Jump hash has already used the
    /// bits of the hash, so they are mixed again (finalizer of MurmurHash3); otherwise the halves would be uneven.
    /// </summary>
    /// <param name="hash">A hash from <see cref="HashOf"/>.</param>
    /// <param name="divisions">Number of divisions, 0 to 30.</param>
    public static int PartOf(ulong hash, int divisions)
    {
        hash = (hash ^ (hash >> 33)) * 0xFF51AFD7ED558CCD;
        hash = (hash ^ (hash >> 33)) * 0xC4CEB9FE1A85EC53;
        return (int)((hash ^ (hash >> 33)) >> 33 >> (31 - divisions));
    }

    public static ulong HashOf(ReadOnlySpan<byte> key) => XxHash64.HashToUInt64(TagOf(key));

    /// <summary>True if a key has a hash tag. All longer keys that begin with this key then have the same tag.</summary>
    public static bool HasTag(ReadOnlySpan<byte> key) => TagOf(key).Length < key.Length;

    /// <summary>True if all keys with a prefix are in the same partition as a key, for any number of partitions.</summary>
    public static bool AreColocated(ReadOnlySpan<byte> prefix, ReadOnlySpan<byte> key) => HasTag(prefix) && HashOf(prefix) == HashOf(key);

    /// <summary>
    /// Returns the hash tag of a key: the bytes between the first <c>{</c> and the next <c>}</c>. Returns the whole
    /// key if there are none.
    /// </summary>
    public static ReadOnlySpan<byte> TagOf(ReadOnlySpan<byte> key) => KeyTag.Of(key);
}
