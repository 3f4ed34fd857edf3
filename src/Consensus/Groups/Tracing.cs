using System.Diagnostics;
using RaftKv.Consensus.Transport;
using RaftKv.Engine.Callbacks;

namespace RaftKv.Consensus.Groups;

/// <summary>
/// Spans of the activity source <c>RaftKv</c>. They begin and end on different threads, so none of them becomes
/// <see cref="Activity.Current"/>. Spans never contain keys or values. Thread-safe.
/// </summary>
internal static class Tracing
{
    private static readonly ActivitySource Source = new("RaftKv", PeerVersions.Program);

    /// <summary>True if a listener may want spans. Ask it first: without a listener, tracing must cost nothing.</summary>
    public static bool HasListeners => Source.HasListeners();

    /// <summary>Starts a span; null if it is not sampled.</summary>
    /// <param name="parent">The span above it; without one, <see cref="Activity.Current"/>.</param>
    public static Activity? Start(string name, ActivityKind kind, in ActivityContext parent = default)
    {
        var current = Activity.Current;
        var span = Source.StartActivity(name, kind, parent);
        if (span is not null)
            Activity.Current = current;
        return span;
    }

    /// <summary>Starts a span on a shard's thread, which must not call samplers and listeners.</summary>
    public static DeferredSpan StartDeferred(string name, ActivityKind kind, in ActivityContext parent, KeyValuePair<string, object?>[] tags) =>
        new(Source, name, kind, parent, tags);

    /// <summary>Ends a span.</summary>
    /// <param name="error">The kind of its failure, one of a few words; null for a success.</param>
    public static void End(Activity span, string? error = null)
    {
        if (error is not null)
            span.SetTag("error.type", error).SetStatus(ActivityStatusCode.Error);
        var current = Activity.Current;
        span.Stop();
        Activity.Current = current;
    }
}
