using System.Net;
using System.Net.Http.Json;
using System.Text.Json;
using System.Text.Json.Nodes;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.AspNetCore.Routing;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using RaftKv.AspNetCore;
using RaftKv.Hosting;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Unit.Server.Mapping.MappedApplication;

namespace RaftKv.Tests.Unit.Server.Mapping;

/// <summary><c>MapRaftKv</c> beside the paths, options and middleware of an application.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class MappedApplicationTests : IAsyncLifetime
{
    private const string Keys = "/v1/tenants/default/keys";

    private TestCluster _cluster = null!;

    private TestNode Node => _cluster.Nodes[0];

    public async Task InitializeAsync() => _cluster = await PatientCluster.StartAsync();

    public Task DisposeAsync() => _cluster.DisposeAsync().AsTask();

    [Theory]
    [InlineData("/v1/eu/raftkv", "")]
    [InlineData("/shop/v1/e%20u/RaftKv", "")]
    [InlineData("/v1/eu/raftkv", "/removed/by/proxy")]
    public async Task Keys_keep_their_bytes_under_a_path_base_and_in_a_group(string prefix, string removed)
    {
        await using var web = await StartAsync(Node, app =>
        {
            Before(app, context => context.Request.PathBase = removed);
            app.UsePathBase("/shop");
            app.MapGroup("/v1/{name}").MapRaftKv("raftkv/").AllowAnonymous();
        });
        (string Path, byte[] Key)[] keys =
        [
            ("a/b", [.. "a/b"u8]), ("a%2Fc", [.. "a/c"u8]), ("a%252Fd", [.. "a%2Fd"u8]), ("/e//f/", [.. "/e//f/"u8]), ("%FF%41%C3", [255, 65, 0xC3]),
            ("%C3%A4%20+%3F%23", [.. "ä +?#"u8]), ("v1/x.html", [.. "v1/x.html"u8]), ("..%2F..%5C", [.. "../..\\"u8]),
        ];
        foreach (var (path, key) in keys)
        {
            Assert.Equal("", await web.TextAsync($"PUT {prefix}{Keys}/{path} {path}"));
            Assert.NotNull(await Node.Tenant.GetAsync(key));
            Assert.Equal(path, await web.TextAsync($"GET {prefix}{Keys}/{path}"));
        }

        await Node.Node.Tenants.CreateAsync("acme");
        Assert.Equal(400, await web.StatusAsync($"DELETE {prefix}{Keys}/../../acme"));
        Assert.Equal(400, await web.StatusAsync($"DELETE {prefix}/v1/tenants/acme/"));
        var redirect = await web.SendAsync($"GET {prefix}?a=1");
        Assert.Equal($"{prefix}/?a=1", new Uri(new Uri(web.Origin + prefix), redirect.Headers.Location!).PathAndQuery);
        Assert.Equal("text/html", (await web.SendAsync($"GET {prefix}/")).Content.Headers.ContentType!.MediaType);
        var document = JsonNode.Parse(await web.TextAsync($"GET {prefix}/v1/openapi.json"))!;
        Assert.Equal(removed + prefix, (string?)document["servers"]![0]!["url"]);
        Assert.NotNull(document["paths"]!["/v1/cluster"]);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task The_application_and_the_routes_do_not_change_each_other(bool routesLate)
    {
        var seen = new TaskCompletionSource<string>();
        await using var web = await StartAsync(Node, app =>
        {
            app.Use(async (context, next) =>
            {
                await next(context);
                seen.TrySetResult($"{context.Request.PathBase}|{context.Request.Path}|{context.GetEndpoint()}");
            });
            app.UseResponseCompression().UseStatusCodePages("text/html", "sorry").UseOutputCache();
            if (routesLate)
                app.UseRouting();
            app.MapPost("/own", () => new { SomeName = 1 });
            Open(app);
        }, builder =>
        {
            builder.WebHost.ConfigureKestrel(kestrel => kestrel.Limits.MaxRequestBodySize = 10);
            builder.Services.AddResponseCompression().AddOutputCache(o => o.AddBasePolicy(policy => policy.Cache()))
                .ConfigureHttpJsonOptions(o => o.SerializerOptions.PropertyNamingPolicy = JsonNamingPolicy.SnakeCaseUpper);
        });
        Assert.Contains("\"nodes\":", await web.TextAsync("GET /raftkv/v1/cluster"), StringComparison.Ordinal);
        Assert.StartsWith("|/raftkv/v1/cluster|/raftkv/", await seen.Task, StringComparison.Ordinal);
        foreach (var value in new[] { new string('v', 200_000), "<script>alert(1)</script>" })
        {
            await web.SendAsync($"PUT /raftkv{Keys}/page.html {value}");
            var read = await web.SendAsync($"GET /raftkv{Keys}/page.html", ("Accept", "text/html"));
            Assert.Equal(("application/octet-stream", value), (read.Content.Headers.ContentType!.MediaType, await read.Content.ReadAsStringAsync()));
            Assert.EndsWith("sandbox", read.Headers.GetValues("Content-Security-Policy").Single(), StringComparison.Ordinal);
        }

        Assert.Equal(("the path is unknown\n", "sorry"), (await web.TextAsync("GET /raftkv/none"), await web.TextAsync("GET /v1/cluster")));
        Assert.Equal(405, await web.StatusAsync("DELETE /raftkv/v1/cluster"));
        var own = await web.SendAsync("POST /own", ("Origin", "http://other.example"));
        Assert.Equal(("{\"SOME_NAME\":1}", null), (await own.Content.ReadAsStringAsync(), own.Headers.CacheControl));
        Assert.Equal(4, web.App.Services.GetRequiredService<EndpointDataSource>().Endpoints.Count);
    }

    [Fact]
    public async Task A_write_is_refused_if_a_middleware_has_changed_its_key_or_consumed_its_value()
    {
        await using var web = await StartAsync(Node, app =>
        {
            Before(app, context => (context.Request.Path, context.Request.Body) = (context.Request.Path.Value!.ToLowerInvariant(), Stream.Null));
            app.UseRouting();
            Open(app);
        });
        Assert.Contains("rewritten the path", await web.TextAsync($"PUT /raftkv{Keys}/K v"), StringComparison.Ordinal);
        Assert.Contains("consumed the body", await web.TextAsync($"PUT /raftkv{Keys}/k v"), StringComparison.Ordinal);
        Assert.Null(await Node.Tenant.GetAsync("k"));
    }

    [Fact]
    public async Task A_server_without_request_lines_serves_keys()
    {
        await using var web = await StartAsync(Node, app =>
        {
            Before(app, context => context.Features.GetRequiredFeature<IHttpRequestFeature>().RawTarget = "");
            Open(app);
        });
        await Node.Tenant.PutAsync("ä/b/c", "v");
        Assert.Equal("v", await web.TextAsync($"GET /raftkv{Keys}/%C3%A4/b%2Fc"));
    }

    [Fact]
    public async Task Bodies_without_a_length_and_backups_pass_through_HTTP_2()
    {
        await using var web = await StartAsync(Node, Open,
            builder => builder.WebHost.ConfigureKestrel(kestrel => kestrel.ConfigureEndpointDefaults(e => e.Protocols = HttpProtocols.Http2)));
        var client = web.Client;
        (client.DefaultRequestVersion, client.DefaultVersionPolicy) = (HttpVersion.Version20, HttpVersionPolicy.RequestVersionExact);
        await client.PutAsJsonAsync($"{web.Origin}/raftkv{Keys}/k", 42);
        using var backup = await client.PostAsync($"{web.Origin}/raftkv/v1/backup", null);
        await client.PostAsync($"{web.Origin}/raftkv/v1/restores?tenant=default&as=copy", backup.Content);
        Assert.Equal("42", await client.GetStringAsync($"{web.Origin}/raftkv/v1/tenants/copy/keys/k"));
    }

    [Fact]
    public async Task Event_streams_end_when_the_application_stops()
    {
        await using var web = await StartAsync(Node, Open,
            builder => builder.Services.Configure<HostOptions>(o => o.ShutdownTimeout = TimeSpan.FromMinutes(1)));
        using var live = await web.SendAsync("GET /raftkv/v1/live");
        using var watch = await web.SendAsync("GET /raftkv/v1/tenants/default/watch");
        await web.App.StopAsync();
        // A stream that the server had to abort would throw here.
        Assert.Contains("data: ", await live.Content.ReadAsStringAsync(), StringComparison.Ordinal);
        Assert.StartsWith("retry: ", await watch.Content.ReadAsStringAsync(), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Two_applications_in_a_process_serve_their_own_nodes()
    {
        await using var other = await PatientCluster.StartAsync();
        await using var first = await StartAsync(Node, Open);
        await using var second = await StartAsync(other.Nodes[0], Open);
        await first.SendAsync($"PUT /raftkv{Keys}/k v");
        Assert.Equal((200, 404), (await first.StatusAsync($"GET /raftkv{Keys}/k"), await second.StatusAsync($"GET /raftkv{Keys}/k")));
    }

    [Fact]
    public async Task An_application_without_a_node_is_told_so()
    {
        await using var web = await StartAsync(null, app =>
            Assert.Contains("call AddRaftKv", Assert.Throws<InvalidOperationException>(() => Open(app)).Message, StringComparison.Ordinal));
    }

    [Fact]
    public async Task A_node_that_has_not_started_tells_the_reason_to_administrators_only()
    {
        await using var node = new RaftKvNode(new RaftKvOptions());
        await using var web = await StartAsync(null, app => app.MapRaftKv("/raftkv").AllowTokens(Token), b => b.Services.AddSingleton(node));
        Assert.Equal((200, 503), (await web.StatusAsync("GET /raftkv/healthz"), await web.StatusAsync("GET /raftkv/readyz")));
        Assert.Equal(503, await web.StatusAsync("GET /raftkv/servingz"));
        Assert.Equal("this node has not started yet\n", await web.TextAsync("GET /raftkv/v1/cluster", Bearer()));
        Assert.Equal("the node of this instance does not run\n", await web.TextAsync("GET /raftkv/v1/cluster"));
    }

    private static void Open(WebApplication app) => app.MapRaftKv("/raftkv").AllowAnonymous();

    private static void Before(WebApplication app, Action<HttpContext> change) => app.Use((context, next) =>
    {
        change(context);
        return next(context);
    });
}
