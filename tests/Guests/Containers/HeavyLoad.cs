using RaftKv.Tests.Jepsenish.Loads;
using RaftKv.Tests.Jepsenish.Nemesis;
using RaftKv.Tests.Jepsenish.Workloads;

namespace RaftKv.Tests.Guests.Containers;

/// <summary>
/// The search's shapes "copies", "readers" and "writers" with their most callers, one after the other. The node keeps the data of each.
/// It runs in the guest, because the host's connection is slower than the node, and would never fill its sockets.
/// </summary>
internal static class HeavyLoad
{
    private const int MostRoundsOfWriters = 3;

    private static readonly RealNode Node = new("n1", "", "", 0, 6379, 8080);

    /// <summary>Slow readers are silent for half of it, in which an emulated node can send more than its container holds.</summary>
    private static readonly TimeSpan Round = TimeSpan.FromSeconds(60);

    /// <summary>Values for a third of the container, which is more than the cache holds.</summary>
    public static LoadCase ValuesFor(int mebibytes) => new()
    {
        Kind = DataKind.Strings, Keys = mebibytes / 3, KeyBytes = 32, Elements = 1, ElementBytes = 1_000_000, Callers = 200, Width = 1, Pipeline = 16,
    };

    public static async Task RunAsync(int mebibytes, Login ofValues, Login ofCopies)
    {
        var values = ValuesFor(mebibytes);
        var sets = values with { Kind = DataKind.Sets, Keys = 64, Elements = 50, ElementBytes = 2000, Callers = 400 };
        var overHttp = values with { Port = LoadPort.Http, Pipeline = 1 };
        var building = new Tally();
        await new LoadData(Node, building).BuildAsync(values, new(ofValues, ""), CancellationToken.None);
        await new LoadData(Node, building).BuildAsync(sets, new(ofCopies, ""), CancellationToken.None);
        if (building.Refused > 0)
            throw new InvalidOperationException($"data was refused: {building.Errors.First()}");

        await RepeatAsync(ofCopies, Round / 6, (tally, _) => tally.Errors.Any(error => error.Contains("OOM", StringComparison.Ordinal)),
            Sending("COPY $key $newKey", sets));
        await RepeatAsync(ofValues, Round, (tally, _) => tally.Done > 0,
            Sending("GET $key", values with { Manner = Manner.Slow }), Sending("get", overHttp with { Manner = Manner.Slow }));
        // The writers come last, because a node still receives their requests after they have left.
        // On a slow host, each of them gives up before its turn. So the caller checks afterwards that the node takes a long value.
        await RepeatAsync(ofValues, Round / 3, (tally, rounds) => tally.Done > 0 || rounds == MostRoundsOfWriters, Sending("put", overHttp),
            Sending("MSET [$anyKey $value]", values), Sending("MSET [$anyKey $value]", values with { Callers = 32, Width = 15, Pipeline = 1 }));
    }

    private static LoadCase Sending(string request, LoadCase load) =>
        load with { Requests = [LoadCase.RequestsOf(load.Port).Single(one => ((one as RedisRequest)?.Pattern ?? one.Name) == request)] };

    /// <summary>Runs loads side by side. The work ends them, and not the time, so a slow host also fills the node.</summary>
    private static async Task RepeatAsync(Login login, TimeSpan time, Func<Tally, ulong, bool> isEnough, params LoadCase[] loads)
    {
        var tally = new Tally();
        for (var round = 0UL; !isEnough(tally, round); round++)
        {
            // This throws if the node has ended.
            (await RedisCaller.LogInAsync(Node, login)).Dispose();
            await Task.WhenAll(loads.Select(load =>
                new Burst(load with { Seed = round }, [Node], "", [new(login, "")], tally).RunAsync(time, CancellationToken.None)));
            Console.WriteLine($"{DateTime.UtcNow:T} {loads[0].Requests[0].Name}: {tally}; {string.Join("; ", tally.Errors)}");
        }
    }
}
