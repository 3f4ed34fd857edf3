using System.Net;
using RaftKv.AspNetCore.Http;
using RaftKv.Tests.Jepsenish.Workloads;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Scenarios.Procedures;

/// <summary>The columns of <see cref="ProcedureTests"/>. Each checks what a service has kept, and then gives it new work.</summary>
internal sealed class ShopChecks(ShopCluster cluster, Customers customers)
{
    private const long Tea = 300;

    /// <summary>More orders than the cashier of one instance takes at once.</summary>
    private const int Rush = 10;

    private readonly List<(string Card, string Customer)> _cards = [];
    private Login? _login;
    private int _changes;

    /// <summary>The setting and the cached price that each instance must show. A rollback sets them back.</summary>
    public (string Greeting, string CakePrice) Expected { get; set; }

    public Task OpenShopAsync() => OpenShopAsync(instances: 3);

    /// <summary>Starts the first instances, and gives each service something to lose.</summary>
    public async Task OpenShopAsync(int instances)
    {
        await cluster.AddAsync([.. Enumerable.Range(1, instances).Select(i => $"n{i}")]);
        Assert.Equal(HttpStatusCode.Unauthorized, await cluster.All[0].SendAsync(HttpMethod.Get, "raftkv/v1/nodes"));
        await SetPriceAsync("tea", $"{Tea}");
        var created = await cluster.OperateAsync(HttpMethod.Post, $"tenants/{cluster.Tenant}/tokens");
        _login = new(cluster.Tenant, ClusterJson.Deserialize<TenantToken>(created).Token);
        await ChangeAllAsync();
    }

    /// <summary>Changes the setting and the cached price, and issues cards.</summary>
    public async Task ChangeAllAsync()
    {
        await ChangeGreetingAsync();
        await ChangePriceAsync();
        await IssueCardsAsync();
    }

    public async Task IssueCardsAsync()
    {
        foreach (var instance in cluster.All)
        {
            var customer = customers.CreateName();
            var card = await cluster.AwaitAsync(
                $"{instance.Name} issues a card", () => instance.ReadTextAsync(HttpMethod.Post, $"cards?customer={customer}"), c => c is not null);
            _cards.Add((card!, customer));
        }
    }

    public async Task LedgerIsExactAsync()
    {
        // Only an empty queue shows that no second booking is on its way.
        await AwaitRedisAsync(cluster.All[0], "0", "ZCARD", "{orders}:due");
        Assert.Empty(await ReadAsync<Failure[]>("failed"));
        var ledger = await ReadAsync<Booking[]>("ledger");
        var problems = customers.Book.Compare([.. ledger.Select(booking => booking.Order)]);
        Assert.True(problems.Count == 0, $"{problems.Count} orders are wrong: {string.Join("; ", problems.Take(10))}");
        Assert.All(ledger, booking => Assert.Equal(Tea, booking.Cents));
    }

    public async Task SettingsFollowAsync()
    {
        await AllShowAsync("", Expected.Greeting);
        await ChangeGreetingAsync();
    }

    public async Task CachesFollowAsync()
    {
        await AllShowAsync("prices/cake", Expected.CakePrice);
        await AllShowAsync("prices/tea", $"{Tea}");
        await ChangePriceAsync();
    }

    /// <summary>No rollback takes a card back, because the customer has it.</summary>
    public async Task AllCardsAreValidAsync()
    {
        await IssueCardsAsync();
        foreach (var (card, customer) in _cards)
            await AllShowAsync($"cards/{card}", customer);
    }

    /// <summary>A customer has five orders, and one more every 2 s. An instance that counts alone would accept five further ones.</summary>
    public Task RateLimitIsSharedAsync() => cluster.AwaitAsync("the instances together accept five or six orders of a customer", async () =>
    {
        var (customer, all) = (customers.CreateName(), cluster.All);
        var orders = Enumerable.Range(0, 5 * all.Length).Select(i => customers.OrderAsync(all[i % all.Length], $"{customer}/{i}"));
        return (await Task.WhenAll(orders)).Count(isAccepted => isAccepted);
    }, accepted => accepted is 5 or 6);

