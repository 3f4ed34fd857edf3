using RaftKv.Consensus.Groups;

namespace RaftKv.Redis.Execution;

/// <summary>
/// Partitions that have answered a request of this node. The record of a tenant or database names its partitions before their groups have
/// created them. In that time a group could return the first request of a pipeline and apply the second. Thread-safe.
/// </summary>
internal sealed class ServedPartitions
{
    private readonly Lock _gate = new();

    // A bit for each number. The cluster counts partitions from 1, and never reuses a number.
    private volatile byte[] _bits = [];

    /// <summary>True if the partition is known to have been created. Partition 0 exists with its group.</summary>
    public bool Contains(PartitionRoute route)
    {
        var (bits, number) = (_bits, route.Partition);
        return number == 0 ? route != PartitionRoute.Unknown : number / 8 < bits.Length && (bits[number / 8] & BitOf(number)) != 0;
    }

    public void Add(PartitionRoute route)
    {
        if (route.Partition == 0 || Contains(route))
            return;
        lock (_gate)
        {
            var (bits, index) = (_bits, (int)(route.Partition / 8));
            if (index >= bits.Length)
                Array.Resize(ref bits, 2 * (index + 1));
            bits[index] |= BitOf(route.Partition);
            _bits = bits;
        }
    }

    private static byte BitOf(uint number) => (byte)(1 << (int)(number % 8));
}
