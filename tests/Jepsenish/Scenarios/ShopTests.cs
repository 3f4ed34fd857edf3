using System.Collections.Concurrent;
using System.Net;
using System.Runtime.Versioning;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Nemesis;
using RaftKv.Tests.Jepsenish.Workloads;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Scenarios;

/// <summary>
/// Three processes of <c>samples/Shop</c>: queue, rate limit, singleton, schedule, cache, configuration and Redis port together. It is one test
/// because the starts of the processes take most of its time.
/// </summary>
[Collection(RealProcesses.Name)]
[Trait(Tier.Name, Tier.Wide.Drills)]
[SupportedOSPlatform("linux")]
public sealed class ShopTests : IDisposable
{
    private const long Tea = 300, Cake = 450;

    /// <summary>More orders than the cashiers of all instances take at once.</summary>
    private const int Rush = 32;

    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(3);

    private readonly string _directory = Directory.CreateTempSubdirectory("raftkv-shop-").FullName;
    private readonly ConcurrentQueue<string> _placed = [];
    private readonly ShopInstance[] _all;
    private int _customers;

    public ShopTests() => _all = [new("n1", _directory), new("n2", _directory), new("n3", _directory)];

    private ShopInstance[] Running => [.. _all.Where(i => i.Process is { IsPaused: false, IsExpectedToEnd: false })];

    [SkippableFact]
    public async Task The_ledger_is_exact_after_a_bad_order_and_killed_and_suspended_instances()
    {
        ShopInstance.Install(_directory);
        await StartAsync(_all);
        await PutAsync($"prices/tea?cents={Tea}");
        Assert.Equal(HttpStatusCode.NotFound, (await _all[0].OperateAsync(HttpMethod.Get, "nodes", Patience)).Status);
        await SettingsReachAllInstancesAsync();
        await RateLimitIsSharedAsync();
        await BadOrderWaitsForItsPriceAsync();

        foreach (var victim in _all)
            await InterruptCashierAsync(victim.KillAsync, () => StartAsync(victim));
        string? name = null;
        await UntilAsync("there is an accountant", async () => (name = await RedisAsync(_all[0], "GET", "{accountant}/leader")) is ['n', _]);
        var accountant = _all.Single(instance => instance.Name == name).Process;
        await InterruptCashierAsync(() => Task.Run(accountant.Pause), () => Task.Run(accountant.Resume));
        await InterruptCashierAsync(KillAndStartAllAsync, () => Task.CompletedTask);

        // Only an empty queue shows that no second booking is on its way.
        await UntilAsync("the queue is empty", async () => await RedisAsync(_all[1], "ZCARD", "{orders}:due") == "0");
        var ledger = await AwaitBookingsAsync();
        Assert.Equal(_placed.Order(), ledger.Select(b => b.Order).Order());
        Assert.All(ledger, b => Assert.Equal(b.Product == "tea" ? Tea : Cake, b.Cents));
        await UntilAsync("the accountant has counted all bookings", async () => await RedisAsync(_all[2], "GET", "sales:last-counted") is { } last
            && (await AskRedisAsync(_all[2], "XRANGE", "ledger", $"({last}", "+"))?.Items is []);
        Dictionary<string, long>? sales = null;
        await UntilAsync("the sales are read", async () => (sales = await _all[2].ReadAsync<Dictionary<string, long>>("sales")) is not null);
        Assert.Equal(new() { ["cake"] = Cake, ["tea"] = (ledger.Length - 1) * Tea }, sales);

        Report[]? reports = null;
        await UntilAsync("there is a report", async () => (reports = await _all[0].ReadAsync<Report[]>("reports")) is [_, ..]);
        Assert.Distinct(reports!.Select(r => r.Minute));
        foreach (var (instance, exitCode) in _all.Zip(await Task.WhenAll(_all.Select(i => i.Process.TerminateAsync(Patience)))))
            Assert.True(exitCode == 0, $"exit code {exitCode} of {instance.LastLines}");
    }

    public void Dispose()
    {
        foreach (var instance in _all)
            instance.Dispose();
        Directory.Delete(_directory, recursive: true);
    }

    private async Task SettingsReachAllInstancesAsync()
    {
        var order = await PlaceAsync("tea");
        async Task AllAnswerAsync(HttpStatusCode status)
        {
            foreach (var instance in _all)
                await UntilAsync($"{instance.Name} answers {status}", async () => await instance.SendAsync(HttpMethod.Put, order) == status);
        }

        await UntilAsync("the shop is closed", async () => await RedisAsync(_all[0], "SET", "settings:Shop:IsOpen", "false") == "OK");
        await AllAnswerAsync(HttpStatusCode.Conflict);
        await UntilAsync("the shop is open", async () => await RedisAsync(_all[1], "DEL", "settings:Shop:IsOpen") == "0");
        await AllAnswerAsync(HttpStatusCode.OK);
    }

