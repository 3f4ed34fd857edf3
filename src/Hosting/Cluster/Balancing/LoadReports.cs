using System.Collections.Concurrent;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Groups.Shards;
using RaftKv.Consensus.Groups.Status;
using RaftKv.Consensus.Tenants.Balancing;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Node;

namespace RaftKv.Hosting.Cluster.Balancing;

/// <summary>Measures this node's partitions once in each interval, and sends the result to the leader of the meta group, which keeps it.</summary>
internal sealed class LoadReports : IKeeper
{
    private readonly ConcurrentDictionary<ulong, (LoadReport Report, long At)> _received = [];
    private readonly NodeRuntime _runtime;
    private readonly RaftKvOptions _options;

    // For each shard, at the last measurement. Used by that shard's thread.
    private readonly long[] _idleTimes;
    private readonly Dictionary<GroupView, long>[] _works;
    private readonly long _interval;
    private long _measuredAt;

    public LoadReports(NodeRuntime runtime, RaftKvOptions options)
    {
        (_runtime, _options, _measuredAt) = (runtime, options, runtime.Now);
        _idleTimes = new long[runtime.Shards.Count];
        _works = [.. runtime.Shards.Select(_ => new Dictionary<GroupView, long>())];
        _interval = options.Balancing.Interval.Ticks * TimeSpan.NanosecondsPerTick;
        runtime.Messages.ReportReceived = OnReport;
    }

    private ulong Self => _runtime.Configuration.Self;

    /// <summary>Returns the latest report of a node; null if there is none of the last two intervals. Thread-safe.</summary>
    public LoadReport? Find(ulong node) =>
        _received.TryGetValue(node, out var known) && _runtime.Now - known.At < 2 * _interval ? known.Report : null;

    public bool IsDue(KeeperRound round) => round.Now - _measuredAt >= _interval;

    public async Task ReconcileAsync(KeeperRound round, CancellationToken cancellationToken)
    {
        var passed = _runtime.Now - _measuredAt;
        _measuredAt += passed;
        foreach (var node in _received.Keys.Where(node => Find(node) is null))
            _received.TryRemove(node, out _);
        Shard[] shards = [.. _runtime.Shards];
        var (replicas, rooms) = (new List<ReplicaReport>[shards.Length], new long[shards.Length]);
        var isMeasured = await shards.RunOnEachAsync(_runtime.Failure, (shard, done) =>
        {
            replicas[shard.Number] = Measure(shard, passed);
            rooms[shard.Number] = shard.Context.Space.MeasureRoom() is var room ? room.UntilCritical + room.Garbage : 0;
            done();
        }, _options.Balancing.Interval).WaitAsync(cancellationToken).ConfigureAwait(false);
        if (!isMeasured || _runtime.FeatureLevel < BalanceLimits.Level)
            return;
        var memory = _runtime.Memory;
        var report = new LoadReport(
            Self, _options.ManualPlacement, shards.Length, memory.ShortAt - memory.DataBytes, rooms.Min(), [.. replicas.SelectMany(list => list)]);
        if (_runtime.Meta.Leader == Self)
            _received[Self] = (report, _runtime.Now);
        else if (_runtime.Meta.Leader is not 0 and var leader)
            _runtime.Messages.Report(leader, report.Write());
    }

    private void OnReport(ReadOnlySpan<byte> message)
    {
        // The shard's thread has no time to decode thousands of partitions.
        var json = message.ToArray();
        _ = Task.Run(() =>
        {
            if (LoadReport.TryRead(json) is { } report)
                _received[report.Node] = (report, _runtime.Now);
        });
    }

    /// <summary>Runs on the thread of the shard.</summary>
    private List<ReplicaReport> Measure(Shard shard, long passed)
    {
        var idle = shard.Context.Watch.IdleTime;
        var busy = Math.Clamp(1 - ((double)(idle - _idleTimes[shard.Number]) / passed), 0, 1);
        _idleTimes[shard.Number] = idle;
        var (before, works) = (_works[shard.Number], shard.Context.Replicas.ToDictionary(replica => replica.View, replica => replica.View.Work));
        var work = (long)(works.Sum(view => view.Value - before.GetValueOrDefault(view.Key)) * 1e9 / passed);
        _works[shard.Number] = works;
        // A halted replica would look idle and empty.
        return
        [
            .. works.Keys.Where(view => view.Group != NodeConfiguration.MetaGroup && view.HaltedAt == 0)
                .Select(view => new ReplicaReport(view.Group, view.Leader == Self, busy, work, Measure(view, passed))),
        ];
    }

    private List<PartitionReport> Measure(GroupView view, long passed)
    {
        var reports = view.PartitionWork.Take().ToDictionary(
            taken => taken.Key, taken => new PartitionReport(taken.Key, (long)(taken.Value.Work * 1e9 / passed), taken.Value.Use));
        if (view.Leader != Self)
            return [.. reports.Values];
        var state = view.Machine.State;
        foreach (var number in state.Partitions)
        {
            var (keys, elements) = (new Space(number, Keyspace.User), new Space(number, Keyspace.Elements));
            var bytes = state.DataBytes(keys) + state.DataBytes(elements);
            // Small and idle partitions would only lengthen the report.
            if (bytes < _options.Balancing.SmallBytes / 4096 && !reports.ContainsKey(number))
                continue;
            reports[number] = (reports.GetValueOrDefault(number) ?? new(number)) with
            {
                Bytes = bytes,
                IndexBytes = state.IndexBytesOf(keys) + state.IndexBytesOf(elements),
                Keys = state.Count(keys),
                Elements = state.Count(elements),
            };
        }

        return [.. reports.Values];
    }
}
