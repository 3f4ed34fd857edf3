using System.Text.RegularExpressions;
using Microsoft.AspNetCore.Builder;
using RaftKv.AspNetCore;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Server.Http;
using Xunit;
using static Microsoft.Playwright.Assertions;

namespace RaftKv.Tests.Unit.Server.Mapping;

/// <summary>The login of an application in a browser.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class MappedLoginTests(Browser browser) : IClassFixture<Browser>
{
    [BrowserFact]
    public async Task The_console_names_its_user_and_goes_to_the_login_page_when_the_login_has_ended()
    {
        await using var cluster = await TestCluster.StartAsync();
        await using var web = await MappedApplication.StartAsync(cluster.Nodes[0], app =>
        {
            app.MapGet("/Account/Login", () => "sign in");
            app.MapRaftKv("/raftkv").RequireAuthorization(MappedApplication.Operators).AllowTokens();
        });
        var page = await browser.OpenAsync(new Uri($"{web.Origin}/login?name=ada"));
        await page.GotoAsync($"{web.Origin}/raftkv");
        await Expect(page.Locator("#role")).ToContainTextAsync("ada");
        await page.Context.ClearCookiesAsync();
        await Expect(page).ToHaveURLAsync(new Regex("/Account/Login"));
    }
}
