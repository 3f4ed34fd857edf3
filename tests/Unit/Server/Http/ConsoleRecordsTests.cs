using Microsoft.Playwright;
using RaftKv.Engine.State;
using RaftKv.Tests.Harness;
using Xunit;
using static Microsoft.Playwright.Assertions;

namespace RaftKv.Tests.Unit.Server.Http;

/// <summary>The console's tree of prefixes, its table of records, and its lookups.</summary>
[Trait(Tier.Name, Tier.Wide.Browser)]
public sealed class ConsoleRecordsTests(Browser browser) : IClassFixture<Browser>
{
    [BrowserFact]
    public async Task Records_keep_their_digits_and_their_text_in_the_table_when_formatted_and_when_saved()
    {
        const string Stored = """{"id":9007199254740993,"2":1.50,"<b>":"<img src=x> \u00E4\u202E","__proto__":{"a":[],"b":[1e999]}}""";
        await using var node = await HttpNode.StartAsync();
        var orders = node.Tenants.Open("orders");
        await orders.PutAsync("a", Stored);
        await orders.PutAsync("b", "{\r\n\"id\": \"7\", \"2\": null}");
        await orders.PutAsync("c", """{"id":-0,"<b>":"\"},"}""");
        await orders.PutAsync("d", """{"id":1,"id":2}""");
        await orders.PutAsync("e", "{broken\n");
        await orders.PutAsync("f"u8.ToArray(), new byte[] { 0xFF, 0 });
        var page = await OpenAsync(node);
        await Expect(page.Locator("#keys thead th")).ToHaveTextAsync(["Key", "id", "2", "<b>", "__proto__", ""]);
        await Expect(page.Locator("#keys td:not(:empty)")).ToHaveTextAsync(
        [
            "9007199254740993", "1.50", @"<img src=x> ä\u202e", """{"a": [], "b": [1e999]}""", "\"7\"", "null", "-0", "\"},",
            """{"id": 1, "id": 2}""", @"{broken\n", "binary, 2 B",
        ]);
        var lines = page.Locator("#record div");
        await ClickAsync(page, "b");
        await Expect(lines).ToHaveTextAsync(["{", "\"id\": \"7\",", "\"2\": null", "}"]);
        await ClickAsync(page, "a");
        await Expect(lines).ToHaveTextAsync(
        [
            "{", "\"id\": 9007199254740993,", "\"2\": 1.50,", "\"<b>\": \"<img src=x> ä\\u202e\",", "\"__proto__\": {", "\"a\": [],", "\"b\": [",
            "1e999", "]", "}", "}",
        ]);
        await ClickAsync(page, "Edit");
        var value = page.GetByLabel("Value", new() { Exact = true });
        await value.FillAsync($"[{await value.InputValueAsync()}]");
        await ClickAsync(page, "Formatted");
        await Expect(lines.First).ToHaveTextAsync("[");
        await ClickAsync(page, "Save");
        await Expect(page.GetByText("Saved.")).ToBeVisibleAsync();
        Assert.Equal($"[{Stored}]", (await orders.GetAsync("a"))?.Text);
        Assert.Empty(browser.Errors);
    }

    [BrowserFact]
    public async Task The_tree_leads_to_pages_of_keys_that_fill_the_window()
    {
        await using var node = await HttpNode.StartAsync();
        node.Executor.FeatureLevel = FeatureLevel.Current;
        foreach (var key in Enumerable.Range(100, 210).Select(i => $"a:{i}").Append("b/<i>\n:1"))
            await node.Tenants.Open("orders").PutAsync(key, new string('v', 300));
        var page = await OpenAsync(node);
        var (prefixes, keys) = (page.Locator("#prefixes li li a"), page.Locator("#keys bdi"));
        await Expect(prefixes).ToHaveTextAsync(["a:100+", "b/1"]);
        await prefixes.Nth(1).ClickAsync();
        await prefixes.Nth(2).ClickAsync();
        await Expect(keys).ToHaveTextAsync(["1"]);
        await prefixes.First.ClickAsync();
        await Expect(keys).ToHaveCountAsync(200);
        await ClickAsync(page, "Count all");
        await Expect(page.Locator("#counted")).ToHaveTextAsync("210 in all");
        await page.GetByLabel("Last first").CheckAsync();
        await Expect(keys.First).ToHaveTextAsync("309");
        await ClickAsync(page, "More keys");
        await Expect(keys.Nth(209)).ToHaveTextAsync("100");

        await page.SetViewportSizeAsync(1800, 1000);
        var box = (await page.Locator("#browse").BoundingBoxAsync())!;
        Assert.InRange(box.Width, 1700, 1800);
        Assert.InRange(box.Y + box.Height, 950, 1000);
        await page.SetViewportSizeAsync(390, 800);
        Assert.InRange(await page.EvaluateAsync<int>("document.documentElement.scrollWidth"), 0, 390);
        Assert.Empty(browser.Errors);
    }

    [BrowserFact]
    public async Task A_node_of_an_earlier_version_lists_keys_without_values()
    {
        await using var node = await HttpNode.StartAsync();
        await node.Tenants.Open("orders").PutAsync("k", "v");
        var page = await browser.OpenAsync(node.Address);
        await page.RouteAsync("**/keys?*values=true*", route => route.FulfillAsync(new() { Status = 400, Body = "The parameter is unknown." }));
        await Browser.GoToAsync(page, "data?tenant=orders");
        await Expect(page.Locator("#keys tbody tr > *")).ToHaveTextAsync(["k", "not loaded"]);
        Assert.Empty(browser.Errors);
    }

    [BrowserFact]
    public async Task A_lookup_has_an_address_and_an_index_with_duplicates_answers_when_it_is_ready()
    {
        await using var node = await HttpNode.StartAsync();
        var members = await node.AddMembersAsync();
        var page = await OpenAsync(node);
        var keys = page.Locator("#keys bdi");
        await page.Locator("#indexes").GetByTitle("place").ClickAsync();
        await Expect(keys).ToHaveTextAsync(["3", "2", "1"]);
        await page.GetByLabel("City").FillAsync("Köln");
        await page.GetByLabel("Card").FillAsync($"{long.MaxValue}");
        await ClickAsync(page, "Look up");
        await page.ReloadAsync();
        await Expect(page.GetByLabel("Card")).ToHaveValueAsync($"{long.MaxValue}");
        await Expect(keys).ToHaveTextAsync(["1"]);
        await ClickAsync(page, "1");
        await ClickAsync(page, "Edit");
        await Expect(page.Locator("#index-warning")).ToBeVisibleAsync();

        await page.GetByText("not ready: has duplicates").ClickAsync();
        await Expect(page.Locator("#duplicates td")).ToHaveTextAsync(["Köln", "member/2", "member/1"]);
        await Expect(keys).ToHaveCountAsync(0);
        await members.DeleteAsync("2");
        await members.AddIndexAsync("city", ["City"], new() { Unique = true });
        await Expect(keys).ToHaveTextAsync(["3", "1"]);
        Assert.Empty(browser.Errors);
    }

    private static Task ClickAsync(IPage page, string button) => page.GetByRole(AriaRole.Button, new() { Name = button, Exact = true }).ClickAsync();

    private Task<IPage> OpenAsync(HttpNode node) => browser.OpenAsync(new Uri(node.Address, "#/data?tenant=orders"));
}
