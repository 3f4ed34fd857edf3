using System.CommandLine;
using System.Text.Json.Serialization;
using RaftKv.Bench.Load;
using RaftKv.Bench.Processes;
using RaftKv.Hosting;
using RaftKv.Hosting.Indexes;

namespace RaftKv.Bench.Watch;

/// <summary>
/// Command <c>subscription</c>: measures what a subscription or a guard costs the writers of a record set. Two sets of one tenant take turns,
/// and one of them has it. Embedded nodes run in this process, each with a subscriber whose receiver only counts.
/// </summary>
public static partial class SubscriptionCommand
{
    private const int WarmUpRounds = 2;

    /// <summary>Creates the command.</summary>
    public static Command Create()
    {
        var nodes = new Option<int>("--nodes") { Description = "nodes of the cluster, all in this process", DefaultValueFactory = _ => 1 };
        var writers = new Option<int>("--writers") { Description = "writers, each with one write under way", DefaultValueFactory = _ => 64 };
        var records = new Option<int>("--records") { Description = "records that are written at random", DefaultValueFactory = _ => 100_000 };
        var partitions = new Option<int>("--partitions") { Description = "partitions of the tenant", DefaultValueFactory = _ => 1 };
        var rounds = new Option<int>("--rounds") { Description = "measurements of each set", DefaultValueFactory = _ => 5 };
        var seconds = new Option<double>("--seconds") { Description = "duration of a measurement", DefaultValueFactory = _ => 2 };
        var plain = new Option<bool>("--no-indexes") { Description = "leave out the two indexes of each set" };
        var guard = new Option<bool>("--guard") { Description = "measure a guard instead of a subscription" };
        var command = new Command("subscription", "measure what a subscription costs the writers of records")
        {
            nodes, writers, records, partitions, rounds, seconds, plain, guard,
        };
        command.SetAction(async (parsed, cancellation) =>
        {
            if (new[] { nodes, writers, records, partitions, rounds }.Any(option => parsed.GetValue(option) < 1) || parsed.GetValue(seconds) <= 0)
            {
                await Console.Error.WriteLineAsync("all numbers must be above 0", cancellation);
                return 1;
            }

            var directory = Directory.CreateTempSubdirectory("raftkv-subscription-").FullName;
            var ports = LoopbackPorts.Free(parsed.GetValue(nodes));
            RaftKvMember[] members = [.. ports.Select((port, i) => new RaftKvMember($"n{i}", $"127.0.0.1:{port}"))];
            var cluster = new List<RaftKvNode>();
            try
            {
                foreach (var member in members)
                {
                    var data = Path.Combine(directory, member.Name);
                    var options = new RaftKvOptions { NodeName = member.Name, DataDirectory = data, Members = members };
                    cluster.Add(await RaftKvNode.StartAsync(options, cancellationToken: cancellation));
                }

                await Task.WhenAll(cluster.Select(node => node.FirstReady));
                var tenant = await cluster[0].Tenants.CreateAsync("bench", new() { Partitions = parsed.GetValue(partitions) }, cancellation);
                var load = new LoadOptions
                {
                    EndPoints = [], Clients = parsed.GetValue(writers), Keys = parsed.GetValue(records), WarmUp = TimeSpan.Zero,
                    Duration = TimeSpan.FromSeconds(parsed.GetValue(seconds)),
                };
                await MeasureAsync(cluster, tenant, load, parsed.GetValue(rounds), !parsed.GetValue(plain), parsed.GetValue(guard), cancellation);
                return 0;
            }
            finally
            {
                await Task.WhenAll(cluster.Select(node => node.StopAsync()));
                Directory.Delete(directory, recursive: true);
            }
        });
        return command;
    }

    private static async Task MeasureAsync(
        List<RaftKvNode> cluster, Tenant tenant, LoadOptions load, int rounds, bool hasIndexes, bool isGuarded, CancellationToken cancellation)
    {
        var (plain, subscribed) = (tenant.Records("a/", TicketJson.Default.Ticket), tenant.Records("b/", TicketJson.Default.Ticket));
        foreach (var set in hasIndexes ? new[] { plain, subscribed } : [])
        {
            await set.AddIndexAsync("address", [nameof(Ticket.Address)], new() { Unique = true }, cancellation);
            await set.AddIndexAsync("score", [nameof(Ticket.Score)], cancellationToken: cancellation);
        }

        var (delivered, text) = (0L, new string('x', 150));
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        var subscribers = isGuarded ? subscribed.GuardAsync(cancellation) : Task.WhenAll(cluster.Select(node => node.Tenants.SubscribeAsync(
            "bench", "b/", TicketJson.Default.Ticket, (batch, _) => Task.FromResult(Interlocked.Add(ref delivered, batch.Records.Count)),
            cancellationToken: stop.Token)));
        await (isGuarded ? subscribers : AwaitDeliveryAsync());
        List<double> without = [], with = [];
        for (var round = -WarmUpRounds; round < rounds; round++)
        {
            foreach (var set in round % 2 == 0 ? new[] { plain, subscribed } : [subscribed, plain])
            {
                var writes = (await CallLoop.RunAsync(load, _ => WriteAsync(set), cancellation)).Count;
                // A backlog counts as time of its round, so a delivery that falls behind gains nothing.
                var began = TimeProvider.System.GetTimestamp();
                await AwaitDeliveryAsync();
                if (round >= 0)
                    (set == plain ? without : with).Add(writes / (load.Duration + TimeProvider.System.GetElapsedTime(began)).TotalSeconds);
            }
        }

        await stop.CancelAsync();
        await subscribers;
        Console.WriteLine($"| writes a second, {load.Clients} writers | median | lowest | highest |");
        Console.WriteLine("|---|--:|--:|--:|");
        string[] names = isGuarded ? ["without a guard", "with one"] : ["without a subscription", "with one, until its backlog is empty"];
        foreach (var (name, rates) in names.Zip([without, with]))
            Console.WriteLine($"| {name} | {Median.Of(rates):N0} | {rates.Min():N0} | {rates.Max():N0} |");
        var cost = 1 - Median.Of(with.Zip(without, (a, b) => a / b));
        Console.WriteLine($"\ncost: {cost:P0}; {delivered:N0} records were delivered");

        async ValueTask WriteAsync(RecordSet<Ticket> set)
        {
            var id = Random.Shared.Next(load.Keys);
            await set.PutAsync($"{id}", new($"{id}@example.com", Random.Shared.Next(), text), cancellationToken: cancellation);
        }

        async Task AwaitDeliveryAsync()
        {
            while (!isGuarded && await subscribed.ListSubscriptionsAsync(cancellation) is not [{ Backlog: 0, IsResending: false }])
                await Task.Delay(10, cancellation);
        }
    }

    private sealed record Ticket(string Address, int Score, string Text);

    [JsonSerializable(typeof(Ticket))]
    private sealed partial class TicketJson : JsonSerializerContext;
}
