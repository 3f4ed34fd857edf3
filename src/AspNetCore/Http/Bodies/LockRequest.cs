using System.Text.Json.Serialization;

namespace RaftKv.AspNetCore.Http;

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
    public TimeSpan TimeToLive => ToTimeToLive(TtlMs);

    /// <summary>Converts the field ttlMs of a request.</summary>
    /// <exception cref="ArgumentException">The time is not possible for a lock or lease.</exception>
    public static TimeSpan ToTimeToLive(long milliseconds) =>
        milliseconds is >= 100 and <= 86_400_000 ? TimeSpan.FromMilliseconds(milliseconds)
        : throw new ArgumentException("The field 'ttlMs' must be 100 to 86400000.");
}
