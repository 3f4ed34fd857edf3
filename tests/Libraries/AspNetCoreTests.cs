using System.Collections.Concurrent;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.OutputCaching;
using Microsoft.AspNetCore.SignalR;
using Microsoft.AspNetCore.SignalR.Client;
using Microsoft.Extensions.Caching.Distributed;
using Microsoft.Extensions.Caching.StackExchangeRedis;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Libraries;

/// <summary>Each test has two instances of an application, at different nodes.</summary>
[Collection(Servers.Name)]
[Trait(Tier.Name, Tier.Soak)]
public sealed class AspNetCoreTests(Servers servers)
{
    private int _renderings;

    [Fact]
    public async Task The_distributed_cache_stores_refreshes_removes_and_expires()
    {
        using var first = new RedisCache(new RedisCacheOptions { Configuration = servers.AddressOf(0) });
        using var second = new RedisCache(new RedisCacheOptions { Configuration = servers.AddressOf(1) });
        await first.SetStringAsync("session", "tea", new DistributedCacheEntryOptions { SlidingExpiration = TimeSpan.FromHours(3) });
        Assert.Equal("tea", await second.GetStringAsync("session"));
        await servers.Database.KeyExpireAsync("session", TimeSpan.FromHours(1));
        await second.RefreshAsync("session");
        Assert.True(await servers.Database.KeyTimeToLiveAsync("session") > TimeSpan.FromHours(2));
        await second.RemoveAsync("session");
        Assert.Null(await first.GetAsync("session"));
        await first.SetStringAsync("session", "tea", new DistributedCacheEntryOptions { AbsoluteExpirationRelativeToNow = TimeSpan.FromSeconds(1) });
        await Servers.UntilAsync("the entry expires", async () => await second.GetAsync("session") is null);
    }

    [Fact]
    public async Task The_output_cache_shares_a_page_until_its_tag_is_evicted()
    {
        await using var first = await StartAsync(0);
        await using var second = await StartAsync(1);
        using var http = new HttpClient(new SocketsHttpHandler { UseProxy = false });
        Assert.Equal("1", await ReadAsync(first));
        // The middleware stores the page after it has sent it.
        await Servers.UntilAsync("the page has its tag", () => servers.Database.KeyExistsAsync("__MSOCT_pages"));
        Assert.Equal("1", await ReadAsync(second));
        await second.Services.GetRequiredService<IOutputCacheStore>().EvictByTagAsync("pages", CancellationToken.None);
        await Servers.UntilAsync("the page is rendered again", async () => await ReadAsync(first) == "2");

        Task<string> ReadAsync(WebApplication app) => http.GetStringAsync(new Uri($"{app.Urls.Single()}/page"));
    }

    [Fact]
    public async Task The_output_cache_evicts_a_tag_with_many_pages()
    {
        await using var app = await StartAsync(1);
        var store = app.Services.GetRequiredService<IOutputCacheStore>();
        await Parallel.ForAsync(0, 20_000, new ParallelOptions { MaxDegreeOfParallelism = 64 },
            (i, cancellation) => store.SetAsync($"many {i}", [1], ["many"], TimeSpan.FromHours(1), cancellation));
        await store.EvictByTagAsync("many", CancellationToken.None);
        await Servers.UntilAsync("the tag is empty", async () => !await servers.Database.KeyExistsAsync("__MSOCT_many"));
        Assert.Null(await store.GetAsync("many 19999", CancellationToken.None));
    }

    [Fact]
    public async Task SignalR_reaches_a_client_of_another_instance()
    {
        await using var first = await StartAsync(0);
        await using var second = await StartAsync(1);
        await using var client = new HubConnectionBuilder().WithUrl($"{second.Urls.Single()}/chat").Build();
        var received = new ConcurrentQueue<int>();
        client.On<int>("number", received.Enqueue);
        client.On("question", () => 42);
        await client.StartAsync();
        var id = await client.InvokeAsync<string>(nameof(Chat.GetId));

        var hub = first.Services.GetRequiredService<IHubContext<Chat>>();
        await hub.Groups.AddToGroupAsync(id, "room");
        IClientProxy[] targets = [hub.Clients.All, hub.Clients.Group("room"), hub.Clients.Client(id)];
        for (var i = 0; i < 300; i++)
            await targets[i % 3].SendAsync("number", i);
        await Servers.UntilAsync("all messages arrive", () => received.Count >= 300);
        Assert.Equal(Enumerable.Range(0, 300), received.Order());
        Assert.Equal(42, await hub.Clients.Client(id).InvokeAsync<int>("question", CancellationToken.None).WaitAsync(Servers.Patience));
        await hub.Groups.RemoveFromGroupAsync(id, "room");
    }

    private async Task<WebApplication> StartAsync(int node)
    {
        var builder = WebApplication.CreateSlimBuilder();
        builder.Logging.ClearProviders();
        builder.WebHost.UseUrls("http://127.0.0.1:0");
        builder.Services.AddOutputCache().AddStackExchangeRedisOutputCache(options => options.Configuration = servers.AddressOf(node));
        builder.Services.AddSignalR().AddStackExchangeRedis(servers.AddressOf(node));
        var app = builder.Build();
        app.UseOutputCache();
        app.MapGet("/page", () => Interlocked.Increment(ref _renderings))
            .CacheOutput(policy => policy.SetVaryByHost(false).Tag("pages").Expire(TimeSpan.FromHours(1)));
        app.MapHub<Chat>("/chat");
        await app.StartAsync();
        return app;
    }

    public sealed class Chat : Hub
    {
        public string GetId() => Context.ConnectionId;
    }
}
