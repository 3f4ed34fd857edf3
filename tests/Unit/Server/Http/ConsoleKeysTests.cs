using Microsoft.Playwright;
using RaftKv.Engine.State;
using RaftKv.Tests.Harness;
using Xunit;
using static Microsoft.Playwright.Assertions;

namespace RaftKv.Tests.Unit.Server.Http;

/// <summary>The console's keys with busy clients, many tabs, lost connections and passing time.</summary>
[Trait(Tier.Name, Tier.Wide.Browser)]
public sealed class ConsoleKeysTests(Browser browser) : IClassFixture<Browser>
{
    [BrowserFact]
    public async Task An_empty_list_shows_the_first_key_of_its_tenant()
    {
        await using var node = await HttpNode.StartAsync();
        var page = await browser.OpenAsync(node.Address);
        await Browser.GoToAsync(page, "data?tenant=orders");
        await Expect(page.GetByText("This tenant has no keys yet.")).ToBeVisibleAsync();
        await node.Tenants.Open("orders").PutAsync("k", "0");
        await Expect(page.GetByRole(AriaRole.Button, new() { Name = "k", Exact = true })).ToBeVisibleAsync();
        Assert.Empty(browser.Errors);
    }

    [BrowserFact]
    public async Task A_busy_key_is_read_by_one_request_at_a_time()
    {
        await using var node = await StartAsync();
        var page = await OpenKeyAsync(await browser.OpenAsync(node.Address));
        await WatchAsync(page);
        var (reads, isAllowed) = (0, new TaskCompletionSource());
        await page.RouteAsync("**/keys/k", async route =>
        {
            Interlocked.Increment(ref reads);
            await isAllowed.Task;
            await route.ContinueAsync();
        });
        for (var i = 1; i <= 50; i++)
            await node.Tenants.Open("orders").PutAsync("k", $"{i}");
        await Expect(page.GetByText("k = 50")).ToBeVisibleAsync();
        Assert.InRange(Volatile.Read(ref reads), 0, 1);
        isAllowed.SetResult();
        await Expect(ValueOf(page)).ToHaveValueAsync("50");
        Assert.Empty(browser.Errors);
    }

    [BrowserFact]
    public async Task More_windows_than_the_browser_has_connections_for_can_watch_and_save()
    {
        await using var node = await StartAsync();
        List<IPage> pages = [];
        while (pages.Count < 4)
        {
            pages.Add(await OpenKeyAsync(pages.Count == 0 ? await browser.OpenAsync(node.Address) : await browser.AddTabAsync(node.Address)));
            await WatchAsync(pages[^1]);
        }

        await ValueOf(pages[0]).FillAsync("saved");
        await pages[0].GetByRole(AriaRole.Button, new() { Name = "Save" }).ClickAsync();
        foreach (var page in pages)
            await Expect(page.GetByText("k = saved")).ToHaveCountAsync(1);
        Assert.Empty(browser.Errors);
    }

    [BrowserFact]
    public async Task A_hidden_tab_ends_its_streams_and_misses_no_change()
    {
        await using var node = await StartAsync();
        var page = await OpenKeyAsync(await browser.OpenAsync(node.Address));
        await WatchAsync(page);
        var (watch, live) = (WaitForEndAsync(page, "/watch"), WaitForEndAsync(page, "/live"));
        await Browser.SetHiddenAsync(page, true);
        await Task.WhenAll(watch, live).WaitAsync(TimeSpan.FromMinutes(1));
        await node.Tenants.Open("orders").PutAsync("k", "meanwhile");
        await Browser.SetHiddenAsync(page, false);
        await Expect(page.GetByText("k = meanwhile")).ToBeVisibleAsync();
        await Expect(ValueOf(page)).ToHaveValueAsync("meanwhile");
        Assert.Empty(browser.Errors);
    }

