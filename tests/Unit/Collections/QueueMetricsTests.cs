using System.Globalization;
using System.Text;
using RaftKv.AspNetCore.Metrics;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Hosting;
using RaftKv.Hosting.Metrics;
using RaftKv.Hosting.Tenants;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Server.Http;
using Xunit;
using static RaftKv.Tests.Harness.Wait;

namespace RaftKv.Tests.Unit.Collections;

/// <summary>The metrics of dead letters and waiting times. No worker runs in these tests.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class QueueMetricsTests
{
    private const string Dead = "raftkv_queue_dead_letters", Age = "raftkv_queue_oldest_due_age_seconds";

    private static readonly TimeSpan Hour = TimeSpan.FromHours(1);

    [Fact]
    public async Task The_age_counts_from_the_due_time_and_a_restored_copy_is_measured_too()
    {
        await using var cluster = await StartAsync();
        var node = cluster.Nodes[0].Node;
        var shop = await node.Tenants.CreateAsync("shop", new() { Partitions = 4 });
        await cluster.Tenant.Queue("failed").DeadLetters.EnqueueAsync("m");
        await shop.Queue("plain").EnqueueAsync("m");
        await shop.Queue("plain").DeadLetters.EnqueueAsync("m");
        await shop.Queue("delayed").EnqueueAsync("m", new() { Delay = Hour });
        await shop.Queue("dated").EnqueueAsync("m", new() { DueAt = cluster.Clock.GetUtcNow() + (2 * Hour) });
        await shop.Queue("later").EnqueueAsync("m", new() { Delay = 9 * Hour });
        await cluster.Clock.AdvanceAsync(3.5 * Hour);
        using var backup = new MemoryStream();
        await node.BackupAsync(backup, new() { Tenants = ["shop"] });
        await cluster.Clock.AdvanceAsync(Hour);
        backup.Position = 0;
        await node.RestoreAsync(backup, new() { Tenants = ["shop"], As = "copy" });
        await MeasureAsync(cluster);
        Assert.Equal(["copy plain 1", "default failed 1", "shop plain 1"], Read(node.Metrics, Dead).Where(line => !line.EndsWith('0')));
        Assert.Equal(
            "copy dated 1, copy delayed 2, copy later 0, copy plain 3, default failed 0, shop dated 2, shop delayed 3, shop later 0, shop plain 4",
            string.Join(", ", Read(node.Metrics, Age, unit: 3600)));
    }

    [Fact]
    public async Task Many_queues_share_a_series_and_each_metric_names_its_worst_one()
    {
        await using var cluster = await StartAsync();
        var metrics = cluster.Nodes[0].Node.Metrics;
        await cluster.Tenant.Queue("slow").EnqueueAsync("m");
        await cluster.Clock.AdvanceAsync(Hour);
        var queues = Enumerable.Range(100, 130).Append(229).Select(i => cluster.Tenant.Queue($"q{i}"));
        await Task.WhenAll(queues.SelectMany(queue => new[] { queue, queue.DeadLetters }).Select(queue => queue.EnqueueAsync("m").AsTask()));
        await cluster.Clock.AdvanceAsync(Hour);
        await MeasureAsync(cluster);
        var (dead, ages) = (Read(metrics, Dead), Read(metrics, Age, unit: 3600));
        Assert.Equal((101, "default q229 2", "other other 30"), (dead.Count, dead[^2], dead[^1]));
        Assert.Equal((101, "default slow 2", "other other 1"), (ages.Count, ages[^2], ages[^1]));
    }

    [Fact]
    public async Task A_former_leader_stops_reporting_after_a_pause_that_reports_do_not_shorten()
    {
        await using var cluster = await StartAsync();
        await cluster.Tenant.Queue("q").DeadLetters.EnqueueAsync("m");
        var (clock, isLeader) = (new ManualClock(), true);
        var queues = new QueueMetrics(cluster.Nodes[0].Node.Tenants.Parts, _ => isLeader, clock, default);
        using var metrics = new NodeMetrics("n1");
        queues.AddTo(metrics);
        for (var second = 0; second < 10; second++)
        {
            await queues.RefreshAsync();
            Assert.Equal(["default q 1"], Read(metrics, Dead));
            isLeader = false;
            clock.Tick();
        }

        await queues.RefreshAsync();
        Assert.Empty(Read(metrics, Dead));
    }

    [Fact]
    public async Task Other_keys_need_no_pages_and_the_age_grows_without_log_entries()
    {
        await using var cluster = await StartAsync();
        var (node, route) = (cluster.Nodes[0].Node, cluster.Nodes[0].Node.Executor.DefaultRoute);
        await Task.WhenAll(Enumerable.Range(0, 100).Select(i => cluster.Tenant.PutAsync($"{i}:due", "", new() { ExpiresAfter = Hour }).AsTask()));
        await cluster.Tenant.Queue("q").EnqueueAsync("m");
        var later = node.Executor.TimeOf(route.Group).Now + 600_000;
        var answer = await node.Tenants.Parts.Requests.SendAsync(
            route, OperationKind.Read, into => QueueMeasureCommand.Encode(into, later, []), default);
        var (queues, cursor) = QueueMeasureCommand.ReadResult(answer.Result);
        Assert.Null(cursor);
        Assert.InRange(Assert.Single(queues).Counts.Wait, 590_000, 900_000);
    }

    [Fact]
    public async Task A_pass_measures_an_idle_group_at_the_present_time()
    {
        using var group = new MemoryExecutor { FeatureLevel = FeatureLevel.Current, Time = 1_700_000_000_000 };
        await new Tenant(group, new FixedRoute(new(1, 0)), CommandLimits.Default, Patience).Queue("q").EnqueueAsync("m");
        var tenants = new TenantDirectory(new IdleExecutor(group, group.Time + 600_500), () => null, new(), Patience);
        var queues = new QueueMetrics(tenants.Parts, _ => true, new ManualClock(), default);
        using var metrics = new NodeMetrics("n1");
        queues.AddTo(metrics);
        await queues.RefreshAsync();
        Assert.Equal(["default q 600"], Read(metrics, Age));
    }

    [Fact]
    public void Long_names_with_the_same_beginning_share_a_series()
    {
        var (series, name) = (new QueueSeries((a, b) => a + b), new string('q', 99) + "\U0001F600");
        series.Add("shop", name + "a", 1);
        series.Add("shop", name + "b", 2);
        var shared = Assert.Single(series.ToMeasurements());
        Assert.Equal($"{name} 3", $"{shared.Tags[1].Value} {shared.Value}");
    }

    private static Task<TestCluster> StartAsync() => TestCluster.StartAsync(1, o => o.RequestTimeout = Patience);

    /// <summary>The listener of another test may have started a pass, so this method skips the longest pause.</summary>
    private static async Task MeasureAsync(TestCluster cluster)
    {
        await cluster.Nodes[0].Node.Metrics.RefreshAsync(Patience);
        await cluster.Clock.AdvanceAsync(TimeSpan.FromMinutes(2));
        await cluster.Nodes[0].Node.Metrics.RefreshAsync(Patience);
    }

    /// <summary>Returns tenant, queue and value of each series.</summary>
    private static List<string> Read(NodeMetrics metrics, string name, int unit = 1)
    {
        using var collector = new MetricsCollector(metrics.Meter);
        return [.. Encoding.UTF8.GetString(collector.Report()).Split('\n').Where(line => line.StartsWith(name + "{", StringComparison.Ordinal))
            .Select(line => line.Split('"', ' '))
            .Select(parts => $"{parts[1]} {parts[3]} {long.Parse(parts[^1], CultureInfo.InvariantCulture) / unit}")];
    }

    /// <summary>A node whose time has gone on since the last log entry.</summary>
    private sealed class IdleExecutor(IOperationExecutor inner, long now) : RelayExecutor(inner), IOperationExecutor
    {
        GroupTime IOperationExecutor.TimeOf(uint group) => new(now, 0);

        protected override Task<Operation> RelayAsync(Operation operation, long timeout) => SendCopyAsync(operation, timeout);
    }
}
