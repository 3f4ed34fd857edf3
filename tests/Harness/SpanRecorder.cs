using System.Collections.Concurrent;
using System.Diagnostics;
using RaftKv.Engine.Callbacks;

namespace RaftKv.Tests.Harness;

/// <summary>
/// Begins a trace and records the spans of RaftKv in it. The trace is the current one of the test until the end. Tests that run at the same
/// time have other traces.
/// </summary>
public sealed class SpanRecorder : IDisposable
{
    private readonly ConcurrentQueue<Activity> _ended = [];
    private readonly ActivityListener _listener;

    /// <param name="alsoNamed">Name of further spans to record, of any trace.</param>
    public SpanRecorder(string? alsoNamed = null)
    {
        Root = new Activity("test") { ActivityTraceFlags = ActivityTraceFlags.Recorded }.SetIdFormat(ActivityIdFormat.W3C).Start();
        var trace = Root.TraceId;
        _listener = new ActivityListener
        {
            ShouldListenTo = source => source.Name == "RaftKv",
            Sample = (ref ActivityCreationOptions<ActivityContext> options) =>
                options.Parent.TraceId == trace || options.Name == alsoNamed
                    ? ActivitySamplingResult.AllDataAndRecorded
                    : ActivitySamplingResult.None,
            // A listener also gets the spans that other listeners have sampled.
            ActivityStopped = span =>
            {
                if (span.TraceId == trace || span.OperationName == alsoNamed)
                    _ended.Enqueue(span);
            },
        };
        ActivitySource.AddActivityListener(_listener);
    }

    /// <summary>The span above all others.</summary>
    public Activity Root { get; }

    /// <summary>The spans that have ended, in the order in which the listener got them.</summary>
    public IReadOnlyList<Activity> Ended
    {
        get
        {
            ListenerQueue.Flush();
            return [.. _ended];
        }
    }

    public void Dispose()
    {
        _listener.Dispose();
        Root.Dispose();
    }
}