    private async Task RateLimitIsSharedAsync()
    {
        var begin = RealTime.Now;
        var order = await PlaceAsync("tea");
        var answers = await Task.WhenAll(Enumerable.Range(0, 30).Select(i => _all[i % 3].SendAsync(HttpMethod.Put, order)));
        var refilled = (RealTime.Now - begin) / 1e9 / 2;
        Assert.InRange(1 + answers.Count(a => a == HttpStatusCode.OK), 1, 5 + (int)Math.Ceiling(refilled));
    }

    private async Task BadOrderWaitsForItsPriceAsync()
    {
        // Each instance now has "no price" in its memory, for longer than this test waits.
        foreach (var instance in _all)
            await UntilAsync("cake is unknown", async () => await instance.SendAsync(HttpMethod.Get, "prices/cake") == HttpStatusCode.NotFound);
        await PlaceAsync("cake");
        await UntilAsync("the order has failed", async () => (await _all[1].ReadAsync<Failure[]>("failed") ?? [])
            .Any(failure => failure.Error?.Contains("cake has no price", StringComparison.Ordinal) == true));

        await PutAsync($"prices/cake?cents={Cake}");
        foreach (var instance in _all)
            await UntilAsync($"{instance.Name} has the new price", async () => await instance.ReadAsync<long>("prices/cake") == Cake);
        await AwaitBookingsAsync();
    }

    /// <summary>Causes a fault while clients order and all cashiers work. Repeats that until the fault has hit an order in work.</summary>
    private async Task InterruptCashierAsync(Func<Task> fault, Func<Task> repair)
    {
        for (var round = 0; round < 5; round++)
        {
            var before = (await AwaitBookingsAsync()).Length;
            await Task.WhenAll(Enumerable.Range(0, Rush).Select(_ => PlaceAsync("tea")));
            var clients = Task.WhenAll(Enumerable.Range(0, 4).Select(async _ =>
            {
                for (var i = 0; i < 5; i++)
                    await PlaceAsync("tea");
            }));
            await fault();
            await clients;
            var ledger = await AwaitBookingsAsync();
            await repair();
            if (ledger.Skip(before).Any(b => b.Attempt > 1))
                return;
        }

        Assert.Fail("no fault has hit an order in work");
    }

    private async Task KillAndStartAllAsync()
    {
        await Task.WhenAll(_all.Select(i => i.KillAsync()));
        await StartAsync(_all);
    }

    private async Task StartAsync(params ShopInstance[] instances)
    {
        foreach (var instance in instances)
            instance.Start(_all);
        foreach (var instance in instances)
            await UntilAsync($"{instance.Name} is ready", instance.IsReadyAsync);
    }

    /// <summary>Places the order of a new customer. Returns its path.</summary>
    private async Task<string> PlaceAsync(string product)
    {
        var id = $"c{Interlocked.Increment(ref _customers)}/1";
        var path = $"orders/{id}?product={product}";
        await PutAsync(path);
        _placed.Enqueue(id);
        return path;
    }

    /// <summary>Repeats a request at any instance that runs, as a load balancer would.</summary>
    private Task PutAsync(string path) => UntilAsync($"PUT {path} is accepted", async () =>
        Running is [_, ..] running && await running[Random.Shared.Next(running.Length)].SendAsync(HttpMethod.Put, path) == HttpStatusCode.OK);

    /// <summary>Waits until the ledger has each order that was placed, and returns it. Puts dead letters back, as an operator would.</summary>
    private async Task<Booking[]> AwaitBookingsAsync()
    {
        Booking[]? ledger = null;
        await UntilAsync("all orders are booked", async () =>
        {
            await RealTime.Pass(TimeSpan.FromMilliseconds(200));
            await Running[0].SendAsync(HttpMethod.Post, "failed/retry");
            return (ledger = await Running[0].ReadAsync<Booking[]>("ledger")) is not null && !_placed.Except(ledger.Select(b => b.Order)).Any();
        });
        return ledger!;
    }

    private static async Task<string?> RedisAsync(ShopInstance instance, params string[] command) => (await AskRedisAsync(instance, command))?.Text;

    private static async Task<RespReply?> AskRedisAsync(ShopInstance instance, params string[] command)
    {
        using var client = await RespClient.TryConnectAsync(instance.RedisPort, Patience);
        return client is null ? null : await client.AskAsync(command);
    }

    private async Task UntilAsync(string what, Func<Task<bool>> condition)
    {
        if (!await RealTime.Until(condition, Patience))
            Assert.Fail($"waited in vain until {what}\n{string.Join('\n', _all.Select(i => i.LastLines))}");
    }

    private sealed record Booking(string Order, string Product, long Cents, int Attempt);

    private sealed record Report(DateTimeOffset Minute);

    private sealed record Failure(string? Error);
}
