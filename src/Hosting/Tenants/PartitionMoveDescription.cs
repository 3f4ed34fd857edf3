namespace RaftKv.Hosting.Tenants;

/// <summary>A partition that moves, would move, or is being divided.</summary>
/// <param name="Tenant">Name of the tenant, or <c>TENANT:ID:NUMBER</c> for one of its Redis databases.</param>
/// <param name="Partition">Index of the partition in the tenant, from 0.</param>
/// <param name="From">Group that holds the partition.</param>
/// <param name="To">Group that gets the partition, or the first half of a divided one.</param>
/// <param name="Bytes">Bytes of its keys and values, at the start of the move.</param>
/// <param name="Sent">Approximate number of bytes sent. It can exceed <paramref name="Bytes"/>, because changed records
/// are sent again.</param>
public sealed record PartitionMoveDescription(string Tenant, int Partition, uint From, uint To, long Bytes, long Sent)
{
    /// <summary>
    /// Number of the partition in the cluster. It never changes. <see cref="Partition"/> changes when a partition before it is divided.
    /// </summary>
    public uint Number { get; init; }

    /// <summary>Groups that get the halves of a divided partition; empty for a move.</summary>
    public IReadOnlyList<uint> Halves { get; init; } = [];

    /// <summary>
    /// True if the move or division was taken back, and group <see cref="From"/> has not confirmed it yet. If the group
    /// had given the partition up before, the move continues.
    /// </summary>
    public bool IsTakenBack { get; init; }
}
