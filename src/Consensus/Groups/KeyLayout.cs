namespace RaftKv.Consensus.Groups;

/// <summary>A partition of a tenant.</summary>
/// <param name="Number">Number of the partition in the cluster.</param>
/// <param name="Divisions">
/// Number of times it was halved. It holds 1/2^Divisions of the keys of one of the tenant's first partitions.
/// </param>
public readonly record struct PartitionShare(uint Number, int Divisions);

/// <summary>Division of a tenant's keys among its partitions. Partitions are divided, never merged. Immutable.</summary>
/// <param name="Tenant">Distinguishes the tenant from an earlier or later one with the same name.</param>
/// <param name="Partitions">The partitions in their order.</param>
public sealed record KeyLayout(uint Tenant, IReadOnlyList<PartitionShare> Partitions)
{
    /// <summary>Maximum number of divisions. <see cref="WidthOf"/> returns 1 for a partition that was divided so often.</summary>
    private const int MaxDivisions = 10;

    /// <summary>
    /// Returns, for each partition, the index of the partition in an earlier layout that held its keys. Null if the
    /// other layout belongs to another tenant or is a later one.
    /// </summary>
    public int[]? IndexesIn(KeyLayout earlier)
    {
        if (Tenant != earlier.Tenant)
            return null;
        var places = new int[Partitions.Count];
        var (place, end, earlierEnd) = (-1, 0, 0);
        for (var i = 0; i < places.Length; i++)
        {
            end += WidthOf(Partitions[i]);
            if (end > earlierEnd)
            {
                if (++place == earlier.Partitions.Count)
                    return null;
                earlierEnd += WidthOf(earlier.Partitions[place]);
            }

            if (end > earlierEnd)
                return null;
            places[i] = place;
        }

        return place == earlier.Partitions.Count - 1 && end == earlierEnd ? places : null;
    }

    /// <summary>Returns the index of the partition with a number; -1 if there is none.</summary>
    public int IndexOf(uint number)
    {
        for (var i = 0; i < Partitions.Count; i++)
        {
            if (Partitions[i].Number == number)
                return i;
        }

        return -1;
    }

    /// <summary>
    /// Returns the point at which a partition begins, on a line where each initial partition takes 1,024 units. A split changes indexes, but
    /// moves no point. The index behind the last partition gives the end of the line.
    /// </summary>
    public int StartOf(int index)
    {
        var start = 0;
        for (var i = 0; i < index; i++)
            start += WidthOf(Partitions[i]);
        return start;
    }

    /// <summary>Returns the index of the partition that begins at a point (<see cref="StartOf"/>); -1 if there is none.</summary>
    public int IndexAt(int start)
    {
        for (var i = 0; i < Partitions.Count && start >= 0; i++)
        {
            if (start == 0)
                return i;
            start -= WidthOf(Partitions[i]);
        }

        return -1;
    }

    private static int WidthOf(PartitionShare partition) => 1 << (MaxDivisions - Math.Clamp(partition.Divisions, 0, MaxDivisions));
}
