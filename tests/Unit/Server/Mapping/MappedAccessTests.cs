using System.Text.Json.Nodes;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Rewrite;
using Microsoft.Extensions.DependencyInjection;
using RaftKv.AspNetCore;
using RaftKv.Server.Cli;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Server.Http;
using Xunit;
using static RaftKv.Tests.Unit.Server.Mapping.MappedApplication;

namespace RaftKv.Tests.Unit.Server.Mapping;

/// <summary>The requests that <c>MapRaftKv</c> admits.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class MappedAccessTests : IAsyncLifetime
{
    private const string Key = "/raftkv/v1/tenants/default/keys/k";

    private static readonly string[] Requests =
        ["GET /raftkv/v1/cluster", "GET /raftkv/metrics", "GET /raftkv/healthz", "GET /raftkv/v1/openapi.json", $"PUT {Key} v"];

    private TestCluster _cluster = null!;

    private TestNode Node => _cluster.Nodes[0];

    public async Task InitializeAsync() => _cluster = await PatientCluster.StartAsync();

    public Task DisposeAsync() => _cluster.DisposeAsync().AsTask();

    [Theory]
    [InlineData("nothing")]
    [InlineData("fallback policy")]
    [InlineData("anonymous group")]
    public async Task Without_a_rule_of_its_own_every_request_is_refused(string around)
    {
        await using var web = await StartAsync(Node,
            app => (around == "anonymous group" ? app.MapGroup("").AllowAnonymous() : app.MapGroup("")).MapRaftKv("/raftkv"),
            around == "fallback policy" ? AddFallbackPolicy : null);
        await web.SignInAsync("ada");
        foreach (var request in Requests)
            Assert.Equal(403, await web.StatusAsync(request, Bearer()));
        Assert.StartsWith("MapRaftKv has no access rule", await web.TextAsync("GET /raftkv/"), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("alone")]
    [InlineData("before AllowAnonymous")]
    [InlineData("in an anonymous group")]
    [InlineData("beside tokens")]
    [InlineData("beside tokens and a weaker policy")]
    public async Task A_policy_admits_its_users_only_and_the_audit_log_names_them(string policy)
    {
        await using var web = await StartAsync(Node, app => _ = policy switch
        {
            "alone" => app.MapRaftKv("/raftkv").RequireAuthorization(Operators),
            "before AllowAnonymous" => app.MapRaftKv("/raftkv").RequireAuthorization(Operators).AllowAnonymous(),
            "in an anonymous group" => app.MapGroup("").AllowAnonymous().MapRaftKv("/raftkv").RequireAuthorization(Operators),
            "beside tokens" => app.MapRaftKv("/raftkv").RequireAuthorization(Operators).AllowTokens(Token),
            _ => app.MapGroup("").RequireAuthorization(p => p.RequireUserName("ada")).MapRaftKv("/raftkv").AllowTokens(Token).RequireAuthorization(),
        });
        Assert.Equal("/Account/Login", (await web.SendAsync("GET /raftkv/")).Headers.Location!.AbsolutePath);
        foreach (var request in Requests)
            Assert.Equal((401, 401), (await web.StatusAsync(request), await web.StatusAsync(request, Bearer("wrong"))));
        Assert.Equal(policy.Contains("tokens", StringComparison.Ordinal) ? 200 : 401, await web.StatusAsync(Requests[0], Bearer()));
        await web.SignInAsync("bob");
        foreach (var request in Requests)
            Assert.Equal(403, await web.StatusAsync(request));
        Assert.Null(await Node.Tenant.GetAsync("k"));

        await web.SignInAsync("ada");
        foreach (var request in Requests)
            Assert.InRange(await web.StatusAsync(request, Bearer("a token of the application")), 200, 204);
        Assert.DoesNotContain("<h1>This node requires a token.", await web.TextAsync("GET /raftkv/"), StringComparison.Ordinal);
        Assert.Equal(201, await web.StatusAsync("PUT /raftkv/v1/tenants/acme"));
        Assert.Equal("ada", Assert.Single((await Node.Node.Audit.ListAsync(null, "createTenant", 10, default)).Entries).Who);
    }

    [Theory]
    [InlineData("nothing", 403, 403)]
    [InlineData("tokens", 401, 200)]
    [InlineData("tokens and AllowAnonymous", 401, 200)]
    [InlineData("another login", 401, 401)]
    public async Task The_login_of_a_group_makes_no_administrator(string own, int ofCustomer, int ofToken)
    {
        await using var web = await StartAsync(Node, app =>
        {
            var routes = app.MapGroup("").RequireAuthorization(p => p.AddAuthenticationSchemes("Cookies").RequireAuthenticatedUser())
                .MapRaftKv("/raftkv");
            _ = own switch
            {
                "nothing" => routes,
                "tokens" => routes.AllowTokens(Token),
                "tokens and AllowAnonymous" => routes.AllowTokens(Token).AllowAnonymous(),
                _ => routes.RequireAuthorization(p => p.AddAuthenticationSchemes("staff").RequireAuthenticatedUser()),
            };
        }, builder => builder.Services.AddAuthentication("Cookies").AddCookie("staff"));
        await web.SignInAsync("bob");
        Assert.Equal((ofCustomer, ofToken), (await web.StatusAsync(Requests[0]), await web.StatusAsync(Requests[0], Bearer())));
    }

    [Fact]
    public async Task The_policy_holds_for_a_path_that_is_rewritten_after_the_authorization()
    {
        await using var web = await StartAsync(Node, app =>
        {
            app.UseRewriter(new RewriteOptions().AddRewrite("^en/(.*)", "$1", skipRemainingRules: true));
            app.MapFallback(() => "start page");
            app.MapRaftKv("/raftkv").RequireAuthorization(p => p.AddAuthenticationSchemes("Cookies").RequireUserName("ada"));
        });
        Assert.Equal(401, await web.StatusAsync($"PUT /en{Key} v"));
        await web.SignInAsync("ada");
        Assert.Equal(204, await web.StatusAsync($"PUT /en{Key} v"));
    }

    [Fact]
    public async Task The_streams_of_a_user_end_for_another_check_and_a_watch_misses_nothing()
    {
        const string Watch = "GET /raftkv/v1/tenants/default/watch";
        var clock = new ManualClock();
        await using var web = await StartAsync(Node, app => app.MapRaftKv("/raftkv").RequireAuthorization(Operators).AllowTokens(Token),
            builder => builder.Services.AddSingleton<TimeProvider>(clock));
        using var ofToken = await web.SendAsync(Watch, Bearer());
        Assert.False(clock.HasTimers);
        await web.SignInAsync("ada");
        Assert.Contains("data: ", await ReadUntilLimitAsync("GET /raftkv/v1/live"), StringComparison.Ordinal);
        var id = (await ReadUntilLimitAsync(Watch)).Split('\n').Last(line => line.StartsWith("id: ", StringComparison.Ordinal))[4..];

        await Node.Tenant.PutAsync("between", "v");
        using var next = await web.SendAsync(Watch, ("Last-Event-ID", id));
        using var lines = new StreamReader(await next.Content.ReadAsStreamAsync());
        using var patience = new CancellationTokenSource(TimeSpan.FromMinutes(1));
        for (var line = ""; !line.Contains("between", StringComparison.Ordinal);)
            line = Assert.IsType<string>(await lines.ReadLineAsync(patience.Token));

        async Task<string> ReadUntilLimitAsync(string request)
        {
            using var stream = await web.SendAsync(request);
            clock.Tick();
            return await stream.Content.ReadAsStringAsync().WaitAsync(TimeSpan.FromMinutes(1));
        }
    }

    [Fact]
    public async Task Top_connects_again_at_the_end_of_its_stream_and_is_checked()
    {
        var (clock, isAllowed) = (new ManualClock(), true);
        await using var web = await StartAsync(Node, app => app.MapRaftKv("/raftkv").RequireAuthorization(p => p.RequireAssertion(_ => isAllowed)),
            builder => builder.Services.AddSingleton<TimeProvider>(clock));
        using var patience = new CancellationTokenSource(TimeSpan.FromMinutes(1));
        await using var reader = new LiveReader(ListenAddress.ParseEndpoint($"{web.Origin}/raftkv"), Timeout.InfiniteTimeSpan);
        await reader.ReadAsync(patience.Token);
        await reader.ReadAsync(patience.Token);
        isAllowed = false;
        clock.Tick();
        var refusal = await Assert.ThrowsAsync<CommandLineException>(async () =>
        {
            while (true)
                await reader.ReadAsync(patience.Token);
        });
        Assert.Contains("asks for a login", refusal.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task The_start_page_is_no_success_for_a_command_without_the_prefix()
    {
        await using var web = await StartAsync(Node, app => app.MapFallback(() => Results.Content("<p>Shop</p>", "text/html")));
        await Assert.ThrowsAsync<CommandLineException>(
            () => NodeClient.SendAsync(web.Origin, HttpMethod.Delete, "/v1/tokens/report", null, CancellationToken.None));
    }

    [Fact]
    public async Task A_token_has_the_rights_of_its_role_until_it_is_removed()
    {
        await using var web = await StartAsync(Node, app => app.MapRaftKv("/raftkv").AllowTokens($"{Token}\n"), AddFallbackPolicy);
        Assert.Contains("<h1>This node requires a token.", await web.TextAsync("GET /raftkv/"), StringComparison.Ordinal);
        await web.SignInAsync("ada");
        Assert.Equal(401, await web.StatusAsync($"GET {Key}"));
        await Node.Tenant.PutAsync("k", "v");
        var created = await web.TextAsync("""POST /raftkv/v1/tokens {"name":"report","role":"read-only","tenant":"default"}""", Bearer());
        var reader = Bearer((string)JsonNode.Parse(created)!["token"]!);
        Assert.Equal((403, 403), (await web.StatusAsync($"PUT {Key} w", reader), await web.StatusAsync("GET /raftkv/v1/tenants", reader)));
        Assert.Equal(204, await web.StatusAsync("POST /raftkv/v1/tenants/default/cookie", reader));
        Assert.Equal("v", await web.TextAsync($"GET {Key}"));

        using var watch = await web.SendAsync("GET /raftkv/v1/tenants/default/watch", reader);
        Assert.Equal(204, await web.StatusAsync("DELETE /raftkv/v1/tokens/report", Bearer()));
        await Assert.ThrowsAsync<HttpRequestException>(() => watch.Content.ReadAsStringAsync().WaitAsync(TimeSpan.FromMinutes(1)));
    }

    [Fact]
    public async Task A_missing_token_opens_nothing_and_a_short_one_is_refused()
    {
        await using var web = await StartAsync(Node, app =>
            Assert.Throws<ArgumentException>(() => app.MapRaftKv("/raftkv").AllowTokens("").AllowTokens("short")));
        Assert.Equal((401, 401), (await web.StatusAsync(Requests[0], Bearer("")), await web.StatusAsync(Requests[0], Bearer("short"))));
    }

    [Fact]
    public async Task A_page_of_another_origin_cannot_use_the_login_although_the_application_allows_CORS()
    {
        await using var web = await StartAsync(Node, app =>
        {
            app.UseCors(policy => policy.SetIsOriginAllowed(_ => true).AllowCredentials().AllowAnyMethod());
            app.MapRaftKv("/raftkv").RequireAuthorization(Operators);
        }, builder => builder.Services.AddCors());
        await web.SignInAsync("ada");
        (string, string)[] foreign =
            [("Origin", "http://other.example"), ("Origin", "null"), ("Sec-Fetch-Site", "same-site"), ("Sec-Fetch-Site", "cross-site")];
        foreach (var header in foreign)
        {
            foreach (var request in Requests.Append("GET /raftkv/"))
                Assert.Equal(403, await web.StatusAsync(request, header));
            Assert.Equal(403, await web.StatusAsync("POST /raftkv/v1/backup", header, ("Sec-Fetch-Mode", "navigate")));
            Assert.Equal(403, await web.StatusAsync($"PUT {Key} v", header, ("RaftKv-Authorization", "Bearer any")));
        }

        Assert.Null(await Node.Tenant.GetAsync("k"));
        Assert.Equal(200, await web.StatusAsync("GET /raftkv/", foreign[^1], ("Sec-Fetch-Mode", "navigate")));
        Assert.Equal(204, await web.StatusAsync($"PUT {Key} v", ("Origin", web.Origin)));
        Assert.Equal(204, await web.StatusAsync($"PUT {Key} v", ("Origin", "https://proxy.example"), ("Sec-Fetch-Site", "same-origin")));
    }

    [Fact]
    public async Task A_token_header_does_not_lend_the_login_to_a_page_of_another_origin()
    {
        await using var web = await StartAsync(Node, app => app.MapRaftKv("/raftkv").RequireAuthorization(Operators).AllowTokens(Token));
        await web.SignInAsync("ada");
        Assert.Equal(403, await web.StatusAsync($"PUT {Key} v", ("Origin", "http://other.example"), ("RaftKv-Authorization", "Bearer any")));
        Assert.Null(await Node.Tenant.GetAsync("k"));
    }

    [Fact]
    public async Task A_path_that_the_policy_denies_is_denied_with_its_name_in_the_query()
    {
        const string Data = "/raftkv/v1/tenants/default";
        PathString[] denied = [Key, "/raftkv/v1/tokens", $"{Data}/queues/mail/discard"];
        await using var web = await StartAsync(Node, app => app.MapRaftKv("/raftkv").RequireAuthorization(
            policy => policy.RequireAssertion(check => !denied.Any(path => ((HttpContext)check.Resource!).Request.Path.StartsWithSegments(path)))));
        await web.SignInAsync("ada");
        Assert.Equal(403, await web.StatusAsync($"PUT {Data}/keys-by-name?name=%6B v"));
        Assert.Equal(403, await web.StatusAsync("DELETE /raftkv/v1/tokens-by-name?name=a"));
        Assert.Equal(403, await web.StatusAsync($"POST {Data}/queues-by-name/discard?name=mail"));
        Assert.Equal(204, await web.StatusAsync($"PUT {Data}/keys-by-name?name=a%00%FF v"));
    }

    [Fact]
    public async Task Anonymous_routes_answer_only_to_known_names()
    {
        await using var web = await StartAsync(Node, app =>
        {
            app.MapRaftKv("/raftkv").AllowAnonymous();
            app.MapRaftKv("/named").AllowAnonymous().RequireHost("shop.example");
        });
        Assert.Equal(403, await web.StatusAsync("GET /raftkv/v1/cluster", ("Host", "shop.example")));
        Assert.Equal(200, await web.StatusAsync("GET /named/v1/cluster", ("Host", "shop.example")));
    }

    private static void AddFallbackPolicy(WebApplicationBuilder builder) =>
        builder.Services.AddAuthorizationBuilder().AddFallbackPolicy("customers", policy => policy.RequireAuthenticatedUser());
}