    [BrowserFact]
    public async Task A_watch_continues_behind_its_last_event()
    {
        await using var node = await StartAsync();
        var orders = node.Tenants.Open("orders");
        var page = await OpenKeyAsync(await browser.OpenAsync(node.Address));
        var position = (await orders.WatchAsync("").FirstAsync()).Position;
        await orders.PutAsync("k", "meanwhile");
        // The first connection ends after its first event.
        await AnswerWatchOnceAsync(page, position);
        await page.GetByLabel("Watch changes").CheckAsync();
        await Expect(page.GetByText("k = meanwhile")).ToBeVisibleAsync();
        await Expect(ValueOf(page)).ToHaveValueAsync("meanwhile");

        await page.GetByLabel("Watch changes").UncheckAsync();
        await AnswerWatchOnceAsync(page, "unknown");
        await page.GetByLabel("Watch changes").CheckAsync();
        await Expect(page.GetByText("Changes are missing here")).ToBeVisibleAsync();
        Assert.Empty(browser.Errors);
    }

    [BrowserFact]
    public async Task A_failed_read_of_the_open_key_is_repeated_and_a_collection_in_its_place_has_pages()
    {
        await using var node = await StartAsync();
        var page = await OpenKeyAsync(await browser.OpenAsync(node.Address));
        await node.Tenants.Open("orders").PutAsync("k", "meanwhile");
        await page.RouteAsync("**/keys/k", route => route.FulfillAsync(new() { Status = 503, Body = "no leader is known" }), new() { Times = 1 });
        await page.EvaluateAsync("void refresh(true)");
        await Expect(ValueOf(page)).ToHaveValueAsync("meanwhile");

        await node.Tenants.Open("orders").DeleteAsync("k");
        // The first page ends with a name that is not text.
        await node.PutHashAsync("k", [("<b>", "<img src=x>"), .. TestHashes.Numbered(98), ("g\xFF", "\xFF"), ("h", new string('v', 600))]);
        await page.GetByRole(AriaRole.Button, new() { Name = "Save" }).ClickAsync();
        var changed = page.GetByText("Another client has changed this key. Select it again to see its value.");
        await Expect(changed).ToBeVisibleAsync();
        await WatchAsync(page);
        var cells = page.Locator("#fields td");
        await Expect(cells.Nth(1)).ToHaveTextAsync("<img src=x>");
        await Expect(cells.Last).ToHaveTextAsync("base64:/w==");
        await Expect(page.Locator("#keys small")).ToHaveTextAsync("hash");
        await Expect(page.GetByRole(AriaRole.Button, new() { Name = "Save" })).ToBeDisabledAsync();
        await page.GetByRole(AriaRole.Button, new() { Name = "Next" }).ClickAsync();
        await Expect(cells).ToHaveTextAsync(["h", $"{new string('v', 500)} … 100 more characters"]);
        await node.PutHashAsync("k", ("h", "short"));
        await Expect(page.GetByText("k (hash)")).ToBeVisibleAsync();
        await Expect(cells).ToHaveTextAsync(["h", "short"]);
        await page.GetByRole(AriaRole.Button, new() { Name = "Previous" }).ClickAsync();
        await Expect(cells).ToHaveCountAsync(200);
        await page.GetByLabel("Watch changes").UncheckAsync();
        await node.PutHashAsync("k", ("unseen", "1"));
        await page.GetByLabel("Find fields").FillAsync("f0042");
        await Expect(cells).ToHaveTextAsync(["f0042", "v42"]);
        await Expect(changed).ToBeVisibleAsync();
        page.Dialog += (_, dialog) => dialog.AcceptAsync();
        var refused = await page.RunAndWaitForResponseAsync(
            () => page.GetByRole(AriaRole.Button, new() { Name = "Delete" }).ClickAsync(), answer => answer.Request.Method == "DELETE");
        Assert.Equal(412, refused.Status);
        await page.Locator("#keys button").ClickAsync();
        await Expect(cells).ToHaveCountAsync(200);

        // The second page of the hash is no place in a sorted set, and the prefix of a member is none in a list.
        await page.GetByRole(AriaRole.Button, new() { Name = "Next" }).ClickAsync();
        await Expect(cells.First).ToHaveTextAsync("h");
        await node.PutSortedSetAsync("k", ("<i>", 2.5), ("b", -1));
        await WatchAsync(page);
        await page.EvaluateAsync("void refresh(true)");
        await Expect(cells).ToHaveTextAsync(["0", "b", "-1", "1", "<i>", "2.5"]);
        await page.GetByLabel("Find members").FillAsync("<");
        await Expect(cells).ToHaveTextAsync(["1", "<i>", "2.5"]);
        await node.PutListAsync("k", "z", "\xFF");
        await Expect(cells).ToHaveTextAsync(["0", "z", "1", "base64:/w=="]);
        await node.PutSetAsync("k", "m");
        await Expect(cells).ToHaveTextAsync(["m"]);
        await node.PutStreamAsync("k", (86_400_000UL, "<b>"), (ulong.MaxValue, ""));
        await Expect(cells).ToHaveTextAsync(["86400000-1", "1970-01-02 00:00:00", "n = <b>n = again", $"{ulong.MaxValue}-1", "", "n = n = again"]);
        await Expect(page.Locator("#facts")).ToContainTextAsync("stream · 2 entries");
        await page.GetByRole(AriaRole.Button, new() { Name = "Delete" }).ClickAsync();
        await Expect(page.GetByText("This tenant has no keys yet.")).ToBeVisibleAsync();
        await Expect(ValueOf(page)).ToBeVisibleAsync();
        Assert.Empty(browser.Errors);
    }

