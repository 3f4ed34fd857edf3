using System.Text.RegularExpressions;
using Microsoft.AspNetCore.Authentication.Cookies;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.DependencyInjection;
using RaftKv.AspNetCore;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Server.Http;
using Xunit;
using static Microsoft.Playwright.Assertions;

namespace RaftKv.Tests.Unit.Server.Mapping;

/// <summary>The login of an application in a browser.</summary>
[Trait(Tier.Name, Tier.Wide.Browser)]
public sealed class MappedLoginTests(Browser browser) : IClassFixture<Browser>
{
    [BrowserFact]
    public async Task The_console_names_its_user_and_goes_to_the_login_page_when_the_login_has_ended()
    {
        await using var cluster = await PatientCluster.StartAsync();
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

    /// <summary>OpenID Connect redirects the requests of scripts too.</summary>
    [BrowserFact]
    public async Task The_console_renews_its_stream_unnoticed_and_takes_a_redirect_for_the_end_of_the_login()
    {
        var clock = new ManualClock();
        await using var cluster = await PatientCluster.StartAsync();
        await using var web = await MappedApplication.StartAsync(cluster.Nodes[0], app =>
        {
            app.MapGet("/Account/Login", () => "sign in");
            app.MapRaftKv("/raftkv").RequireAuthorization(MappedApplication.Operators);
        }, builder => builder.Services.AddSingleton<TimeProvider>(clock).Configure<CookieAuthenticationOptions>("Cookies",
            options => options.Events.OnRedirectToLogin = login =>
            {
                login.Response.Redirect(login.RedirectUri);
                return Task.CompletedTask;
            }));
        var page = await browser.OpenAsync(new Uri($"{web.Origin}/login?name=ada"));
        await page.GotoAsync($"{web.Origin}/raftkv");
        await Expect(page.Locator("#state")).ToHaveTextAsync("live");
        await page.EvaluateAsync("async () => { for (const first = latest; latest === first;) await pause(50) }");
        await page.RunAndWaitForRequestAsync(async () =>
        {
            await page.EvaluateAsync("() => { window.losses = 0; showLoss = () => window.losses++ }");
            clock.Tick();
        }, "**/v1/live");
        Assert.Equal(0, await page.EvaluateAsync<int>("window.losses"));
        await page.Context.ClearCookiesAsync();
        clock.Tick();
        await Expect(page).ToHaveURLAsync(new Regex("/Account/Login"));
    }
}
