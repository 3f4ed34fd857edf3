using System.Diagnostics;

namespace RaftKv.Engine.Callbacks;

/// <summary>
/// A span without children that samplers and listeners see only after its end, through <see cref="ListenerQueue"/>. It has the times of
/// the calls. Not thread-safe.
/// </summary>
public sealed class DeferredSpan(ActivitySource source, string name, ActivityKind kind, ActivityContext parent, KeyValuePair<string, object?>[] tags)
{
    private readonly DateTimeOffset _start = DateTimeOffset.UtcNow;
    private readonly List<ActivityEvent> _events = [];

    public void AddEvent(ActivityEvent added) => _events.Add(added);

    /// <summary>Ends the span. It must not be used afterwards.</summary>
    /// <param name="error">The kind of its failure, one of a few words; null for a success.</param>
    public void End(string? error = null)
    {
        var end = DateTime.UtcNow;
        ListenerQueue.Post(() =>
        {
            using var span = source.StartActivity(name, kind, parent, tags, startTime: _start)?.SetEndTime(end);
            foreach (var added in _events)
                span?.AddEvent(added);
            if (error is not null)
                span?.SetTag("error.type", error).SetStatus(ActivityStatusCode.Error);
        });
    }
}
