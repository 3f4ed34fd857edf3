using System.CommandLine;
using System.Diagnostics;
using System.Globalization;
using RaftKv.Hosting;

namespace RaftKv.Bench.Scale;

/// <summary>
/// Command <c>scale-node</c>: the embedded node that <see cref="ScaleCommand"/> measures. It answers each command line on standard input
/// with one line, and ends with its input, also if the measuring process dies.
/// </summary>
public static class ScaleNode
{
    /// <summary>Creates the command.</summary>
    public static Command Create()
    {
        var id = new Option<string>("--id") { Required = true };
        var data = new Option<string>("--data") { Required = true };
        var members = new Option<string>("--members") { Required = true };
        var groups = new Option<int>("--groups") { Required = true };
        var command = new Command("scale-node", "a node of the measurement scale") { id, data, members, groups };
        command.Hidden = true;
        command.SetAction((parsed, _) => RunAsync(new RaftKvOptions
        {
            NodeName = parsed.GetValue(id)!,
            DataDirectory = parsed.GetValue(data)!,
            Members = [.. parsed.GetValue(members)!.Split(',').Select(m => m.Split('=')).Select(m => new RaftKvMember(m[0], m[1]))],
            Groups = parsed.GetValue(groups),
            RequestTimeout = TimeSpan.FromSeconds(30),
        }));
        return command;
    }

    private static async Task<int> RunAsync(RaftKvOptions options)
    {
        await using var node = await RaftKvNode.StartAsync(options);
        var pool = new PoolProbe(node.Tenants);
        Console.WriteLine("started");
        while (await Console.In.ReadLineAsync() is { } line)
        {
            var words = line.Split(' ');
            Console.WriteLine(words[0] switch
            {
                "ready" => await ReadyAsync(node),
                "settled" => await SettledAsync(node),
                "led" => await LedAsync(node, words[1]),
                "heap" => GC.GetTotalMemory(forceFullCollection: true).ToString(CultureInfo.InvariantCulture),
                "create" => await EachAsync(words, name => node.Tenants.CreateAsync(name)),
                "write" => await EachAsync(words, name => node.Tenants.Open(name).PutAsync("key", new string('v', 100)).AsTask()),
                "sign-up" => await EachAsync(words, name => SignUpAsync(node, name)),
                "pool" => pool.Start(),
                "send" => await EachAsync(words, pool.SendAsync),
                "handled" => await pool.AwaitAsync(int.Parse(words[1], CultureInfo.InvariantCulture)),
                "list" => (await node.Tenants.ListAsync().CountAsync()).ToString(CultureInfo.InvariantCulture),
                _ => throw new InvalidOperationException($"'{line}' is no command"),
            });
        }

        return 0;
    }

    private static async Task SignUpAsync(RaftKvNode node, string name)
    {
        var tenant = await node.Tenants.CreateAsync(name, new() { MaxOperationsPerSecond = 1_000 });
        await tenant.PutAsync("key", new string('v', 100));
    }

    private static async Task<string> ReadyAsync(RaftKvNode node)
    {
        await node.FirstReady;
        return "ready";
    }

    /// <summary>Waits until no group's leader, term or log has changed for ten seconds. Idle groups are quiescent by then.</summary>
    private static async Task<string> SettledAsync(RaftKvNode node)
    {
        var (before, since) = (Sum(node), Stopwatch.GetTimestamp());
        while (Stopwatch.GetElapsedTime(since) < TimeSpan.FromSeconds(10))
        {
            await Task.Delay(500);
            if (Sum(node) is var now && now != before)
                (before, since) = (now, Stopwatch.GetTimestamp());
        }

        return "settled";

        static ulong Sum(RaftKvNode node) => node.Describe().Groups.Aggregate(0UL, (sum, group) => sum + group.Term + group.Applied);
    }

    /// <summary>Waits until each group has another leader than the killed node.</summary>
    private static async Task<string> LedAsync(RaftKvNode node, string killed)
    {
        while (node.Describe() is var cluster && cluster.Groups.Append(cluster.Meta!).Any(g => g.Leader is null || g.Leader == killed))
            await Task.Delay(1);
        return "led";
    }

    /// <summary>Runs an action for a range of tenants. Arguments: first number, count, parallelism.</summary>
    private static async Task<string> EachAsync(string[] words, Func<string, Task> step)
    {
        var (first, count, parallel) = (int.Parse(words[1], CultureInfo.InvariantCulture), int.Parse(words[2], CultureInfo.InvariantCulture),
            int.Parse(words[3], CultureInfo.InvariantCulture));
        await Parallel.ForEachAsync(Enumerable.Range(first, count), new ParallelOptions { MaxDegreeOfParallelism = parallel },
            async (number, _) => await step($"t{number}"));
        return "done";
    }
}
