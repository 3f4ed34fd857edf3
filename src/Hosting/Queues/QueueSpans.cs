using System.Diagnostics;
using RaftKv.Consensus.Transport;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Collections;

/// <summary>
/// Starts the spans of messages, as OpenTelemetry's semantic conventions for messaging name them. Each becomes <see cref="Activity.Current"/>,
/// so start it in an async method or dispose it before returning. A span that is not sampled is null. Thread-safe.
/// </summary>
/// <remarks>
/// Invariant: only an application that listens to this source stores trace contexts, which use quota (<c>QueueTracingTests</c>).
/// </remarks>
internal static class QueueSpans
{
    private static readonly ActivitySource Source = new("RaftKv.Queues", PeerVersions.Program);

    public static bool AreWanted => Source.HasListeners() && !RequestMetrics.AreSpansSuppressed;

    /// <summary>A transaction only creates the message. Its commit sends it.</summary>
    public static Activity? StartSend(StoredQueue queue, bool isInTransaction) =>
        isInTransaction ? Start(queue, "create", "create", ActivityKind.Producer) : Start(queue, "send", "send", ActivityKind.Producer);

    /// <summary>Records that the application's own loop has got a message. The wait has no span, because it may be idle polling.</summary>
    public static void RecordReceive(QueueDelivery delivery) => Start(delivery, "receive", "receive", ActivityKind.Client)?.Dispose();

    /// <summary>The span continues the trace of the message, unless the workers run within another span.</summary>
    public static Activity? StartProcess(QueueDelivery delivery)
    {
        // Workers that a request has started keep its span after its end. All messages without a context would join that trace.
        if (AreWanted && Activity.Current is { IsStopped: true })
            Activity.Current = null;
        return Start(delivery, "process", "process", ActivityKind.Consumer, continuesTrace: Activity.Current is null);
    }

    /// <summary>A settlement begins no trace of its own.</summary>
    public static Activity? StartSettle(QueueDelivery delivery, Settlement settlement) => Activity.Current is null ? null : Start(
        delivery,
        settlement switch
        {
            Settlement.Complete => "complete",
            Settlement.Retry => "retry",
            Settlement.DeadLetter => "dead_letter",
            _ => "release",
        },
        "settle",
        ActivityKind.Client);

    /// <summary>Records only the type of the exception, because its message can quote a value.</summary>
    public static void SetError(Activity? span, Exception error) =>
        span?.SetTag("error.type", error.GetType().FullName).SetStatus(ActivityStatusCode.Error);

    private static Activity? Start(QueueDelivery delivery, string name, string type, ActivityKind kind, bool continuesTrace = false)
    {
        if (!AreWanted)
            return null;
        var created = TraceInId.ContextOf(delivery.State.Id.Span);
        var span = Start(delivery.Queue, name, type, kind, continuesTrace ? created : default, created == default ? null : [new(created)]);
        return span is { IsAllDataRequested: true }
            ? span.SetTag("messaging.message.id", delivery.Id).SetTag("messaging.raftkv.message.attempt", (int)delivery.State.Attempts) : span;
    }

    /// <summary>Samplers see the attributes that a span has from its start.</summary>
    private static Activity? Start(
        StoredQueue queue, string name, string type, ActivityKind kind, ActivityContext parent = default, ActivityLink[]? links = null)
    {
        KeyValuePair<string, object?>[] tags =
        [
            new("messaging.system", "raftkv"), new("messaging.operation.name", name), new("messaging.operation.type", type),
            new("messaging.destination.name", queue.Name), new("db.namespace", queue.Client.Name),
        ];
        return Source.StartActivity($"{name} {queue.Name}", kind, parent, tags, links);
    }
}
