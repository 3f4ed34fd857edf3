using System.CommandLine;
using System.Text.Json;
using RaftKv.Bench.Load;

namespace RaftKv.Bench.Peers.Embedded;

/// <summary>
/// Command <c>peers-embedded</c>: an embedded cluster and its callers in their own process. It reads one load per line from standard input,
/// as JSON, and answers each with a line: the result as JSON, or the error.
/// </summary>
internal static class EmbeddedWorker
{
    /// <summary>Name of the command.</summary>
    public const string CommandName = "peers-embedded";

    /// <summary>Prefix of a load that only writes its keys once.</summary>
    public const string Fill = "fill ";

    /// <summary>Creates the command.</summary>
    public static Command Create()
    {
        var system = new Option<string>("--system") { Required = true };
        var data = new Option<string>("--data") { Required = true };
        var node = new Option<string>("--node");
        var ports = new Option<int[]>("--ports") { AllowMultipleArgumentsPerToken = true };
        var command = new Command(CommandName, "an embedded cluster of the measurement peers") { system, data, node, ports };
        command.Hidden = true;
        command.SetAction((parsed, _) => RunAsync(
            parsed.GetValue(system) == EmbeddedPeer.DotNext ? new DotNextNodes()
            : parsed.GetValue(node) is { } name ? new RaftKvNodes { Only = name, Ports = parsed.GetValue(ports) }
            : new RaftKvNodes(),
            parsed.GetValue(data)!));
        return command;
    }

    private static async Task<int> RunAsync(IEmbeddedCluster cluster, string directory)
    {
        await using var started = cluster;
        await cluster.StartAsync(directory);
        await cluster.FindLeaderAsync();
        Console.WriteLine("started");
        while (await Console.In.ReadLineAsync() is { } line)
            Console.WriteLine(await AnswerAsync(cluster, line));
        return 0;
    }

    private static async Task<string> AnswerAsync(IEmbeddedCluster cluster, string line)
    {
        try
        {
            await cluster.FindLeaderAsync();
            if (!line.StartsWith(Fill, StringComparison.Ordinal))
                return (await MeasureAsync(cluster, JsonSerializer.Deserialize<LoadOptions>(line)!)).ToJson();
            var load = JsonSerializer.Deserialize<LoadOptions>(line[Fill.Length..])!;
            var value = new byte[load.Size];
            await Parallel.ForEachAsync(Enumerable.Range(0, load.Keys), new ParallelOptions { MaxDegreeOfParallelism = load.Clients },
                (key, _) => cluster.PutAsync(key, value));
            return "{}";
        }
        catch (Exception e) when (e is not OutOfMemoryException)
        {
            return $"{e.GetType().Name}: {e.Message.ReplaceLineEndings(" ")}";
        }
    }

    private static async Task<LoadResult> MeasureAsync(IEmbeddedCluster cluster, LoadOptions load)
    {
        load = load with { Clients = cluster.ShareOf(load.Clients) };
        var value = new byte[load.Size];
        var latencies = await CallLoop.RunAsync(load, _ => load.Pipeline == 1 ? AskAsync() : AskTogetherAsync(), CancellationToken.None);
        return LoadResult.From(load, latencies, load.Duration.TotalSeconds, 0, null);

        ValueTask AskAsync()
        {
            var key = Random.Shared.Next(load.Keys);
            return load.Mix == Mix.Get ? cluster.GetAsync(key) : cluster.PutAsync(key, value);
        }

        async ValueTask AskTogetherAsync() => await Task.WhenAll(Enumerable.Range(0, load.Pipeline).Select(_ => AskAsync().AsTask()));
    }
}