    [BrowserFact]
    public async Task Times_to_live_run_down_and_expired_keys_leave_the_list()
    {
        await using var node = await StartAsync();
        var page = await browser.OpenAsync(node.Address);
        var expiresAt = DateTimeOffset.UtcNow.AddSeconds(110);
        await page.RouteAsync("**/orders/keys?*", route => route.FulfillAsync(new()
        {
            Body = $$"""{"keys":[{"key":"long","expiresAt":"{{expiresAt:O}}"},{"key":"past","expiresAt":"2020-01-01T00:00:00Z"}]}""",
        }), new() { Times = 1 });
        await Browser.GoToAsync(page, "data?tenant=orders");
        // The expiry makes the page ask the node, which has another key.
        await Expect(page.Locator("#keys bdi")).ToHaveTextAsync(["k"]);

        await page.GetByRole(AriaRole.Button, new() { Name = "k", Exact = true }).ClickAsync();
        await Expect(ValueOf(page)).ToHaveValueAsync("0");
        await page.GetByLabel("Expires after").FillAsync("110");
        await page.GetByRole(AriaRole.Button, new() { Name = "Save" }).ClickAsync();
        var timeLeft = page.Locator("#keys span");
        await Expect(timeLeft).ToContainTextAsync(" s");
        await Expect(timeLeft).Not.ToHaveTextAsync(await timeLeft.InnerTextAsync());
        Assert.Empty(browser.Errors);
    }

    [BrowserFact]
    public async Task A_write_without_an_answer_has_an_unknown_outcome()
    {
        await using var node = await StartAsync();
        var page = await OpenKeyAsync(await browser.OpenAsync(node.Address));
        await page.RouteAsync("**/keys/k?*", route => route.AbortAsync());
        await page.GetByRole(AriaRole.Button, new() { Name = "Save" }).ClickAsync();
        await Expect(page.GetByText("It may or may not have made the change.")).ToBeVisibleAsync();
    }

