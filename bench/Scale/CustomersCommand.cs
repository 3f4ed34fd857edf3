using System.CommandLine;
using System.Diagnostics;
using RaftKv.Bench.Processes;

namespace RaftKv.Bench.Scale;

/// <summary>
/// Command <c>customers</c>: measures a tenant for each customer on three embedded nodes with one process each. The first node runs the workers,
/// and the second one sends the messages. See docs/guide/customers.md.
/// </summary>
public static class CustomersCommand
{
    /// <summary>The tenants are created in equal steps. A later step takes longer if a cost grows with the number of tenants.</summary>
    private const int Steps = 5;

    private const int Parallel = 16, Groups = 8, Samples = 500;

    /// <summary>Creates the command.</summary>
    public static Command Create()
    {
        var tenants = new Option<int>("--tenants") { Description = "tenants, each with a quota and a key", DefaultValueFactory = _ => 10_000 };
        var idle = new Option<int>("--idle") { Description = "seconds for which idle nodes are watched", DefaultValueFactory = _ => 10 };
        var command = new Command("customers", "measure many tenants with one pool of workers") { tenants, idle };
        command.SetAction(async (parsed, cancellation) =>
        {
            if (parsed.GetValue(tenants) < Steps || parsed.GetValue(idle) < 1)
            {
                await Console.Error.WriteLineAsync($"--tenants must be at least {Steps}, and --idle at least 1", cancellation);
                return 1;
            }

            var directory = Directory.CreateTempSubdirectory("raftkv-customers-").FullName;
            var members = string.Join(',', LoopbackPorts.Free(3).Select((port, i) => $"n{i + 1}=127.0.0.1:{port}"));
            var cluster = Enumerable.Range(1, 3).Select(n => new NodeProcess($"n{n}", directory, members, Groups)).ToList();
            try
            {
                await MeasureAsync(cluster, parsed.GetValue(tenants) / Steps, TimeSpan.FromSeconds(parsed.GetValue(idle))).WaitAsync(cancellation);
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

    private static async Task MeasureAsync(List<NodeProcess> cluster, int step, TimeSpan idle)
    {
        var (worker, sender, tenants) = (cluster[0], cluster[1], step * Steps);
        await ScaleCommand.StartAsync(cluster);
        Console.WriteLine($"no tenants: {await DescribeMemoryAsync(cluster)}");
        await worker.AskAsync("pool");
        for (var first = 1; first <= tenants; first += step)
            await TimeAsync(cluster, $"tenants {first} to {first + step - 1} created", () => sender.AskAsync($"sign-up {first} {step} {Parallel}"));
        await TimeAsync(cluster, "a message in each tenant sent and handled", async () =>
        {
            await sender.AskAsync($"send 1 {tenants} {Parallel}");
            await worker.AskAsync($"handled {tenants}");
        });
        await IdleAsync(cluster, "idle with the workers", idle);
        for (var i = 0; i < Samples; i++)
        {
            await sender.AskAsync($"send {1 + (i * (long)tenants / Samples)} 1 1");
            await Task.Delay(10);
        }

        Console.WriteLine($"from the sender's call to the handler, in idle tenants: {await worker.AskAsync($"handled {Samples}")}");
        await TimeAsync(cluster, "25 more tenants created, five a second", async () =>
        {
            for (var i = 1; i <= 25; i++)
                await Task.WhenAll(sender.AskAsync($"sign-up {tenants + i} 1 1"), Task.Delay(200));
        });
        cluster.ForEach(node => node.Kill());
        var killedAt = Stopwatch.GetTimestamp();
        await ScaleCommand.StartAsync(cluster);
        Console.WriteLine($"all killed, started again, and ready: {Stopwatch.GetElapsedTime(killedAt).TotalMilliseconds:F0} ms; "
            + $"processor time of the nodes {string.Join(", ", cluster.Select(n => $"{n.ProcessorMs:F0}"))} ms");
        var waiting = Math.Min(100, tenants);
        await sender.AskAsync($"send {tenants - waiting + 1} {waiting} {Parallel}");
        await IdleAsync(cluster, "idle without workers", idle);
        await TimeAsync(cluster, $"new workers have found the messages of {waiting} tenants", async () =>
        {
            await worker.AskAsync("pool");
            await worker.AskAsync($"handled {waiting}");
        });
    }

    private static async Task IdleAsync(List<NodeProcess> cluster, string what, TimeSpan idle)
    {
        // Checkpoints and the compiler's work end first.
        await Task.Delay(idle);
        await TimeAsync(cluster, what, () => Task.Delay(idle));
        Console.WriteLine($"{what}: {await DescribeMemoryAsync(cluster)}");
    }

    private static async Task<string> DescribeMemoryAsync(List<NodeProcess> cluster) => string.Join(
        ", ", await Task.WhenAll(cluster.Select(async n => $"{n.ResidentBytes / 1e6:F0} MB resident ({await n.HeapBytesAsync() / 1e6:F0} live)")));

    private static async Task TimeAsync(List<NodeProcess> cluster, string what, Func<Task> step)
    {
        var (began, before) = (Stopwatch.GetTimestamp(), cluster.ConvertAll(n => n.ProcessorMs));
        await step();
        var used = string.Join(", ", cluster.Select((n, i) => $"{n.ProcessorMs - before[i]:F0}"));
        Console.WriteLine($"{what}: {Stopwatch.GetElapsedTime(began).TotalMilliseconds:F0} ms; processor time of the nodes {used} ms");
    }
}
