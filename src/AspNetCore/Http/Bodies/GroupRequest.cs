using System.Text.Json.Serialization;

namespace RaftKv.AspNetCore.Http;

/// <summary>Changes of a data group. Missing fields stay unchanged.</summary>
/// <param name="Weight">Share of the tenants' partitions, relative to other groups.</param>
/// <param name="Leader">Preferred leader; empty to let the cluster choose.</param>
[JsonUnmappedMemberHandling(JsonUnmappedMemberHandling.Disallow)]
internal sealed record GroupRequest(int? Weight = null, string? Leader = null);

/// <summary>Changes of all data groups.</summary>
/// <param name="ReplicationFactor">Number of nodes that hold each group.</param>
[JsonUnmappedMemberHandling(JsonUnmappedMemberHandling.Disallow)]
internal sealed record GroupsRequest(int ReplicationFactor);