    [BrowserFact]
    public async Task Retry_puts_back_the_dead_letter_beside_the_button()
    {
        await using var node = await HttpNode.StartAsync();
        node.Executor.FeatureLevel = FeatureLevel.Current;
        var queue = node.Tenants.Open("orders").Queue("a/b");
        foreach (var value in new[] { "<b>first</b>", "second", "third" })
            await queue.DeadLetters.EnqueueAsync(value);
        var page = await browser.OpenAsync(node.Address);
        await page.GetByRole(AriaRole.Link, new() { Name = "3 dead letters", Exact = true }).ClickAsync();
        foreach (var value in new[] { "<b>first</b>", "second" })
        {
            await page.GetByRole(AriaRole.Row, new() { Name = value }).GetByRole(AriaRole.Button, new() { Name = "Retry" }).ClickAsync();
            await Expect(page.GetByText(value, new() { Exact = true })).ToHaveCountAsync(0);
        }

        Assert.Equal("third", (await queue.DeadLetters.PeekAsync().SingleAsync()).Value);
        Assert.Equal(2, await queue.CountAsync());
        Assert.Empty(browser.Errors);
    }

    [BrowserFact]
    public async Task Buttons_retry_in_all_tenants_and_pause_a_schedule_without_messages()
    {
        await using var node = await HttpNode.StartAsync();
        node.Executor.FeatureLevel = FeatureLevel.Current;
        foreach (var tenant in new[] { "default", "orders" })
            await node.Tenants.Open(tenant).Queue("a/b").DeadLetters.EnqueueAsync("d");
        var page = await browser.OpenAsync(node.Address);
        page.Dialog += (_, dialog) => dialog.AcceptAsync();
        await page.EvaluateAsync("location.hash = '#/queues'");
        await ClickAsync("Retry a/b in all tenants");
        await Expect(page.Locator("#queue-message")).ToHaveTextAsync("Put 2 dead letters back.");

        await page.EvaluateAsync("location.hash = '#/queues?tenant=orders'");
        await page.GetByLabel("Queue or schedule").FillAsync("schedule:nightly");
        await ClickAsync("Pause");
        await Expect(page.Locator("#queue-list")).ToContainTextAsync("schedule:nightly paused");
        await ClickAsync("Pause a/b");
        await Expect(page.Locator("#queue-list")).ToContainTextAsync("a/b paused");
        await ClickAsync("Resume schedule:nightly");
        await Expect(page.Locator("#queue-list")).Not.ToContainTextAsync("schedule:nightly");
        Assert.Equal([("a/b", true)], await node.Tenants.Open("orders").ListQueuesAsync().Select(q => (q.Name, q.IsPaused)).ToListAsync());
        Assert.Empty(browser.Errors);

        Task ClickAsync(string name) => page.GetByRole(AriaRole.Button, new() { Name = name, Exact = true }).ClickAsync();
    }

    private static async Task<HttpNode> StartAsync()
    {
        var node = await HttpNode.StartAsync();
        await node.Tenants.Open("orders").PutAsync("k", "0");
        return node;
    }

    private static ILocator ValueOf(IPage page) => page.GetByLabel("Value", new() { Exact = true });

    private static async Task<IPage> OpenKeyAsync(IPage page)
    {
        await Browser.GoToAsync(page, "data?tenant=orders");
        await page.GetByRole(AriaRole.Button, new() { Name = "k", Exact = true }).ClickAsync();
        await Expect(ValueOf(page)).ToHaveValueAsync("0");
        return page;
    }

    private static async Task WatchAsync(IPage page)
    {
        await page.GetByLabel("Watch changes").CheckAsync();
        await Expect(page.GetByText("Changes appear here as they happen.")).ToBeVisibleAsync();
    }

    private static async Task AnswerWatchOnceAsync(IPage page, string position) => await page.RouteAsync("**/watch?*",
        route => route.FulfillAsync(new() { ContentType = "text/event-stream", Body = $"id: {position}\ndata: {{\"changes\":[]}}\n\n" }),
        new() { Times = 1 });

    private static Task WaitForEndAsync(IPage page, string path)
    {
        var ended = new TaskCompletionSource();
        page.RequestFailed += (_, request) =>
        {
            if (request.Url.Contains(path, StringComparison.Ordinal))
                ended.TrySetResult();
        };
        return ended.Task;
    }
}
