using System.Threading.RateLimiting;

namespace RaftKv.Hosting.RateLimits;

/// <summary>The answer of a rate limiter. Its disposal returns no permits.</summary>
/// <param name="isAcquired">True if the permits are granted.</param>
/// <param name="retryAfter">Time until the bucket has the permits; null if they are granted, or the time is not known.</param>
/// <param name="reason">Reason why the shared bucket has not decided; null if it has.</param>
internal sealed class PermitLease(bool isAcquired, TimeSpan? retryAfter = null, string? reason = null) : RateLimitLease
{
    public static PermitLease Granted { get; } = new(true);

    public static PermitLease Refused { get; } = new(false);

    public override bool IsAcquired => isAcquired;

    public TimeSpan? RetryAfter => retryAfter;

    public override IEnumerable<string> MetadataNames
    {
        get
        {
            if (retryAfter is not null)
                yield return MetadataName.RetryAfter.Name;
            if (reason is not null)
                yield return MetadataName.ReasonPhrase.Name;
        }
    }

    /// <summary>Returns the lease for permits that are available after some milliseconds. It is acquired for 0.</summary>
    public static PermitLease After(long wait, string? reason = null) =>
        wait > 0 ? new(false, TimeSpan.FromMilliseconds(wait), reason) : reason is null ? Granted : new(true, null, reason);

    public override bool TryGetMetadata(string metadataName, out object? metadata)
    {
        metadata = metadataName == MetadataName.RetryAfter.Name ? retryAfter : metadataName == MetadataName.ReasonPhrase.Name ? reason : null;
        return metadata is not null;
    }
}
