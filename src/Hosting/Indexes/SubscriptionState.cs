using System.Text;
using System.Text.Json;

namespace RaftKv.Hosting.Indexes;

/// <summary>The progress of a subscription in one tenant. Persisted as JSON.</summary>
/// <param name="Version">Version of the latest turn: its date in microseconds since the Unix epoch, or one more than the version before.</param>
/// <param name="Anchor">Revision of <see cref="SubscriptionKeys.Anchor"/> at the start of the latest resend.</param>
/// <param name="ResendVersion">Version at which the present resend has begun; null if it is complete.</param>
/// <param name="Continuation">Place of the resend's next page; null before the first.</param>
/// <param name="Unmarked"><see cref="StoredIndexes.Unmarked"/> at the start of the latest resend.</param>
/// <param name="BehindSince">Date in milliseconds of the oldest change whose delivery has failed; null after a complete pass.</param>
internal sealed record SubscriptionState(
    long Version, ulong Anchor, long? ResendVersion, string? Continuation, long Unmarked = 0, long? BehindSince = null)
{
    private const int PaddedLength = 176;

    public static SubscriptionState? Read(byte[] key, Entry? stored) =>
        stored is { } entry ? IndexJson.Read(key, entry, IndexJson.Default.SubscriptionState, static _ => true) : null;

    /// <summary>Only the continuation changes the length, so a full tenant admits all other changes.</summary>
    public byte[] ToBytes() => Encoding.UTF8.GetBytes(
        JsonSerializer.Serialize(this, IndexJson.Default.SubscriptionState).PadRight(PaddedLength + (Continuation?.Length ?? 0)));
}
