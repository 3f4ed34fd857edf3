using System.Collections.Concurrent;
using System.Diagnostics.Metrics;
using RaftKv.Engine.Callbacks;

namespace RaftKv.Consensus.Groups.Status;

/// <summary>
/// Instruments that the shards and the log of a node record. Without a listener a measurement costs one comparison: it
/// reads no clock. Record them with <see cref="ListenerQueue"/>. Thread-safe.
/// </summary>
internal sealed class NodeInstruments
{
    private readonly ConcurrentDictionary<(uint Group, string Cause), long> _leaderChanges = new();
    private readonly Histogram<double> _leaderGap;

    public NodeInstruments(Meter meter)
    {
        meter.CreateObservableCounter(
            "raftkv.leader.changes", ReadLeaderChanges, "{change}", "Changes of a group's leader, counted by the new leader.");
        _leaderGap = meter.CreateHistogram(
            "raftkv.leader.gap", "s", "Time from the last sign of a leader to the first commit of the next one.", advice: Durations);
        CommitDuration = meter.CreateHistogram(
            "raftkv.commit.duration", "s", "Time from the proposal of an entry to its application on the leader.", advice: Durations);
        SyncDuration = meter.CreateHistogram(
            "raftkv.wal.sync.duration", "s", "Time in which the disk writes and syncs a part of the write-ahead log.", advice: Durations);
    }

    /// <summary>
    /// Upper bounds of the buckets of all durations, in seconds. Most requests take less than the first of the usual
    /// bounds, 1 ms.
    /// </summary>
    public static InstrumentAdvice<double> Durations { get; } = new()
    {
        HistogramBucketBoundaries = [0.00005, 0.0001, 0.00025, 0.0005, 0.001, 0.005, 0.01, 0.05, 0.1, 0.5, 1, 5, 10],
    };

    /// <summary>Time from the proposal of an entry to its application on the leader.</summary>
    public Histogram<double> CommitDuration { get; }

    /// <summary>Time in which the disk writes and syncs a frame of the log.</summary>
    public Histogram<double> SyncDuration { get; }

    /// <summary>Returns the groups that have a replica on this node.</summary>
    public Func<IEnumerable<uint>> Groups { get; set; } = static () => [];

    /// <summary>Returns the attribute that names a group.</summary>
    public static KeyValuePair<string, object?> TagOf(uint group) => new("raftkv.group", group);

    /// <summary>Records that this node has taken over a group.</summary>
    public void RecordLeaderChange(LeaderChange change)
    {
        _leaderChanges.AddOrUpdate((change.Group, change.Cause), 1, static (_, count) => count + 1);
        ListenerQueue.Record(_leaderGap, (change.CommittedAt - change.SeenAt) / 1e9, TagOf(change.Group), TagOfCause(change.Cause));
    }

    private static KeyValuePair<string, object?> TagOfCause(string cause) => new("raftkv.cause", cause);

    /// <summary>Reports 0 for a cause that has not occurred: Prometheus does not count the first value of a series as an increase.</summary>
    private IEnumerable<Measurement<long>> ReadLeaderChanges() =>
        Groups().SelectMany(group => LeaderChange.Causes.Select(cause => (Group: group, Cause: cause))).Union(_leaderChanges.Keys)
            .Select(series => new Measurement<long>(_leaderChanges.GetValueOrDefault(series), TagOf(series.Group), TagOfCause(series.Cause)));
}
