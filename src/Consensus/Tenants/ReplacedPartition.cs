using RaftKv.Consensus.Groups;

namespace RaftKv.Consensus.Tenants;

/// <summary>A partition whose data a restore replaces. Immutable.</summary>
/// <param name="Group">Group of both partitions. If it was given up before the restore, the restored one lies in another group.</param>
/// <param name="Number">The partition that clients use.</param>
/// <param name="Restored">The partition that receives the records of the backup.</param>
public sealed record ReplacedPartition(uint Group, uint Number, uint Restored) : CatalogueObject
{
    /// <summary>Feature level from which a restore replaces the partitions of a group that was given up.</summary>
    internal const int LostLevel = 7;
}
