using RaftKv.Consensus.Groups;

namespace RaftKv.Redis.Execution;

/// <summary>
/// Partitions that have answered a request of this node. The record of a tenant or database names its partitions before their groups have
/// created them. In that time a group could return the first request of a pipeline and apply the second. Thread-safe.
/// </summary>
/// <remarks>Numbers of partitions are never reused. A number that another one has displaced only makes one more request wait.</remarks>
internal sealed class ServedPartitions
{
    private readonly uint[] _numbers = new uint[16_384];

    /// <summary>True if the partition is known to have been created. Partition 0 exists with its group.</summary>
    public bool Contains(PartitionRoute route) =>
        route.Partition == 0 ? route != PartitionRoute.Unknown : _numbers[route.Partition % _numbers.Length] == route.Partition;

    public void Add(PartitionRoute route)
    {
        if (route.Partition != 0)
            _numbers[route.Partition % _numbers.Length] = route.Partition;
    }
}
