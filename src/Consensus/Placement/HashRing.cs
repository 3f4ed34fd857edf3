using System.Buffers.Binary;
using System.IO.Hashing;
using System.Numerics;

namespace RaftKv.Consensus.Placement;

/// <summary>
/// Maps partitions to groups by consistent hashing (Karger et al., STOC 1997). Each group has virtual nodes, which
/// are points on a ring of 2^32 positions. A partition has one position and belongs to the group of the next point.
/// Immutable and thread-safe.
/// A ring has at least one group, so every partition has a result.
/// Invariant: equal groups, weights and virtual nodes give the same result in every process, machine and version. The
/// hashes in <see cref="PointOf"/> and <see cref="PositionOf"/> never change (HashRingTests).
/// Invariant: a group that joins or gets more weight only receives partitions. One that leaves or gets less weight
/// only gives them away. No partition moves between two other groups (HashRingProperties).
/// </summary>
/// <remarks>
/// Other methods do not fit. Jump hash has no weights and lets only the last group leave. Rendezvous hashing needs a hash for each group in
/// every look-up. With bounded loads, a change of two groups moves partitions of a third.
/// </remarks>
public sealed class HashRing
{
    /// <summary>
    /// Default number of virtual nodes per unit of weight. The share of a group deviates by 1/sqrt(2048) = 2.2 %.
    /// More points would not help: with perfect shares, chance alone spreads 10,000 partitions over ten groups with a
    /// deviation of 3 %. A group needs 24 to 32 KiB.
    /// </summary>
    public const int DefaultVirtualNodes = 2048;

    /// <summary>Maximum number of points on a ring. Limits the memory for a wrong weight to 256 MiB.</summary>
    public const int MaxPoints = 1 << 24;

    // Points in ascending order, with the position in the upper half and the group in the lower half. Of several
    // points at one position, the lowest group wins. The last element repeats the first group at the last position,
    // which closes the ring.
    private readonly ulong[] _points;

    // For each value of the top bits of a position, the first point to compare. The search needs a step or two from
    // there.
    private readonly int[] _starts;
    private readonly int _shift;

    /// <summary>
    /// Creates a ring. Sorting the points takes milliseconds for ten groups and tenths of a second for a thousand,
    /// too long for a shard's thread.
    /// </summary>
    /// <param name="groups">Groups in any order.</param>
    /// <param name="virtualNodes">Points per unit of weight, at least 1. It must never change in a cluster: with
    /// another number most partitions would belong elsewhere.</param>
    /// <exception cref="ArgumentException">There is no group, a group occurs twice, a weight or
    /// <paramref name="virtualNodes"/> is below 1, or there would be more than <see cref="MaxPoints"/>
    /// points.</exception>
    public HashRing(IEnumerable<WeightedGroup> groups, int virtualNodes = DefaultVirtualNodes)
    {
        WeightedGroup[] sorted = [.. groups.OrderBy(g => g.Group)];
        var count = CountPoints(sorted, virtualNodes);
        Groups = sorted;
        _points = new ulong[count + 1];
        var next = 0;
        foreach (var (group, weight) in sorted)
        {
            for (var index = 0; index < weight * virtualNodes; index++)
                _points[next++] = PointOf(group, (uint)index);
        }

        Array.Sort(_points, 0, count);
        _points[count] = ((ulong)uint.MaxValue << 32) | (uint)_points[0];

        var bits = BitOperations.Log2((uint)count) + 1;
        _shift = 64 - bits;
        _starts = new int[1 << bits];
        for (int start = 0, point = 0; start < _starts.Length; start++)
        {
            while (point < count && _points[point] >> _shift < (ulong)start)
                point++;
            _starts[start] = point;
        }
    }

    /// <summary>Groups in ascending order.</summary>
    public IReadOnlyList<WeightedGroup> Groups { get; }

    /// <summary>Returns the group of a partition. Does not allocate.</summary>
    /// <param name="partition">Number of the partition in the cluster. The index in its tenant would put the first
    /// partitions of all tenants on one group.</param>
    public uint GroupOf(uint partition) => GroupAt(PositionOf(partition));

    /// <summary>Returns the group of the first point at or after a position.</summary>
    internal uint GroupAt(uint position)
    {
        var sought = (ulong)position << 32;
        var point = _starts[(int)(sought >> _shift)];
        while (_points[point] < sought)
            point++;
        return (uint)_points[point];
    }

    private static int CountPoints(WeightedGroup[] sorted, int virtualNodes)
    {
        if (sorted.Length == 0)
            throw new ArgumentException("a ring has at least one group");
        if (virtualNodes < 1)
            throw new ArgumentException($"a ring has at least one virtual node for each unit of weight, not {virtualNodes}");
        var weights = 0L;
        for (var i = 0; i < sorted.Length; i++)
        {
            var (group, weight) = sorted[i];
            if (weight < 1)
                throw new ArgumentException($"the weight of group {group} is {weight}; it must be at least 1");
            if (i > 0 && sorted[i - 1].Group == group)
                throw new ArgumentException($"group {group} is given twice");
            weights += weight;
        }

        var points = (Int128)weights * virtualNodes;
        return points <= MaxPoints ? (int)points : throw new ArgumentException($"a ring has at most {MaxPoints} points, not {points}");
    }

    // Hashes group and index, 4 bytes each, little-endian.
    private static ulong PointOf(uint group, uint index)
    {
        Span<byte> bytes = stackalloc byte[8];
        BinaryPrimitives.WriteUInt32LittleEndian(bytes, group);
        BinaryPrimitives.WriteUInt32LittleEndian(bytes[4..], index);
        return (XxHash64.HashToUInt64(bytes) & 0xFFFFFFFF_00000000) | group;
    }

    // Hashes the number, 4 bytes, little-endian. The length differs from that of a point, so the hashes are
    // independent.
    private static uint PositionOf(uint partition)
    {
        Span<byte> bytes = stackalloc byte[4];
        BinaryPrimitives.WriteUInt32LittleEndian(bytes, partition);
        return (uint)(XxHash64.HashToUInt64(bytes) >> 32);
    }
}
