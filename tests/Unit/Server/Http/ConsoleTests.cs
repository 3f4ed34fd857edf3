using System.Net;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Playwright;
using RaftKv.AspNetCore.Http;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Hosting;
using RaftKv.Hosting.Audit;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Locks;
using RaftKv.Hosting.Metrics;
using RaftKv.Hosting.Ports;
using RaftKv.Hosting.Tenants;
using RaftKv.Hosting.Transactions;
using RaftKv.Redis.Audit;
using RaftKv.Tests.Harness;
using Xunit;
using static Microsoft.Playwright.Assertions;

namespace RaftKv.Tests.Unit.Server.Http;

/// <summary>The console, without and with a browser.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class ConsoleTests(Browser browser) : IClassFixture<Browser>, IDisposable
{
    private const string Harmful = "<img src=x onerror=document.title='harmed'>";
    private const string Headline = "One more failure stops all writes.";

    private readonly string _directory = Directory.CreateTempSubdirectory("raftkv-test-").FullName;

    public void Dispose() => Directory.Delete(_directory, recursive: true);

    [Fact]
    public async Task Without_JavaScript_the_page_has_the_summary()
    {
        await using var node = await HttpNode.StartAsync(view => view with { Describe = Describe });
        using var answer = await node.SendAsync("GET", "/");
        var page = await answer.Content.ReadAsStringAsync();
        Assert.Contains($"<h1>{Headline}</h1><p>2 of 3 nodes are connected.</p>", page, StringComparison.Ordinal);
        Assert.Contains("&lt;img src=x", page, StringComparison.Ordinal);
        Assert.DoesNotContain("<img", page, StringComparison.Ordinal);
        Assert.Contains("default-src 'none'", answer.Headers.GetValues("Content-Security-Policy").Single(), StringComparison.Ordinal);
    }

    [Fact]
    public async Task With_tokens_the_page_contains_nothing_of_the_cluster()
    {
        await using var node = await HttpNode.StartAsync(RequireToken);
        using var answer = await node.SendAsync("GET", "/");
        Assert.Equal(HttpStatusCode.OK, answer.StatusCode);
        Assert.Contains("<h1>This node requires a token.</h1>", await answer.Content.ReadAsStringAsync(), StringComparison.Ordinal);
        Assert.Equal(HttpStatusCode.Unauthorized, await node.StatusAsync("GET", "/v1/live"));
    }

    [BrowserFact]
    [Trait(Tier.Name, Tier.Wide.Browser)]
    public async Task The_page_shows_the_cluster_and_edits_keys()
    {
        await using var node = await HttpNode.StartAsync(view => view with { Describe = Describe });
        var orders = node.Tenants.Open("orders");
        await orders.PutAsync(Harmful, Harmful);
        await orders.PutAsync(new byte[] { 0xFF }, new byte[] { 0xFE, 1 });
        var page = await browser.OpenAsync(node.Address);
        await Expect(page.GetByRole(AriaRole.Heading, new() { Level = 1 })).ToHaveTextAsync(Headline);
        await Expect(page.GetByText($"Node n1: {Harmful}")).ToBeVisibleAsync();
        await Expect(page.Locator("#replicas .leader")).ToHaveCountAsync(2);
        await Expect(page.Locator("#replicas .learner")).ToHaveCountAsync(1);
        await Browser.GoToAsync(page, "tenants");
        await Expect(page.Locator("#tenants tbody tr")).ToHaveCountAsync(2);

        await Browser.GoToAsync(page, "data");
        await page.GetByLabel("Tenant", new() { Exact = true }).FillAsync("orders");
        await page.GetByLabel("Prefix").FocusAsync();
        await page.GetByRole(AriaRole.Button, new() { Name = Harmful }).ClickAsync();
        await Expect(page.GetByLabel("Value", new() { Exact = true })).ToHaveValueAsync(Harmful);
        await page.GetByRole(AriaRole.Button, new() { Name = "base64:/w==" }).ClickAsync();
        await Expect(page.GetByLabel("Value", new() { Exact = true })).ToHaveValueAsync(new System.Text.RegularExpressions.Regex("^000000  fe 01 "));
        await Expect(page.GetByRole(AriaRole.Button, new() { Name = "Save" })).ToBeDisabledAsync();

        await page.GetByLabel("Watch changes").CheckAsync();
        await Expect(page.GetByText("Changes appear here as they happen.")).ToBeVisibleAsync();
        await page.GetByRole(AriaRole.Button, new() { Name = "New key" }).ClickAsync();
        await page.GetByLabel("Key", new() { Exact = true }).FillAsync("a/b ä");
        await page.GetByLabel("Value", new() { Exact = true }).FillAsync("1\n2");
        await page.GetByLabel("Expires after").FillAsync("60");
        await page.GetByRole(AriaRole.Button, new() { Name = "Save" }).ClickAsync();
        await Expect(page.GetByText("Saved.")).ToBeVisibleAsync();
        var entry = await orders.GetAsync("a/b ä");
        Assert.Equal("1\n2", entry?.Text);
        Assert.NotNull(entry?.ExpiresAt);

        // The editor follows another client while nothing was typed.
        await orders.PutAsync("a/b ä", "3");
        await Expect(page.GetByLabel("Value", new() { Exact = true })).ToHaveValueAsync("3");
        await page.GetByLabel("Value", new() { Exact = true }).FillAsync("4");
        await orders.PutAsync("a/b ä", "5");
        await Expect(page.GetByText("Another client has changed this key.")).ToBeVisibleAsync();
        await page.GetByRole(AriaRole.Button, new() { Name = "Save" }).ClickAsync();
        await Expect(page.GetByText("Select it again to see its value.")).ToBeVisibleAsync();
        await page.EvaluateAsync("refreshKey()");
        await Expect(page.GetByText("Select it again to see its value.")).ToBeVisibleAsync();
        Assert.Equal("5", (await orders.GetAsync("a/b ä"))?.Text);

        await page.GetByRole(AriaRole.Button, new() { Name = "a/b ä" }).ClickAsync();
        await Expect(page.GetByLabel("Value", new() { Exact = true })).ToHaveValueAsync("5");
        page.Dialog += (_, dialog) => dialog.AcceptAsync();
        await page.GetByRole(AriaRole.Button, new() { Name = "Delete" }).ClickAsync();
        await Expect(page.GetByText("Deleted.")).ToBeVisibleAsync();
        Assert.Null(await orders.GetAsync("a/b ä"));
        await Expect(page).ToHaveTitleAsync("(!) Data · RaftKv");
        Assert.Empty(browser.Errors);
    }

    [BrowserFact]
    [Trait(Tier.Name, Tier.Wide.Browser)]
    public async Task The_page_shows_locks_of_a_tenant()
    {
        await using var node = await HttpNode.StartAsync(view => view with { Describe = Describe });
        var orders = node.Tenants.Open("orders");
        var held = await orders.AcquireLockAsync(Harmful, "holder", new LockOptions { TimeToLive = TimeSpan.FromHours(5) });
        _ = orders.AcquireLockAsync(Harmful, Harmful, new LockOptions { TimeToLive = TimeSpan.FromHours(5), Wait = TimeSpan.FromHours(1) });
        var page = await browser.OpenAsync(node.Address);
        await Browser.GoToAsync(page, "data?tenant=orders");
        await Expect(page.GetByLabel("Tenant", new() { Exact = true })).ToHaveValueAsync("orders");
        await Expect(page.Locator("#locks td")).ToHaveTextAsync([Harmful, "holder", $"{held.FencingToken}", "5 h", Harmful]);
        await orders.ReleaseLockAsync(Harmful, "holder");
        await Expect(page.Locator("#locks td").Nth(1)).ToHaveTextAsync(Harmful);
        Assert.Empty(browser.Errors);
    }

    [BrowserFact]
    [Trait(Tier.Name, Tier.Wide.Browser)]
    public async Task The_page_shows_failovers_moves_and_transactions_in_doubt()
    {
        await using var node = await HttpNode.StartAsync();
        var since = DateTimeOffset.UtcNow - TimeSpan.FromHours(3);
        var details = new LiveDetails([], false, [new PartitionMoveDescription("orders", 2, 3, 7, 4000, 1000)], false,
            [new FailoverDescription(since, 3, 7, "n1", "n2", "connection", 0.535, 9.482, 2.037, 12.054)],
            [new TransactionDescription(new RequestId(2, 1041, 7), TransactionStatus.Prepared, since, [2, 5])], 900);
        var summary = ClusterSummary.Of(Describe(), new ReadinessDescription("n1", true, null, []), details);
        var status = new LiveStatus(DateTimeOffset.UtcNow, "n1", summary, Describe(), ClusterLoad.Unknown, details);
        var page = await browser.OpenAsync(node.Address, ClusterJson.ToText(status));
        await Browser.GoToAsync(page, "activity");
        await Expect(page.Locator("#failovers td:not(:first-child)"))
            .ToHaveTextAsync(["12 ms", "", "3", "n1 → n2", "connection lost", "535 µs", "9.5 ms", "2 ms"]);
        await Expect(page.Locator("#moves td")).ToHaveTextAsync(["orders", "2", "3", "7", "1000 B of 3.9 KiB"]);
        await Expect(page.Locator("#doubt td")).ToHaveTextAsync(["2-1041-7", "3 h", "groups 2, 5", "raftkv txn show 2-1041-7"]);
        await Expect(page.GetByText("the oldest of 900")).ToBeVisibleAsync();
        Assert.Empty(browser.Errors);
    }

    [BrowserFact]
    [Trait(Tier.Name, Tier.Wide.Browser)]
    public async Task A_telephone_shows_the_durations_of_failovers_with_their_dates_in_UTC()
    {
        await using var node = await HttpNode.StartAsync();
        var failover = new FailoverDescription(
            new DateTimeOffset(2026, 1, 2, 23, 4, 5, TimeSpan.Zero), 3, 7, "raftkv-0", "raftkv-1", "connection", 0.535, 9.482, 2.037, 12.054);
        var details = new LiveDetails([], false, [], false, [.. Enumerable.Repeat(failover, 19), failover with { OldLeader = null }], [], 0);
        var summary = ClusterSummary.Of(Describe(), new ReadinessDescription("n1", true, null, []), details);
        var status = new LiveStatus(DateTimeOffset.UtcNow, "n1", summary, Describe(), ClusterLoad.Unknown, details);
        var page = await browser.OpenAsync(node.Address, ClusterJson.ToText(status));
        await Browser.GoToAsync(page, "activity");
        await page.SetViewportSizeAsync(400, 3000);
        await Expect(page.Locator("#failovers td b").Last).ToBeInViewportAsync(new() { Ratio = 1 });
        await Expect(page.Locator("#failovers td").First).ToHaveTextAsync("2026-01-02 23:04:05");
        await Expect(page.Locator("#failovers tbody tr")).ToHaveCountAsync(10);
        await page.GetByRole(AriaRole.Button, new() { Name = "Show all 20" }).ClickAsync();
        await Expect(page.Locator("#failovers tbody tr")).ToHaveCountAsync(20);
        await Expect(page.Locator("#failovers td:nth-child(5)").Last).ToHaveTextAsync("raftkv-1");
        Assert.Empty(browser.Errors);
    }

    [BrowserFact]
    [Trait(Tier.Name, Tier.Wide.Browser)]
    public async Task A_missing_node_has_its_age_and_is_replaced_only_behind_a_question()
    {
        var cluster = Describe();
        cluster = cluster with { Nodes = [.. cluster.Nodes.Take(2), cluster.Nodes[2] with { DisconnectedAt = DateTimeOffset.UtcNow.AddHours(-3) }] };
        await using var node = await HttpNode.StartAsync(view => view with { Describe = () => cluster });
        var page = await browser.OpenAsync(node.Address);
        await Expect(page.Locator("#summary")).ToContainTextAsync("n3 has been gone for 3 h.");
        await Expect(page.Locator(".problem").First).ToContainTextAsync("Start node n3 again");
        var command = page.GetByText("raftkv serve --id n3");
        await Expect(command).ToBeHiddenAsync();
        await page.GetByText("Is the data of n3 lost for good?").ClickAsync();
        // The answer stays open when the next event is shown.
        await page.EvaluateAsync("showLive(latest)");
        await Expect(command).ToBeVisibleAsync();
        Assert.Empty(browser.Errors);
    }

    [BrowserFact]
    [Trait(Tier.Name, Tier.Wide.Browser)]
    public async Task The_page_shows_one_request_a_minute_and_free_disk_and_memory()
    {
        long[] requests = [.. Enumerable.Range(0, 300).Select(second => second % 60 == 30 ? 1L : 0)];
        double?[] latencies = [.. requests.Select(count => count == 0 ? (double?)null : 2)];
        var load = new ClusterLoad(["n1"], 0, requests, latencies, latencies)
        {
            Resources = new Dictionary<string, NodeResources> { ["n1"] = new(new(3L << 30, 8L << 30), new(200 << 20, 1 << 30)) },
        };
        await using var node = await HttpNode.StartAsync(view => view with { Describe = Describe, Load = () => load });
        var page = await browser.OpenAsync(node.Address);
        await Expect(page.GetByText("1 request in the last minute, p50 2 ms, p99 2 ms.")).ToBeVisibleAsync();
        await Expect(page.Locator("#charts polyline")).ToHaveCountAsync(3);
        await Expect(page.Locator(".resources span")).ToHaveTextAsync(["disk", "3.0 GiB free", "memory", "200 MiB free"]);
        Assert.Empty(browser.Errors);
    }

    [BrowserFact]
    [Trait(Tier.Name, Tier.Wide.Browser)]
    public async Task The_requests_of_the_page_and_streams_are_not_load()
    {
        using var metrics = new NodeMetrics("n1");
        await using var node = await HttpNode.StartAsync(view => view with { Describe = Describe, Metrics = metrics });
        var page = await browser.OpenAsync(node.Address);
        await Browser.GoToAsync(page, "data?tenant=orders");
        await Expect(page.GetByText("This tenant has no keys yet.")).ToBeVisibleAsync();
        Assert.Equal(HttpStatusCode.OK, await node.StatusAsync("GET", "/v1/live"));
        Assert.Equal(0, metrics.Requests.WebRequests);
    }

    [BrowserFact]
    [Trait(Tier.Name, Tier.Wide.Browser)]
    public async Task The_page_finds_a_node_that_was_restarted()
    {
        var port = FreePorts.Take();
        var node = await HttpNode.StartAsync(view => view with { Describe = Describe }, port: port);
        var page = await browser.OpenAsync(node.Address);
        var headline = page.GetByRole(AriaRole.Heading, new() { Level = 1 });
        // The page as the node sends it has the headline already.
        await Expect(page.GetByText("live", new() { Exact = true })).ToBeVisibleAsync();
        await node.DisposeAsync();
        await Expect(headline).ToHaveTextAsync("Node n1 does not answer.");
        var load = new ClusterLoad(["n1"], 1, [7, 21_400], [null, 0.21], [null, 1.94]);
        await using var restarted = await HttpNode.StartAsync(view => view with { Describe = Describe, Load = () => load }, port: port);
        await Expect(headline).ToHaveTextAsync(Headline);
        await Expect(page.GetByText("21,400 requests/s, p50 210 µs, p99 1.9 ms.")).ToBeVisibleAsync();
        await Expect(page.Locator("#charts polyline")).ToHaveCountAsync(3);
        Assert.Empty(browser.Errors);
    }

    [BrowserFact]
    [Trait(Tier.Name, Tier.Wide.Browser)]
    public async Task The_page_asks_for_a_token()
    {
        await using var node = await HttpNode.StartAsync(RequireToken);
        var page = await browser.OpenAsync(node.Address);
        await page.GetByLabel("Token", new() { Exact = true }).FillAsync("wrong");
        await page.Keyboard.PressAsync("Enter");
        await Expect(page.GetByText("The node does not accept this token.")).ToBeVisibleAsync();
        var token = await File.ReadAllTextAsync(Path.Combine(_directory, AdministratorToken.FileName));
        await page.GetByLabel("Token", new() { Exact = true }).FillAsync(token.Trim());
        await page.Keyboard.PressAsync("Enter");
        await Expect(page.GetByRole(AriaRole.Heading, new() { Level = 1 })).ToHaveTextAsync(Headline);
        await Browser.GoToAsync(page, "data");
        await Expect(page.GetByRole(AriaRole.Button, new() { Name = "New key" })).ToBeVisibleAsync();
    }

    [BrowserFact]
    [Trait(Tier.Name, Tier.Wide.Browser)]
    public async Task The_page_offers_what_the_role_of_the_token_allows()
    {
        using var executor = new MemoryExecutor();
        var trail = new AuditTrail(new(executor, TimeSpan.FromSeconds(5)), "n1");
        using var log = new AdministrationLog(NullLogger.Instance, TimeProvider.System) { Trail = trail };
        await using var node = await HttpNode.StartAsync(RequireToken, log);
        await node.Tenants.Open("orders").PutAsync("k", "v");
        var (tokens, key) = (node.Tenants, new PageGetByRoleOptions { Name = "k", Exact = true });
        foreach (var role in new[] { TokenRole.ReadOnly, TokenRole.ReadWrite })
        {
            var page = await EnterAsync(node, await tokens.Parts.Tokens.CreateTokenAsync($"{Harmful} {role}", role, "orders", null, default));
            await Expect(page.GetByText($"{Harmful} {role} · ")).ToBeVisibleAsync();
            await page.GetByRole(AriaRole.Button, key).ClickAsync();
            await Expect(page.GetByLabel("Value", new() { Exact = true })).ToHaveValueAsync("v");
            await Expect(page.GetByRole(AriaRole.Button, new() { Name = "Save" })).ToBeVisibleAsync(new() { Visible = role == TokenRole.ReadWrite });
            await Expect(page.Locator("#cluster")).ToBeHiddenAsync();
            await Expect(page.Locator("nav a:visible")).ToHaveTextAsync(["Data", "Queues"]);
            foreach (var (asked, shown) in new[] { ("queues", "queues"), ("tenants", "data"), ("data?tenant=default&key=k", "data") })
            {
                await Browser.GoToAsync(page, asked);
                await Expect(page).ToHaveURLAsync($"{node.Address}#/{shown}?tenant=orders");
            }

            Assert.Empty(browser.Errors);
        }

        trail.Begin("ops", "a:1", "dropTenant", Harmful).End("204");
        var administrator = await EnterAsync(node, await tokens.Parts.Tokens.CreateTokenAsync("ops", TokenRole.Administrator, null, null, default));
        await Expect(administrator.Locator("#tokens tbody tr")).ToHaveCountAsync(3);
        await Expect(administrator.Locator("#audit td:not(:first-child)")).ToHaveTextAsync(["ops", "dropTenant", Harmful, "204"]);
        // The page asks again when the token is removed.
        await tokens.Parts.Tokens.RemoveTokenAsync("ops", default);
        await node.TokenUses.CheckAsync(default);
        await Expect(administrator.GetByText("The node does not accept this token.")).ToBeHiddenAsync();
        await Expect(administrator.GetByLabel("Token", new() { Exact = true })).ToBeVisibleAsync();
        Assert.Empty(browser.Errors);
    }

    private async Task<IPage> EnterAsync(HttpNode node, string token)
    {
        var page = await browser.OpenAsync(node.Address);
        await page.GetByLabel("Token", new() { Exact = true }).FillAsync(token);
        await page.Keyboard.PressAsync("Enter");
        return page;
    }

    private NodeView RequireToken(NodeView view) =>
        view with { Describe = Describe, Administrators = new AdministratorToken(_directory, NullLogger.Instance) };

    private static ClusterDescription Describe() => new(
        [new("n1", "127.0.0.1:7001", true) { Problem = Harmful }, new("n2", "127.0.0.1:7002", true), new("n3", "127.0.0.1:7003", false)],
        1,
        [new(1, "n1", 2, 10, 10, ["n1", "n2", "n3"], []), new(2, "n2", 2, 10, 10, ["n1", "n2"], ["n1"])]);
}
