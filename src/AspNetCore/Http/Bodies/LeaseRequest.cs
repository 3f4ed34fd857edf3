using System.Text.Json.Serialization;

namespace RaftKv.AspNetCore.Http;

/// <summary>Body of a request for a lease.</summary>
/// <param name="Token">Token of the lease; 0 to create one.</param>
/// <param name="TtlMs">Time to live in milliseconds. Defaults to 30,000.</param>
/// <param name="Key">Key to write, which ends with the lease; null for none.</param>
[JsonUnmappedMemberHandling(JsonUnmappedMemberHandling.Disallow)]
internal sealed record LeaseRequest(
    [property: JsonNumberHandling(JsonNumberHandling.AllowReadingFromString)] ulong Token = 0,
    long TtlMs = 30_000,
    string? Key = null,
    string Value = "");
