using System.Diagnostics.Metrics;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Metrics;

/// <summary>The series of one metric: the queues with the highest values, and one series for all others. Not thread-safe.</summary>
/// <param name="combine">Combines the values of two queues that share a series.</param>
internal sealed class QueueSeries(Func<long, long, long> combine)
{
    private const int MaxQueues = 100, MaxNameLength = 100;

    private readonly PriorityQueue<(string Tenant, string Queue, long Value), long> _highest = new();
    private long? _others;

    public void Add(string tenant, string queue, long value)
    {
        var named = (tenant, queue.Length > MaxNameLength ? string.Concat(queue.EnumerateRunes().Take(MaxNameLength)) : queue, value);
        if (_highest.Count < MaxQueues)
            _highest.Enqueue(named, value);
        else
            _others = combine(_others ?? 0, _highest.EnqueueDequeue(named, value).Value);
    }

    /// <summary>Returns one measurement for each pair of labels. Names that were cut, or that equal the name of the others, can share one.</summary>
    public List<Measurement<long>> ToMeasurements()
    {
        var all = _highest.UnorderedItems.Select(item => item.Element).ToList();
        if (_others is { } others)
            all.Add((BusyTenants.Other, BusyTenants.Other, others));
        return [.. all.GroupBy(queue => (queue.Tenant, queue.Queue), queue => queue.Value).Select(same =>
            new Measurement<long>(same.Aggregate(combine), Tag("db.namespace", same.Key.Tenant), Tag("raftkv.queue", same.Key.Queue)))];

        static KeyValuePair<string, object?> Tag(string name, string value) => new(name, value);
    }
}
