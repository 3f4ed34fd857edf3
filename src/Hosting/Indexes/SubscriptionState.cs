using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization;

namespace RaftKv.Hosting.Indexes;

/// <summary>The progress of a subscription in one tenant. Persisted as JSON.</summary>
/// <param name="Version">Highest version that the latest turn may give to a batch.</param>
/// <param name="Anchor">Revision of <see cref="SubscriptionKeys.Anchor"/> at the start of the latest resend.</param>
/// <param name="ResendVersion">Version at which the present resend has begun; null if it is complete.</param>
/// <param name="Continuation">Place of the resend's next page; null before the first.</param>
/// <param name="Unmarked"><see cref="StoredIndexes.Unmarked"/> at the start of the latest resend.</param>
/// <param name="Generation">Generation of the instance that has begun the latest turn. Version 0.6 drops this member.</param>
/// <param name="Due">Second since the Unix epoch of the next resend, if some timers have had no room; otherwise 0.</param>
internal sealed record SubscriptionState(
    long Version,
    ulong Anchor,
    long? ResendVersion,
    string? Continuation,
    long Unmarked = 0,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)] int Generation = 0,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)] long Due = 0)
{
    /// <summary>A turn's first version is its date in microseconds, so its last one has the same millisecond.</summary>
    public const int VersionsPerTurn = 1_000;

    private const int PaddedLength = 176;

    /// <summary>Milliseconds before a resend that stands in for timers.</summary>
    private const long LeastPause = 60_000;

    /// <summary>Returns the date of a version, in milliseconds since the Unix epoch.</summary>
    public static long DateOf(long version) => version / TimeSpan.MicrosecondsPerMillisecond;

    /// <summary>Returns the date at which a resend must begin, in milliseconds; null if none must, or one is under way.</summary>
    public long? FindDueDate() => ResendVersion is null && Due > 0 ? Math.Min(Due, uint.MaxValue) * TimeSpan.MillisecondsPerSecond : null;

    /// <summary>Returns the state with a resend at this date or earlier, but not within <see cref="LeastPause"/>.</summary>
    public SubscriptionState WithResendAt(long date, long now) =>
        this with { Due = Math.Min(SecondOf(Math.Max(date, now + LeastPause)), Due == 0 ? long.MaxValue : Due) };

    /// <summary>Returns the state after a resend. The next one waits for at least as long as this one has taken.</summary>
    public SubscriptionState EndResend(long now)
    {
        var earliest = SecondOf(now + Math.Max(LeastPause, now - DateOf(ResendVersion!.Value)));
        return this with { ResendVersion = null, Continuation = null, Due = Due == 0 ? 0 : Math.Max(Due, earliest) };
    }

    public static SubscriptionState? Read(byte[] key, Entry? stored) =>
        stored is { } entry ? IndexJson.Read(key, entry, IndexJson.Default.SubscriptionState, static _ => true) : null;

    /// <summary>Only the continuation changes the length, so a full tenant admits all other changes.</summary>
    public byte[] ToBytes() => Encoding.UTF8.GetBytes(
        JsonSerializer.Serialize(this, IndexJson.Default.SubscriptionState).PadRight(PaddedLength + (Continuation?.Length ?? 0)));

    private static long SecondOf(long date) => Math.Min(date / TimeSpan.MillisecondsPerSecond, uint.MaxValue);
}
