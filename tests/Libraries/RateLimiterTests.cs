using System.Threading.RateLimiting;
using RaftKv.Tests.Harness;
using RedisRateLimiting;
using StackExchange.Redis;
using Xunit;

namespace RaftKv.Tests.Libraries;

[Collection(Servers.Name)]
[Trait(Tier.Name, Tier.Soak)]
public sealed class RateLimiterTests(Servers servers)
{
    private const int Limit = 20;

    [Theory]
    [InlineData("fixed window")]
    [InlineData("sliding window")]
    [InlineData("token bucket")]
    public async Task RedisRateLimiting_admits_exactly_its_limit_and_more_in_the_next_period(string kind)
    {
        var limiters = servers.Connections.Select(node => Create(kind, "hour", node, Limit, TimeSpan.FromHours(1))).ToList();
        var leases = await Task.WhenAll(Enumerable.Range(0, Limit * 5).Select(i => limiters[i % 3].AcquireAsync().AsTask()));
        Assert.Equal(Limit, leases.Count(lease => lease.IsAcquired));

        using var brief = Create(kind, "brief", servers.Connections[0], 1, TimeSpan.FromSeconds(2));
        await Servers.UntilAsync("a refusal", async () => !(await brief.AcquireAsync()).IsAcquired);
        await Servers.UntilAsync("the next period", async () => (await brief.AcquireAsync()).IsAcquired);
    }

    [Fact]
    public async Task RedisRateLimiting_gives_a_released_permit_to_a_queued_request()
    {
        using var first = CreateAt(0);
        using var second = CreateAt(1);
        Task<RateLimitLease> queued;
        using (var held = await first.AcquireAsync())
        {
            Assert.True(held.IsAcquired);
            queued = second.AcquireAsync().AsTask();
            await Servers.UntilAsync("the request is queued", () => first.GetStatistics()!.CurrentQueuedCount == 1);
            Assert.False((await first.AcquireAsync()).IsAcquired);
        }

        using var next = await queued.WaitAsync(Servers.Patience);
        Assert.True(next.IsAcquired);

        RedisConcurrencyRateLimiter<string> CreateAt(int node) =>
            new("uploads", new() { PermitLimit = 1, QueueLimit = 1, ConnectionMultiplexerFactory = () => servers.Connections[node] });
    }

    private static RateLimiter Create(string kind, string key, IConnectionMultiplexer node, int limit, TimeSpan period) => kind switch
    {
        "fixed window" => new RedisFixedWindowRateLimiter<string>(kind + key,
            new() { PermitLimit = limit, Window = period, ConnectionMultiplexerFactory = () => node }),
        "sliding window" => new RedisSlidingWindowRateLimiter<string>(kind + key,
            new() { PermitLimit = limit, Window = period, ConnectionMultiplexerFactory = () => node }),
        _ => new RedisTokenBucketRateLimiter<string>(kind + key,
            new() { TokenLimit = limit, TokensPerPeriod = limit, ReplenishmentPeriod = period, ConnectionMultiplexerFactory = () => node }),
    };
}