    public async Task EachInstanceBooksAsync()
    {
        var before = (await ReadAsync<Booking[]>("ledger")).Length;
        foreach (var instance in cluster.All)
            await cluster.UntilAsync($"{instance.Name} accepts an order", () => customers.OrderAsync(instance));
        await cluster.AwaitAsync("no instance is without a new booking", async () =>
        {
            await Task.WhenAll(cluster.All.SelectMany(instance => Enumerable.Range(0, Rush).Select(_ => customers.OrderAsync(instance))));
            await LedgerIsExactAsync();
            var cashiers = (await ReadAsync<Booking[]>("ledger")).Skip(before).Select(booking => booking.Instance);
            return string.Join(", ", cluster.All.Select(instance => instance.Name).Except(cashiers));
        }, idle => idle.Length == 0);
    }

    public async Task SalesEqualLedgerAsync()
    {
        // The sum alone could be right for a moment while the accountant is on its way to a wrong one.
        await cluster.UntilAsync("the accountant has counted all bookings", async () =>
            await AskRedisAsync(cluster.All[0], "GET", "sales:last-counted") is { IsError: false, Text: { } last }
            && await AskRedisAsync(cluster.All[0], "XRANGE", "ledger", $"({last}", "+") is { Items: [] });
        Assert.Equal(new() { ["tea"] = (await ReadAsync<Booking[]>("ledger")).Length * Tea }, await ReadAsync<Dictionary<string, long>>("sales"));
    }

    public async Task NextReportIsWrittenAsync()
    {
        var minute = cluster.SkipToNextMinute();
        var reports = await cluster.AwaitAsync(
            $"there is a report of {minute:HH:mm}", () => ReadAsync<Report[]>("reports"), all => all.Any(report => report.Minute >= minute));
        Assert.Distinct(reports.Select(report => report.Minute));
    }

    public Task RedisPortsServeAsync() => Task.WhenAll(cluster.All.Select(i => AwaitRedisAsync(i, Expected.CakePrice, "HGET", "prices", "cake")));

    public Task AllAreHealthyAsync() => AllShowAsync("health", "Healthy");

    private async Task ChangeGreetingAsync()
    {
        Expected = Expected with { Greeting = $"Hello {++_changes}" };
        await AwaitRedisAsync(cluster.All[^1], "OK", "SET", "settings:Shop:Greeting", Expected.Greeting);
        await AllShowAsync("", Expected.Greeting);
    }

    /// <summary>Two instances change the price in turn, so each instance must learn of another one's change.</summary>
    private async Task ChangePriceAsync()
    {
        foreach (var instance in cluster.All.Take(2))
        {
            Expected = Expected with { CakePrice = $"{++_changes}" };
            await SetPriceAsync("cake", Expected.CakePrice, instance);
            await AllShowAsync("prices/cake", Expected.CakePrice);
            // HybridCache stores a value after it has returned it. That write must not overtake the next change.
            await AwaitRedisAsync(instance, "1", "EXISTS", "cache:price:cake");
        }
    }

    private Task SetPriceAsync(string product, string cents, ShopInstance? instance = null) => cluster.UntilAsync($"{product} costs {cents}",
        async () => await (instance ?? cluster.All[0]).SendAsync(HttpMethod.Put, $"prices/{product}?cents={cents}") == HttpStatusCode.OK);

    private async Task AllShowAsync(string path, string text)
    {
        foreach (var instance in cluster.All)
            await cluster.AwaitAsync($"{instance.Name} shows '{text}' at /{path}", () => instance.ReadTextAsync(HttpMethod.Get, path), text.Equals);
    }

    private async Task<T> ReadAsync<T>(string path) =>
        (await cluster.AwaitAsync($"/{path} is read", () => cluster.All[^1].ReadAsync<T>(path), answer => answer is not null))!;

    private async Task AwaitRedisAsync(ShopInstance instance, string reply, params string[] command) => await cluster.AwaitAsync(
        $"{instance.Name} answers {reply} to {string.Join(' ', command)}", async () => (await AskRedisAsync(instance, command))?.Text, reply.Equals);

    private async Task<RespReply?> AskRedisAsync(ShopInstance instance, params string[] command)
    {
        using var client = await RespClient.TryConnectAsync(instance.RedisPort, TimeSpan.FromMinutes(1), _login);
        return client is null ? null : await client.AskAsync(command);
    }

    private sealed record Booking(string Order, long Cents, string Instance);

    private sealed record Report(DateTimeOffset Minute);

    private sealed record Failure(string? Error);
}
