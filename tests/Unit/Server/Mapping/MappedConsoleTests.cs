using System.Text.RegularExpressions;
using Microsoft.AspNetCore.Builder;
using Microsoft.Playwright;
using RaftKv.AspNetCore;
using RaftKv.Hosting;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Server.Http;
using Xunit;
using static Microsoft.Playwright.Assertions;

namespace RaftKv.Tests.Unit.Server.Mapping;

/// <summary>The console inside an application with a cookie login. Only one of three instances maps it.</summary>
[Trait(Tier.Name, Tier.Wide.Browser)]
public sealed class MappedConsoleTests(Browser browser) : IClassFixture<Browser>
{
    [BrowserFact]
    public async Task A_shared_address_opens_its_key_and_the_page_shows_the_locks_and_the_load_of_all_instances()
    {
        await using var cluster = await PatientCluster.StartAsync(3);
        await using var web = await MappedApplication.StartAsync(cluster.Nodes[0],
            app => app.MapGroup("/ops").MapRaftKv("/raftkv").RequireAuthorization(MappedApplication.Operators),
            builder => builder.Services.AddRaftKvSchedule("reports", "0 3 * * *", "UTC", (_, _, _) => Task.CompletedTask));
        var other = cluster.Nodes[2].Tenant;
        await other.PutAsync("seat/1", "free");
        await using var held = await other.LockAsync("waitlist");
        var page = await browser.OpenAsync(new Uri($"{web.Origin}/login?name=ada"));
        await page.GotoAsync($"{web.Origin}/ops/raftkv#/data?key=seat/1");
        var value = page.GetByLabel("Value", new() { Exact = true });
        await Expect(value).ToHaveValueAsync("free");
        await value.FillAsync("sold");
        await page.GetByRole(AriaRole.Button, new() { Name = "Save" }).ClickAsync();
        await Expect(page.GetByText("Saved.")).ToBeVisibleAsync();
        Assert.Equal("sold", (await other.GetAsync("seat/1"))?.Text);
        foreach (var (name, holder) in new[] { ("reports", "n1/"), ("waitlist", "n3/") })
            await Expect(page.Locator("#locks tr", new() { HasText = name })).ToContainTextAsync(holder);

        await page.GetByRole(AriaRole.Link, new() { Name = "Overview" }).ClickAsync();
        await Expect(page.Locator(".resources").GetByText("memory")).ToHaveCountAsync(3);
        var shown = Expect(page.Locator(".usage b").Nth(2)).ToHaveTextAsync(new Regex("^[1-9]"));
        while (!shown.IsCompleted)
            await other.PutAsync("seat/2", "free");
        await shown;
        Assert.Empty(browser.Errors);
    }
}
