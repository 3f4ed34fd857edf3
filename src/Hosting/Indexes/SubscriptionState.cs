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
internal sealed record SubscriptionState(
    long Version,
    ulong Anchor,
    long? ResendVersion,
    string? Continuation,
    long Unmarked = 0,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)] int Generation = 0)
{
    /// <summary>A turn's first version is its date in microseconds, so its last one has the same millisecond.</summary>
    public const int VersionsPerTurn = 1_000;

    private const int PaddedLength = 176;

    /// <summary>Returns the date of a version, in milliseconds since the Unix epoch.</summary>
    public static long DateOf(long version) => version / TimeSpan.MicrosecondsPerMillisecond;

    public static SubscriptionState? Read(byte[] key, Entry? stored) =>
        stored is { } entry ? IndexJson.Read(key, entry, IndexJson.Default.SubscriptionState, static _ => true) : null;

    /// <summary>Only the continuation changes the length, so a full tenant admits all other changes.</summary>
    public byte[] ToBytes() => Encoding.UTF8.GetBytes(
        JsonSerializer.Serialize(this, IndexJson.Default.SubscriptionState).PadRight(PaddedLength + (Continuation?.Length ?? 0)));
}
