using System.Text.Json.Serialization;
using RaftKv.Hosting.Tenants;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// Settings of a tenant to create or change. Missing fields stay unchanged. Unknown fields are refused, because a
/// misspelled quota would otherwise have no effect.
/// </summary>
[JsonUnmappedMemberHandling(JsonUnmappedMemberHandling.Disallow)]
internal sealed record TenantRequest(int? Partitions = null, long? MaxBytes = null, long? MaxKeys = null, long? MaxValueBytes = null,
int? MaxOperationsPerSecond = null, int? MaxConnections = null, int? Weight = null,
[property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] long? MaxElements = null,
[property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] int? MaxPartitions = null)
{
    /// <summary>Returns <paramref name="settings"/> with the changes of this request.</summary>
    /// <exception cref="ArgumentOutOfRangeException">A value is out of range. The message names it.</exception>
    public TenantSettings Over(TenantSettings settings) => settings with
    {
        Partitions = Partitions ?? settings.Partitions,
        MaxPartitions = MaxPartitions ?? settings.MaxPartitions,
        MaxBytes = MaxBytes ?? settings.MaxBytes,
        MaxKeys = MaxKeys ?? settings.MaxKeys,
        MaxElements = MaxElements ?? settings.MaxElements,
        MaxValueBytes = MaxValueBytes ?? settings.MaxValueBytes,
        MaxOperationsPerSecond = MaxOperationsPerSecond ?? settings.MaxOperationsPerSecond,
        MaxConnections = MaxConnections ?? settings.MaxConnections,
        Weight = Weight ?? settings.Weight,
    };
}
