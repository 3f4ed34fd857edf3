using System.CommandLine;
using System.Globalization;
using System.Text;
using RaftKv.Bench.Load;
using RaftKv.Bench.Peers;
using RaftKv.Bench.Processes;
using RaftKv.Hosting;
using StackExchange.Redis;

namespace RaftKv.Bench.Clients;

/// <summary>Command <c>client</c>: measures <see cref="RaftKvClient"/> beside StackExchange.Redis at the leader of the same three nodes.</summary>
public static class ClientCommand
{
    private const int Keys = 10_000, WarmUpRounds = 7, Loads = 4;

    /// <summary>Creates the command.</summary>
    public static Command Create()
    {
        var server = new Option<FileInfo>("--server") { Description = "the host raftkv", Required = true };
        var rounds = new Option<uint>("--rounds") { Description = "how often each load is measured", DefaultValueFactory = _ => 20 };
        var command = new Command("client", "measure the .NET client beside StackExchange.Redis, in turns") { server, rounds };
        command.SetAction(async (parsed, cancellation) =>
        {
            var program = parsed.GetValue(server)!.FullName;
            var directory = Directory.CreateTempSubdirectory("raftkv-client-");
            try
            {
                var token = Path.Combine(directory.FullName, "token");
                await File.WriteAllTextAsync(token, Guid.NewGuid().ToString("N"), cancellation);
                await WithClusterAsync("plain", "", (nodes, options) => CompareAsync(nodes, options, parsed.GetValue(rounds), cancellation));
                var certificate = ClientFootprint.WriteCertificate(directory.FullName);
                await WithClusterAsync("tls", $"--client-cert \"{certificate}\" --client-key \"{certificate}.key\"",
                    (_, options) => ClientFootprint.ReportAsync(options, certificate, cancellation));

                async Task WithClusterAsync(string name, string arguments, Func<RaftKvPeer, RaftKvClientOptions, Task> measure)
                {
                    var addresses = Array.ConvertAll(LoopbackPorts.Free(3), port => $"127.0.0.1:{port}");
                    using var nodes = new RaftKvPeer(RaftKvPeer.Current, program, arguments: $"--client-token-file \"{token}\" {arguments}")
                    {
                        OwnArguments = node => $"--client-address {addresses[node]}",
                    };
                    await nodes.StartAsync(directory.CreateSubdirectory(name).FullName, cancellation);
                    await measure(nodes, new RaftKvClientOptions { Addresses = string.Join(',', addresses), TokenFile = token });
                }
            }
            finally
            {
                directory.Delete(recursive: true);
            }
        });
        return command;
    }

    private static async Task CompareAsync(RaftKvPeer nodes, RaftKvClientOptions options, uint rounds, CancellationToken cancellation)
    {
        await ClientFootprint.ReportAsync(options, "", cancellation);
        if (rounds == 0)
            return;
        using var client = new RaftKvClient(options);
        var tenant = client.Tenant;
        byte[][] keys = [.. Enumerable.Range(0, Keys).Select(i => Encoding.ASCII.GetBytes($"key:{i:D12}"))];
        var value = new byte[256];
        foreach (var some in keys.Chunk(500))
            await Task.WhenAll(some.Select(key => tenant.PutAsync(key, value).AsTask()));
        List<(string Load, double Own, double Other)> results = [];
        for (var round = -WarmUpRounds; round < rounds; round++)
        {
            var times = new LoadOptions { EndPoints = [], WarmUp = TimeSpan.FromSeconds(0.1), Duration = TimeSpan.FromSeconds(0.5) };
            await using var multiplexer = await ConnectionMultiplexer.ConnectAsync(
                new ConfigurationOptions { EndPoints = { (await nodes.AtLeaderAsync(times, cancellation)).EndPoints[0] } });
            var redis = multiplexer.GetDatabase();
            foreach (var load in new[] { times with { Clients = 256 }, times with { Clients = 1 } })
            {
                await AddAsync("writes", load, async _ => await tenant.PutAsync(Key(), value), async _ => await redis.StringSetAsync(Key(), value));
                await AddAsync("reads", load, async _ => await tenant.GetAsync(Key()), async _ => await redis.StringGetAsync(Key()));
            }

            if (round < 0)
                results.Clear();
        }

        foreach (var load in results.GroupBy(r => r.Load))
        {
            var ratios = load.Select(r => r.Own / r.Other).ToList();
            Console.WriteLine(string.Create(CultureInfo.InvariantCulture,
                $"{load.Key}: client {Median.Of(load.Select(r => r.Own)):N0}, StackExchange.Redis {Median.Of(load.Select(r => r.Other)):N0}, "
                + $"ratio {Median.Of(ratios):F2} ({ratios.Min():F2} to {ratios.Max():F2})"));
        }

        byte[] Key() => keys[Random.Shared.Next(Keys)];

        async Task AddAsync(string name, LoadOptions load, Func<int, ValueTask> own, Func<int, ValueTask> other)
        {
            // The side that runs first follows another kind of load, so the sides change places in each round.
            var isOwnFirst = results.Count / Loads % 2 == 0;
            var first = FigureOf(load, await CallLoop.RunAsync(load, isOwnFirst ? own : other, cancellation));
            var second = FigureOf(load, await CallLoop.RunAsync(load, isOwnFirst ? other : own, cancellation));
            var title = load.Clients == 1 ? $"p50 of one caller's {name} in microseconds" : $"{name} a second with {load.Clients} callers";
            results.Add(isOwnFirst ? (title, first, second) : (title, second, first));
        }
    }

    private static double FigureOf(LoadOptions load, LatencyHistogram calls) =>
        load.Clients == 1 ? calls.Percentile(0.5) / 1e3 : calls.Count / load.Duration.TotalSeconds;
}
