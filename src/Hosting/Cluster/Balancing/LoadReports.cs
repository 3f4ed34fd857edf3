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
/// <remarks>
/// The beginning and the end of a shortage are reported at once, with the loads of the last interval. So is the room, to a node that asks.
/// </remarks>
internal sealed class LoadReports : IKeeper
{
    private readonly ConcurrentDictionary<ulong, (LoadReport Report, long At)> _received = [];
    private readonly ConcurrentQueue<ulong> _askers = [];
    private readonly NodeRuntime _runtime;
    private readonly RaftKvOptions _options;

    // For each shard, at the last measurement. Used by that shard's thread.
    private readonly long[] _idleTimes;
    private readonly Dictionary<GroupView, long>[] _works;
    private readonly long _interval;
    private long _measuredAt;
    private List<ReplicaReport> _replicas = [];

    // The latest report: its receiver, its time, and whether it told of a shortage.
    private (ulong Leader, long At, bool IsShort) _sent;

    public LoadReports(NodeRuntime runtime, RaftKvOptions options)
    {
        (_runtime, _options, _measuredAt) = (runtime, options, runtime.Now);
        _idleTimes = new long[runtime.Shards.Count];
        _works = [.. runtime.Shards.Select(_ => new Dictionary<GroupView, long>())];
        _interval = options.Balancing.Interval.Ticks * TimeSpan.NanosecondsPerTick;
        runtime.Messages.ReportReceived = OnReport;
        runtime.Messages.ReportRequested = OnRequest;
    }

    private ulong Self => _runtime.Configuration.Self;

    private long MemoryRoom => _runtime.Memory.ShortAt - _runtime.Memory.DataBytes;

    private bool IsShort => MemoryRoom < 0 || _runtime.Shards.Any(IsDiskShort);

    /// <summary>Returns the latest report of a node; null if there is none of the last two intervals. Thread-safe.</summary>
    public LoadReport? Find(ulong node) => FindSince(node, _runtime.Now - (2 * _interval) + 1);

    /// <summary>Returns the latest report of a node if it has arrived at or after a time; otherwise null. Thread-safe.</summary>
    public LoadReport? FindSince(ulong node, long since) => _received.TryGetValue(node, out var known) && known.At >= since ? known.Report : null;

    /// <summary>Asks this node or another one for a report. Thread-safe.</summary>
    public void Request(ulong node)
    {
        if (node == Self)
            OnRequest(node);
        else
            _runtime.Messages.RequestReport(node);
    }

    /// <summary>Names a node whose options forbid automatic moves and splits; null if there is none. Thread-safe.</summary>
    public string? DescribeManualNode() =>
        _runtime.Members.Members.FirstOrDefault(member => Find(member.Number) is { IsManual: true }) is { } manual
            ? $"node {manual.Name} runs with --manual-placement (ManualPlacement)"
            : null;

    // A report can be lost, so a shortage is repeated.
    public bool IsDue(KeeperRound round) => round.Now - _measuredAt >= _interval || IsShort != _sent.IsShort || !_askers.IsEmpty
        || (_sent.IsShort && (_runtime.Meta.Leader != _sent.Leader || round.Now - _sent.At >= _interval / 6));

    public async Task ReconcileAsync(KeeperRound round, CancellationToken cancellationToken)
    {
        var passed = _runtime.Now - _measuredAt;
        var isIntervalOver = passed >= _interval;
        if (isIntervalOver)
            _measuredAt += passed;
        foreach (var node in _received.Keys.Where(node => Find(node) is null))
            _received.TryRemove(node, out _);
        Shard[] shards = [.. _runtime.Shards];
        var (replicas, rooms, disks) = (new List<ReplicaReport>[shards.Length], new long[shards.Length], new DiskRoom[shards.Length]);
        HashSet<ulong> receivers = [];
        while (_askers.TryDequeue(out var asker))
            receivers.Add(asker);
        var isMeasured = await shards.RunOnEachAsync(_runtime.Failure, (shard, done) =>
        {
            replicas[shard.Number] = isIntervalOver ? Measure(shard, passed) : [];
            disks[shard.Number] = shard.Context.Space.MeasureRoom();
            rooms[shard.Number] = FindDiskRoom(shard, disks[shard.Number]);
            done();
        }, _options.Balancing.Interval).WaitAsync(cancellationToken).ConfigureAwait(false);
        if (!isMeasured)
            return;
        if (isIntervalOver)
            _replicas = [.. replicas.SelectMany(list => list)];
        var report = new LoadReport(Self, _options.ManualPlacement, shards.Length, MemoryRoom, rooms.Min(), _replicas)
        {
            // The shards share the disk, and each can free its own garbage.
            UntilFull = new(disks.Min(disk => disk.UntilFull) + disks.Sum(disk => disk.Garbage), _runtime.Memory.FullAt - _runtime.Memory.DataBytes),
        };
        _sent = (_runtime.Meta.Leader, _runtime.Now, report.MemoryRoom < 0 || report.DiskRoom < 0);
        if (_runtime.FeatureLevel >= BalanceLimits.Level && _sent.Leader != 0)
            receivers.Add(_sent.Leader);
        if (receivers.Remove(Self))
            Store(report);
        foreach (var receiver in receivers)
            _runtime.Messages.Report(receiver, report.Write());
    }

    /// <summary>True also while writes still wait for space. A small copy would be complete before they are refused.</summary>
    private static bool IsDiskShort(Shard shard) =>
        shard.Context.Health is { IsStoreShort: true } or { RefusalOfWrites.Kind: RefusalKind.DiskFull };

    /// <summary>Returns the <see cref="LoadReport.DiskRoom"/> of a shard. Runs on its thread.</summary>
    private static long FindDiskRoom(Shard shard, DiskRoom room) =>
        IsDiskShort(shard) ? -1 : room.IsTight ? 0 : Math.Max(0, room.UntilShort + room.Garbage);

    private void OnRequest(ulong asker)
    {
        _askers.Enqueue(asker);
        _runtime.Owner?.OnHealthChanged();
    }

    private void OnReport(ReadOnlySpan<byte> message)
    {
        // The shard's thread has no time to decode thousands of partitions.
        var json = message.ToArray();
        _ = Task.Run(() =>
        {
            if (LoadReport.TryRead(json) is { } report)
                Store(report);
        });
    }

    private void Store(LoadReport report)
    {
        _received[report.Node] = (report, _runtime.Now);
        // The next round of the watchdog could come after the release of a small move.
        if (report.MemoryRoom < 0 || report.DiskRoom < 0)
            _runtime.Owner?.OnHealthChanged();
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
