using Microsoft.Playwright;
using RaftKv.Engine.State;
using RaftKv.Tests.Harness;
using Xunit;
using static Microsoft.Playwright.Assertions;

namespace RaftKv.Tests.Unit.Server.Http;

/// <summary>The console's views and their addresses.</summary>
[Trait(Tier.Name, Tier.Wide.Browser)]
public sealed class ConsoleNavigationTests(Browser browser) : IClassFixture<Browser>
{
    private const string Odd = "a/<img src=x> &key=#?%2F+ä";

    [BrowserFact]
    public async Task An_address_has_tenant_prefix_and_key_and_the_back_button_leads_to_the_key_before()
    {
        await using var node = await HttpNode.StartAsync();
        var orders = node.Tenants.Open("orders");
        await orders.PutAsync(Odd, "odd");
        await orders.PutAsync(new byte[] { (byte)'a', 0xFF }, "binary"u8.ToArray());
        await orders.PutAsync("b", "other");
        var page = await browser.OpenAsync(node.Address);
        var value = page.GetByLabel("Value", new() { Exact = true });
        await FollowAsync(page, "Tenants");
        await FollowAsync(page, "orders");
        await page.GetByLabel("Prefix").FillAsync("a");
        await page.GetByRole(AriaRole.Button, new() { Name = Odd }).ClickAsync();
        await page.GetByRole(AriaRole.Button, new() { Name = "base64:" }).ClickAsync();
        await page.ReloadAsync();
        await Expect(value).ToHaveValueAsync("binary");
        await Expect(page.Locator("#keys bdi")).ToHaveTextAsync([Odd, "base64:Yf8="]);
        await page.GoBackAsync();
        await Expect(value).ToHaveValueAsync("odd");

        await value.FillAsync("typed");
        await FollowAsync(page, "Activity");
        await Expect(value).ToBeHiddenAsync();
        await FollowAsync(page, "Data");
        await Expect(value).ToBeVisibleAsync();
        await Expect(value).ToHaveValueAsync("typed");

        await Browser.GoToAsync(page, "data?tenant=orders&key=missing");
        await Expect(page.Locator("#message.bad")).Not.ToBeEmptyAsync();
        await Expect(value).ToHaveValueAsync("");
        await Browser.GoToAsync(page, "constructor?%");
        await Expect(page.Locator("nav [aria-current]")).ToHaveTextAsync("Overview");
        Assert.Empty(browser.Errors);
    }

    [BrowserFact]
    public async Task Tenants_have_pages_and_the_dead_letters_of_the_last_one_have_an_address()
    {
        await using var node = await HttpNode.StartAsync();
        node.Executor.FeatureLevel = FeatureLevel.Current;
        for (var i = 10; i < 35; i++)
            await node.Tenants.CreateAsync($"shop{i}");
        await node.Tenants.Open("shop34").Queue(Odd).DeadLetters.EnqueueAsync("lost");
        var page = await browser.OpenAsync(new Uri(node.Address, "#/tenants"));
        var names = page.Locator("#tenants td:first-child");
        await page.GetByRole(AriaRole.Button, new() { Name = "Next" }).ClickAsync();
        await Expect(names).ToHaveTextAsync(["shop33", "shop34"]);
        await page.GetByLabel("Find by name").FillAsync("4");
        await Expect(names).ToHaveTextAsync(["shop14", "shop24", "shop34"]);

        await page.Locator("#dead-count").GetByText("1").ClickAsync();
        await Expect(page.Locator("#all-queues td")).ToHaveTextAsync(["shop34", Odd, "1 dead letter", "0", "", "0"]);
        await FollowAsync(page, "1 dead letter");
        await page.ReloadAsync();
        await Expect(page.Locator("#letters-title")).ToHaveTextAsync($"Dead letters of {Odd}");
        await Expect(page.Locator("#letters .mono")).ToHaveTextAsync("lost");
        await node.Tenants.Open("shop34").Queue(Odd).DeadLetters.EnqueueAsync("later");
        await FollowAsync(page, "2 dead letters");
        await Expect(page.Locator("#letters .mono")).ToHaveCountAsync(2);
        Assert.Empty(browser.Errors);
    }

    private static Task FollowAsync(IPage page, string link) => page.GetByRole(AriaRole.Link, new() { Name = link, Exact = true }).ClickAsync();
}
