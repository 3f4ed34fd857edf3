using System.CommandLine;
using System.Diagnostics;

namespace RaftKv.Bench.Scale;

/// <summary>
/// Command <c>scale</c>: measures the cost of many groups and tenants in embedded nodes with one process each: memory, idle processor time,
/// start time, and the time until all groups have a leader after a node was killed. See docs/guide/sizing.md.
/// </summary>
public static class ScaleCommand
{
    /// <summary>Number of concurrent requests.</summary>
    private const int Parallel = 64;

    /// <summary>Creates the command.</summary>
    public static Command Create()
    {
        var nodes = new Option<int>("--nodes") { Description = "nodes of the cluster, each a process", DefaultValueFactory = _ => 1 };
        var groups = new Option<int>("--groups") { Description = "groups", DefaultValueFactory = _ => 1000 };
        var tenants = new Option<int>("--tenants")
        {
            Description = "tenants, each with one partition and one key",
            DefaultValueFactory = _ => 10_000
        };
        var port = new Option<int>("--port") { Description = "first of the ports on which the nodes meet", DefaultValueFactory = _ => 7401 };
        var idle = new Option<int>("--idle") { Description = "seconds for which idle nodes are watched", DefaultValueFactory = _ => 20 };
        var command = new Command("scale", "measure what groups and tenants cost") { nodes, groups, tenants, port, idle };
        command.SetAction(async (parsed, _) =>
        {
            var directory = Directory.CreateTempSubdirectory("raftkv-scale-").FullName;
            var numbers = Enumerable.Range(1, parsed.GetValue(nodes)).ToList();
            var members = string.Join(',', numbers.Select(n => $"n{n}=127.0.0.1:{parsed.GetValue(port) + n - 1}"));
            var cluster = numbers.ConvertAll(n => new NodeProcess($"n{n}", directory, members, parsed.GetValue(groups)));
            try
            {
                await MeasureAsync(cluster, parsed.GetValue(tenants), TimeSpan.FromSeconds(parsed.GetValue(idle)));
                return 0;
            }
            finally
            {
                cluster.ForEach(node => node.Dispose());
                Directory.Delete(directory, recursive: true);
            }
        });
        return command;
    }

    private static async Task MeasureAsync(List<NodeProcess> cluster, int tenants, TimeSpan idle)
    {
        await TimeAsync("founded, and all groups led", () => StartAsync(cluster));
        await IdleAsync(cluster, idle);
        if (tenants > 0)
        {
            await TimeAsync($"{tenants} tenants created", () => cluster[0].AskAsync($"create 1 {tenants} {Parallel}"));
            await TimeAsync("a key written to each", () => cluster[0].AskAsync($"write 1 {tenants} {Parallel}"));
            await TimeAsync("tenants listed", () => cluster[0].AskAsync("list"));
            await IdleAsync(cluster, idle);
        }

        if (cluster.Count > 1)
        {
            var (killed, others) = (cluster[^1], cluster[..^1]);
            await TimeAsync($"{killed.Name} killed; all groups led by others", () =>
            {
                killed.Kill();
                return Task.WhenAll(others.Select(n => n.AskAsync($"led {killed.Name}")));
            });
            await TimeAsync($"{killed.Name} started again, and ready", () => StartAsync([killed]));
            await SettleAsync(cluster);
        }

        await TimeAsync("all stopped in order", () => Task.WhenAll(cluster.Select(n => n.StopAsync())));
        await TimeAsync("all started again, and ready", () => StartAsync(cluster));
        cluster.ForEach(node => node.Kill());
        await TimeAsync("all killed, started again, and ready", () => StartAsync(cluster));
    }

    internal static async Task StartAsync(List<NodeProcess> nodes)
    {
        await Task.WhenAll(nodes.Select(n => n.StartAsync()));
        await Task.WhenAll(nodes.Select(n => n.AskAsync("ready")));
    }

    /// <summary>Waits until leaders are on their preferred nodes and the groups are quiescent.</summary>
    private static Task SettleAsync(List<NodeProcess> cluster) =>
        TimeAsync("settled", () => Task.WhenAll(cluster.Select(n => n.AskAsync("settled"))));

    private static async Task IdleAsync(List<NodeProcess> cluster, TimeSpan idle)
    {
        await SettleAsync(cluster);
        var before = cluster.ConvertAll(n => n.ProcessorMs);
        await Task.Delay(idle);
        var used = cluster.Select((n, i) => (n.ProcessorMs - before[i]) / idle.TotalSeconds).ToList();
        for (var i = 0; i < cluster.Count; i++)
        {
            var node = cluster[i];
            var resident = node.ResidentBytes;
            Console.WriteLine($"{node.Name} idle: {used[i]:F1} ms of processor time a second, {resident / 1e6:F0} MB resident, "
                + $"{await node.HeapBytesAsync() / 1e6:F1} MB of it live objects, "
                + $"{node.FileBytes(isLog: true) / 1e6:F0} MB of log, {node.FileBytes(isLog: false) / 1e6:F0} MB of store");
        }
    }

    private static async Task TimeAsync(string what, Func<Task> step)
    {
        var began = Stopwatch.GetTimestamp();
        await step();
        Console.WriteLine($"{what}: {Stopwatch.GetElapsedTime(began).TotalMilliseconds:F0} ms");
    }
}
