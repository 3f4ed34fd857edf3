using RaftKv.Consensus.Groups;

namespace RaftKv.Consensus.Tenants;

/// <summary>A partition whose data a restore replaces. Immutable.</summary>
/// <param name="Group">Group of both partitions.</param>
/// <param name="Number">The partition that clients use.</param>
/// <param name="Restored">The partition that receives the records of the backup.</param>
public sealed record ReplacedPartition(uint Group, uint Number, uint Restored) : CatalogueObject;
