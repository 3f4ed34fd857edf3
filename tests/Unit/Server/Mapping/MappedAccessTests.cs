using System.Text.Json.Nodes;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.DependencyInjection;
using RaftKv.AspNetCore;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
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

    public async Task InitializeAsync() => _cluster = await TestCluster.StartAsync();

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
    [InlineData("of a group")]
    [InlineData("in an anonymous group")]
    [InlineData("beside tokens")]
    [InlineData("beside tokens and a weaker policy")]
    public async Task A_policy_admits_its_users_only_and_the_audit_log_names_them(string policy)
    {
        await using var web = await StartAsync(Node, app => _ = policy switch
        {
            "alone" => app.MapRaftKv("/raftkv").RequireAuthorization(Operators),
            "of a group" => app.MapGroup("/raftkv").RequireAuthorization(Operators).MapRaftKv(""),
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
        }

        Assert.Null(await Node.Tenant.GetAsync("k"));
        Assert.Equal(200, await web.StatusAsync("GET /raftkv/", foreign[^1], ("Sec-Fetch-Mode", "navigate")));
        Assert.Equal(204, await web.StatusAsync($"PUT {Key} v", ("Origin", web.Origin)));
        Assert.Equal(204, await web.StatusAsync($"PUT {Key} v", ("Origin", "https://proxy.example"), ("Sec-Fetch-Site", "same-origin")));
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
