using System.Net;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.Extensions.DependencyInjection;
using RaftKv.AspNetCore;
using RaftKv.AspNetCore.Http;
using RaftKv.Redis.Listeners;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Mapping;

[Trait(Tier.Name, Tier.Gate)]
public sealed class MappedAdmissionTests
{
    private const int Limit = 8;

    [Theory]
    [InlineData(HttpProtocols.Http1)]
    [InlineData(HttpProtocols.Http2)]
    public async Task The_watches_of_one_tenant_keep_nobody_out_and_only_one_of_them_ends(HttpProtocols protocol)
    {
        await using var cluster = await PatientCluster.StartAsync(1, o => o.HttpConnections = Limit);
        await cluster.Nodes[0].Node.Tenants.CreateAsync("other");
        await using var web = await MappedApplication.StartAsync(cluster.Nodes[0], app => app.MapRaftKv("/raftkv").AllowAnonymous(),
            builder => builder.WebHost.ConfigureKestrel(kestrel => kestrel.ConfigureEndpointDefaults(listen => listen.Protocols = protocol)));
        // With HTTP/2 all requests share one connection, as those of a proxy do.
        web.Client.DefaultRequestVersion = protocol == HttpProtocols.Http2 ? HttpVersion.Version20 : HttpVersion.Version11;
        web.Client.DefaultVersionPolicy = HttpVersionPolicy.RequestVersionExact;
        var watches = new List<Task>();
        for (var i = 0; i < Limit; i++)
        {
            var watch = await GetAsync("v1/tenants/default/watch");
            Assert.Equal(HttpStatusCode.OK, watch.StatusCode);
            watches.Add(watch.Content.CopyToAsync(Stream.Null));
        }

        Assert.Equal(HttpStatusCode.ServiceUnavailable, (await GetAsync("v1/tenants/default/watch")).StatusCode);
        Assert.Equal(HttpStatusCode.OK, (await GetAsync("healthz")).StatusCode);
        Assert.Equal(HttpStatusCode.OK, (await GetAsync("v1/cluster")).StatusCode);
        Assert.Equal(HttpStatusCode.OK, (await GetAsync("v1/tenants/other/watch")).StatusCode);
        Assert.Same(watches[^1], await Task.WhenAny(watches).WithPatience());
        _ = Assert.Single(watches, watch => watch.IsCompleted);

        Task<HttpResponseMessage> GetAsync(string path) =>
            web.Client.GetAsync(new Uri($"{web.Origin}/raftkv/{path}"), HttpCompletionOption.ResponseHeadersRead);
    }

    [Theory]
    [InlineData(60_000, 1)]
    [InlineData(0, 500_000)]
    public async Task A_long_head_is_refused_while_its_tenant_has_its_share_of_the_memory(int escapes, int header)
    {
        await using var cluster = await PatientCluster.StartAsync(1, o => o.HttpConnections = 100);
        await cluster.Nodes[0].Node.Tenants.CreateAsync("other");
        await using var web = await MappedApplication.StartAsync(cluster.Nodes[0], app => app.MapRaftKv("/raftkv").AllowAnonymous(), builder =>
        {
            // Without a size of the memory, heads get 16 MiB. Each of these takes about 1 MB.
            builder.Services.AddSingleton(new DescriptorBudget(20_000, 1));
            builder.WebHost.ConfigureKestrel(kestrel => kestrel.Limits.MaxRequestLineSize = kestrel.Limits.MaxRequestHeadersTotalSize = 512 << 10);
        });
        var open = new List<HttpResponseMessage>();
        do
            open.Add(await WatchAsync("default"));
        while (open.Count < 20 && open[^1].IsSuccessStatusCode);

        Assert.Equal((HttpStatusCode.ServiceUnavailable, TimeSpan.FromSeconds(1)), (open[^1].StatusCode, open[^1].Headers.RetryAfter?.Delta));
        Assert.Contains("long URLs or headers", await open[^1].Content.ReadAsStringAsync(), StringComparison.Ordinal);
        Assert.Equal(200, await web.StatusAsync("GET /raftkv/v1/tenants/default/watch"));
        Assert.Equal(HttpStatusCode.OK, (await WatchAsync("other")).StatusCode);
        open.ForEach(static watch => watch.Dispose());
        await Wait.UntilAsync(async () => (await WatchAsync("default")).IsSuccessStatusCode, "closed watches return their memory");

        Task<HttpResponseMessage> WatchAsync(string tenant) => web.SendAsync(
            $"GET /raftkv/v1/tenants/{tenant}/watch?prefix={string.Concat(Enumerable.Repeat("%41", escapes))}", ("Long", new string('h', header)));
    }

    [Fact]
    public void Long_headers_count_also_where_the_connection_is_not_the_nodes()
    {
        var (heads, context) = (new HeadMemory(64 << 20), new DefaultHttpContext());
        context.Request.Headers.Cookie = new string('c', 100_000);
        Assert.InRange(Enumerable.Range(0, 100).Count(i => heads.TryReserve(context, "shop", out _)), 40, 50);
        Assert.True(heads.TryReserve(new DefaultHttpContext(), "shop", out var held) && held is null);
    }
}
