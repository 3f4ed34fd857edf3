using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Disasters;
using RaftKv.Tests.Jepsenish.Simulation.Whole;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Simulation.Balancing;

/// <summary>
/// 200 tenants read and write by Zipf's law, while the cluster grows from three nodes to nine. The load must become even, stay where it is for
/// some hours, and become even again when other tenants are busy. No request may fail.
/// </summary>
/// <remarks>The nodes measure at their usual intervals. Only the load from which they act is lower, so that a day needs few requests.</remarks>
internal sealed class ZipfRun : IWholeRun
{
    private const int TenantCount = 200, RequestsPerSecond = 40;
    private const double Bar = 1.3;

    private readonly Simulator _simulator;
    private readonly TimeSpan _steadyTime;
    private readonly List<SimulatedNode> _nodes = [];
    private readonly string[] _tenants = [.. Enumerable.Range(0, TenantCount).Select(i => $"t{i}")];
    private readonly double[] _shares = [.. Enumerable.Range(1, TenantCount).Select(rank => Enumerable.Range(1, rank).Sum(i => 1.0 / i))];
    private long _requests;

    public ZipfRun(ulong seed, TimeSpan steadyTime)
    {
        _simulator = new Simulator(seed) { MaxTime = (long)(steadyTime + TimeSpan.FromHours(6)).TotalSeconds * SimulatedTime.Second };
        _simulator.Scheduler.Work.MaxEvents = long.MaxValue;
        (_steadyTime, Trace) = (steadyTime, new RunTrace(_simulator.Scheduler));
    }

    public RunTrace Trace { get; }

    public ulong Hash => _simulator.Scheduler.Hash;

    private int Moves => Trace.Lines.Count(line => line.Contains(" moves from group ", StringComparison.Ordinal));

    public Task RunAsync() => _simulator.RunAsync(async () =>
    {
        await AddNodesAsync(["n1", "n2", "n3"]);
        foreach (var name in _tenants)
            await _nodes[0].Node.Tenants.CreateAsync(name);
        var steps = TakeStepsAsync();
        while (!steps.IsCompleted)
            await Task.WhenAll([.. Enumerable.Range(0, RequestsPerSecond).Select(_ => CallAsync()), SleepAsync(TimeSpan.FromSeconds(1))]);
        await steps;
        Trace.Add($"result: {_requests} requests in {_simulator.Scheduler.Events} events, and none has failed");
        Assert.Empty(Trace.Defects);
    });

    private static Task SleepAsync(TimeSpan time) => Wait.SimulatedAsync(time, default);

    private async Task TakeStepsAsync()
    {
        await SleepAsync(TimeSpan.FromMinutes(1));
        for (var i = 4; i <= 9; i++)
            await AddNodesAsync([$"n{i}"]);
        await SettleAsync("after the growth");
        var moves = Moves;
        await SleepAsync(_steadyTime);
        Trace.Add($"result: {Moves - moves} moves in the next {_steadyTime.TotalHours} h");
        Assert.Equal(moves, Moves);
        Ambient.Random.Shuffle(_tenants);
        await SettleAsync("with other busy tenants");
    }

    /// <summary>Waits until nothing has moved or waited for ten minutes, and judges the nodes' work in that time.</summary>
    private async Task SettleAsync(string when)
    {
        var (first, excesses) = (Moves, new List<double>());
        for (var moves = -1; moves != Moves || _nodes[0].Node.Describe().Balancing?.Wait is not null;)
        {
            moves = Moves;
            excesses.Add(await MeasureAsync(TimeSpan.FromMinutes(3)));
            excesses.Add(await MeasureAsync(TimeSpan.FromMinutes(7)));
        }

        Trace.Add($"result: {when}, {Moves - first} moves took the busiest node from {excesses[0]:0.00} to {excesses[^1]:0.00} times the mean");
        Assert.InRange(excesses[^1], 1, Bar);
    }

    private async Task<double> MeasureAsync(TimeSpan time)
    {
        var before = _nodes.SelectMany(node => node.Node.Runtime.Views).ToDictionary(view => view, view => view.Work);
        await SleepAsync(time);
        var work = _nodes.ConvertAll(node => node.Node.Runtime.Views.Skip(1).Sum(view => view.Work - before.GetValueOrDefault(view)));
        return work.Max() / work.Average();
    }

    private async Task CallAsync()
    {
        var rank = Array.BinarySearch(_shares, Ambient.Random.NextDouble() * _shares[^1]);
        var (tenant, key) = (Ambient.Random.Pick(_nodes).Node.Tenants.Open(_tenants[rank < 0 ? ~rank : rank]), "key");
        _requests++;
        if (Ambient.Random.OneIn(2))
            await tenant.GetAsync(key);
        else
            await tenant.PutAsync(key, "value");
    }

    private async Task AddNodesAsync(string[] names)
    {
        List<SimulatedNode> added = [.. names.Select(name => new SimulatedNode(_simulator, OptionsOf(name), Trace.LoggersOf(name)))];
        await Task.WhenAll(added.Select(node => node.StartAsync()));
        await Task.WhenAll(added.Select(node => node.Node.FirstReady));
        _nodes.AddRange(added);

        RaftKvOptions OptionsOf(string name) => new()
        {
            NodeName = name, DataDirectory = $"/{name}", Members = [.. names.Select(member => new RaftKvMember(member, $"{member}.invalid:7001"))],
            Join = _nodes.FirstOrDefault()?.Address, Shards = 1, LogSegmentBytes = 1 << 20, MemoryBytes = 256 << 20, ScrubRate = 0,
            ElectionTimeout = TimeSpan.FromSeconds(10), HeartbeatInterval = TimeSpan.FromSeconds(2), RequestTimeout = TimeSpan.FromSeconds(30),
            // A simulated shard always counts as busy.
            Balancing = new() { QuietWork = 4096, FullyBusy = double.PositiveInfinity },
        };
    }
}
