using System.Text.Json;

namespace RaftKv.Hosting.Indexes;

/// <summary>The progress of a subscription in one tenant. Persisted as JSON.</summary>
/// <param name="Version">Version of the latest turn: its date in microseconds since the Unix epoch, or one more than the version before.</param>
/// <param name="Anchor">Revision of <see cref="SubscriptionKeys.Anchor"/> at the start of the latest resend.</param>
/// <param name="ResendVersion">Version at which the present resend has begun; null if it is complete.</param>
/// <param name="Continuation">Place of the resend's next page; null before the first.</param>
internal sealed record SubscriptionState(long Version, ulong Anchor, long? ResendVersion, string? Continuation)
{
    public static SubscriptionState? Read(byte[] key, Entry? stored) =>
        stored is { } entry ? IndexJson.Read(key, entry, IndexJson.Default.SubscriptionState, static _ => true) : null;

    public byte[] ToBytes() => JsonSerializer.SerializeToUtf8Bytes(this, IndexJson.Default.SubscriptionState);
}
