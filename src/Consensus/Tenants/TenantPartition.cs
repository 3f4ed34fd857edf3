using System.Text.Json.Serialization;
using RaftKv.Consensus.Groups;

namespace RaftKv.Consensus.Tenants;

/// <summary>A partition of a tenant, as recorded in the catalogue.</summary>
/// <param name="Number">Number in the cluster, from 1; 0 for the partition of the default tenant.</param>
/// <param name="Group">Group that has the partition. The ring only decides where a partition begins and where it
/// should move.</param>
/// <param name="Divisions">Number of times it was halved. It has 1/2^Divisions of the keys of an initial partition.</param>
/// <param name="IsPinned">True if the partition stays in its group regardless of the ring.</param>
public record struct TenantPartition(uint Number, uint Group, int Divisions = 0, bool IsPinned = false)
{
    /// <summary>True if the cluster has chosen the group instead of the ring, and may choose again. Set from feature level 6 on.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool IsPlaced { get; init; }

    /// <summary>Fields that this program does not know, for the JSON reader; null if there are none.</summary>
    [JsonExtensionData]
    public UnknownFields? Unknown { get; set; }

    [JsonIgnore]
    public readonly PartitionRoute Route => new(Group, Number);
}
