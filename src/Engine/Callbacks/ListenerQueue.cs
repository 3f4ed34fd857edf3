using System.Diagnostics.Metrics;
using Tag = System.Collections.Generic.KeyValuePair<string, object?>;

namespace RaftKv.Engine.Callbacks;

/// <summary>
/// Calls the listeners of metrics and spans for threads that must not wait. Listeners belong to the process, so all nodes share the queue.
/// Thread-safe.
/// </summary>
#pragma warning disable CA1711 // it is a queue
public static class ListenerQueue
#pragma warning restore CA1711
{
    public const string ThreadName = "raftkv-listeners";

    private static readonly CallbackQueue<Call> Calls = new(ThreadName, capacity: 65_536, pause: 5, Deliver);

    /// <summary>Number of measurements and spans that were lost because a listener was too slow.</summary>
    public static long Dropped => Calls.Dropped;

    /// <summary>Records a value with up to three attributes, if the histogram has a listener. Allocates nothing.</summary>
    public static void Record(Histogram<double> histogram, double value, Tag first = default, Tag second = default, Tag third = default)
    {
        if (histogram.Enabled)
            Calls.Post(new Call(histogram, value, first, second, third));
    }

    /// <summary>Adds 1 to a counter, if it has a listener.</summary>
    public static void Increment(Counter<long> counter, Tag tag)
    {
        if (counter.Enabled)
            Calls.Post(new Call(counter, First: tag));
    }

    /// <summary>Queues an action that starts or stops a span.</summary>
    public static void Post(Action action) => Calls.Post(new Call(action));

    /// <inheritdoc cref="CallbackQueue{T}.Flush"/>
    public static void Flush() => Calls.Flush();

    private static void Deliver(Call call)
    {
        ReadOnlySpan<Tag> tags = [call.First, call.Second, call.Third];
        while (tags is [.., { Key: null }])
            tags = tags[..^1];
        if (call.Target is Histogram<double> histogram)
            histogram.Record(call.Value, tags);
        else if (call.Target is Counter<long> counter)
            counter.Add(1, tags);
        else
            ((Action)call.Target)();
    }

    private readonly record struct Call(object Target, double Value = 0, Tag First = default, Tag Second = default, Tag Third = default);
}
