using System.Text.Json.Serialization;

namespace RaftKv.AspNetCore.Http;

/// <summary>A token to create.</summary>
/// <param name="Name">Name of the token, unique in the cluster.</param>
/// <param name="Role">administrator, read-write, read-only or metrics.</param>
/// <param name="Tenant">Tenant whose keys it opens, for read-write and read-only.</param>
/// <param name="TtlMs">Milliseconds until it expires; null for never.</param>
[JsonUnmappedMemberHandling(JsonUnmappedMemberHandling.Disallow)]
internal sealed record TokenRequest(string Name, string Role, string? Tenant = null, long? TtlMs = null);
