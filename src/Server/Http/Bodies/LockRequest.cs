using System.Text.Json.Serialization;

namespace RaftKv.Server.Http;

/// <summary>Body of a request for a lock.</summary>
/// <param name="Owner">Owner, 1 to 256 bytes.</param>
/// <param name="TtlMs">Time to live in milliseconds. Defaults to 30,000.</param>
/// <param name="WaitMs">Time to wait for the lock in milliseconds; 0 to return at once.</param>
/// <param name="Shared">True to share the lock with other owners that request it shared.</param>
/// <param name="Permits">Number of permits of a semaphore; 0 for a lock.</param>
[JsonUnmappedMemberHandling(JsonUnmappedMemberHandling.Disallow)]
internal sealed record LockRequest(string Owner = "", long TtlMs = 30_000, long WaitMs = 0, bool Shared = false, int Permits = 0)
{
    [JsonIgnore]
    public TimeSpan TimeToLive => LockApi.TimeToLive(TtlMs);
}
