using RaftKv.Hosting.Indexes;

namespace RaftKv.AspNetCore.Http;

/// <summary>A <see cref="SubscriptionDescription"/>.</summary>
internal sealed record SubscriptionSummary(
    string Prefix, string Name, long Backlog, long LagMs, bool IsResending, long Refused, IReadOnlyList<string> RefusedKeys)
{
    public static SubscriptionSummary Of(SubscriptionDescription subscription) => new(
        subscription.Prefix, subscription.Name, subscription.Backlog, (long)subscription.Lag.TotalMilliseconds, subscription.IsResending,
        subscription.Refused, subscription.RefusedKeys);
}
