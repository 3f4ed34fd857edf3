using System.Net;
using RaftKv.AspNetCore.Http;
using RaftKv.Consensus.Tenants;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Http;

public sealed class PrefixApiTests
{
    private const string Route = "/v1/tenants/orders/prefixes";

    [Theory]
    [InlineData("", "/ 1, a/ 1, a: 4, ä: 1")]
    [InlineData("limit=1", "/ 1, a/ 1, a: 4, ä: 1")]
    [InlineData("prefix=a", "a/ 1, a: 4")]
    [InlineData("prefix=a:", "a:b/ 2")]
    [InlineData("prefix=a:b/", "")]
    [InlineData("separators=./", "/ 1, a/ 1, a:b/ 2, z. 1")]
    public async Task Keys_are_grouped_up_to_their_next_separator(string query, string expected)
    {
        await using var node = await HttpNode.StartAsync(partitions: 3);
        var orders = node.Tenants.Open("orders");
        foreach (var key in "/x a a/1 a: a:1 a:b/1 a:b/2 a; z.1 ä:1".Split(' '))
            await orders.PutAsync(key, "v");
        // The first two keys begin like "ä".
        foreach (var key in new byte[][] { [0xC3], [0xC3, (byte)':'], [0xFF, 0xFF, (byte)':'] })
            await orders.PutAsync(key, key);
        var page = await ReadAsync(node, query);
        var found = page.Prefixes.ToList();
        while (page.Next is not null)
            found.AddRange((page = await ReadAsync(node, $"{query}&after={page.Next}")).Prefixes);
        Assert.Equal(expected, string.Join(", ", found.Select(p => $"{p.Prefix} {p.Keys}")));
    }

    [Fact]
    public async Task More_keys_with_a_prefix_need_no_more_reads()
    {
        await using var node = await HttpNode.StartAsync();
        await FillAsync(node, "a;", 1);
        await FillAsync(node, "b:", PrefixSearch.MaxCounted);
        Assert.Equal(await CountReadsAsync(PrefixSearch.MaxCounted + 1), await CountReadsAsync(3_000));

        async Task<int> CountReadsAsync(int keys)
        {
            await FillAsync(node, "a:", keys);
            for (var i = 0; i < keys; i++)
                await node.Tenants.Open("orders").PutAsync(new byte[] { 0xFF, 0xFF, (byte)(i >> 8), (byte)i }, new byte[1]);
            var reads = 0;
            node.Executor.Fault = _ =>
            {
                reads++;
                return null;
            };
            var page = await ReadAsync(node, "");
            Assert.Equal([new("a:", PrefixSearch.MaxCounted, true), new PrefixDescription("b:", PrefixSearch.MaxCounted, false)], page.Prefixes);
            Assert.Null(page.Next);
            Assert.NotEqual(0, reads);
            return reads;
        }
    }

    [Fact]
    public async Task Many_keys_without_a_separator_end_a_page_whose_place_never_leaves_a_prefix()
    {
        await using var node = await HttpNode.StartAsync();
        await FillAsync(node, "a", PrefixSearch.MaxOtherKeys);
        await FillAsync(node, "b:", 1);
        var first = await ReadAsync(node, "");
        Assert.Empty(first.Prefixes);
        Assert.Equal("b:", Assert.Single((await ReadAsync(node, $"after={first.Next}")).Prefixes).Prefix);
        Assert.Empty((await ReadAsync(node, $"prefix=a&after={first.Next}")).Prefixes);
        Assert.Empty((await ReadAsync(node, $"prefix=c&after={first.Next}")).Prefixes);
    }

    [Fact]
    public async Task Wrong_parameters_and_a_used_quota_are_refused()
    {
        var limiters = new TenantLimiters(new StandingClock());
        await using var node = await HttpNode.StartAsync(limiters: limiters);
        foreach (var query in "limit=101 after=! prefix=%FF separators= separators=%C3%A4 separator=.".Split(' '))
            Assert.Equal(HttpStatusCode.BadRequest, await node.StatusAsync("GET", $"{Route}?{query}"));
        var limiter = limiters.Acquire("orders");
        limiter.ApplyLimits(new TenantRecord { Id = 1, InitialPartitionCount = 1, Partitions = [], MaxOperationsPerSecond = 1 });
        limiter.CountOperations();
        Assert.Equal(HttpStatusCode.TooManyRequests, await node.StatusAsync("GET", Route));
    }

    private static async Task FillAsync(HttpNode node, string prefix, int count)
    {
        for (var i = 0; i < count; i++)
            await node.Tenants.Open("orders").PutAsync($"{prefix}{i}", "v");
    }

    private static async Task<PrefixList> ReadAsync(HttpNode node, string query)
    {
        using var answer = await node.SendAsync("GET", $"{Route}?{query}");
        Assert.Equal(HttpStatusCode.OK, answer.StatusCode);
        return ClusterJson.Deserialize<PrefixList>(await answer.Content.ReadAsByteArrayAsync());
    }
}
