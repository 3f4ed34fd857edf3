using System.Net;
using System.Text;
using RaftKv.AspNetCore.Http;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.Budgets;
using RaftKv.Hosting;
using RaftKv.Hosting.Indexes;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Http;

public sealed class IndexApiTests
{
    private const string Indexes = "/v1/tenants/orders/indexes", Lookup = "/v1/tenants/orders/lookup?prefix=member/&";

    [Fact]
    public async Task The_list_has_the_progress_and_the_duplicates_of_a_build()
    {
        await using var node = await HttpNode.StartAsync();
        Assert.Empty(await ReadAsync<List<IndexSummary>>(node, Indexes));
        await node.AddMembersAsync();
        var indexes = await ReadAsync<List<IndexSummary>>(node, Indexes);
        Assert.Equal(["email Email True 3", "place City+Card True 3", "city City False 3"],
            indexes.Select(i => $"{i.Name} {string.Join('+', i.Properties)} {i.IsReady} {i.IndexedRecords}"));
        Assert.Equal(new DuplicateSummary("Köln", "member/2", "member/1"), Assert.Single(indexes[2].Duplicates));
    }

    [Fact]
    public async Task A_guarded_set_refuses_a_write_with_a_conflict()
    {
        await using var node = await HttpNode.StartAsync();
        await (await node.AddMembersAsync()).GuardAsync();
        using var answer = await node.SendAsync("DELETE", "/v1/tenants/orders/keys/member%2F1");
        Assert.Equal(HttpStatusCode.Conflict, answer.StatusCode);
        Assert.Contains("guarded record set", await answer.Content.ReadAsStringAsync(), StringComparison.Ordinal);
    }

    [Fact]
    public async Task The_list_of_subscriptions_has_their_backlogs()
    {
        await using var node = await HttpNode.StartAsync();
        var members = await node.AddMembersAsync();
        await new RecordStore(node.Tenants.Open("orders").Client, "member/").ResendAsync("search", adds: true, default);
        await members.DeleteAsync("3");
        var listed = Assert.Single(await ReadAsync<List<SubscriptionSummary>>(node, "/v1/tenants/orders/subscriptions"));
        Assert.Equal(new("member/", "search", Backlog: 1, listed.LagMs, IsResending: true, Refused: 0, listed.RefusedKeys), listed);
    }

    [Theory]
    [InlineData("""index=email&equal=["ADA%2B1@example.com"]""", "1")]
    [InlineData("""index=email&equal=["ada"]""", "")]
    [InlineData("""index=place&equal=["Köln"]""", "21")]
    [InlineData("""index=place&equal=["Köln",9223372036854775806]""", "2")]
    [InlineData("index=place&equal=[null]", "3")]
    [InlineData("index=place&limit=2", "321")]
    [InlineData("index=place&limit=1&reverse=true", "123")]
    public async Task A_lookup_returns_the_matching_records_in_the_order_of_the_index(string query, string expected)
    {
        await using var node = await HttpNode.StartAsync(partitions: 3);
        await node.AddMembersAsync();
        var page = await ReadAsync<KeyList>(node, Lookup + query);
        var found = page.Keys.ToList();
        while (page.HasMore)
            found.AddRange((page = await ReadAsync<KeyList>(node, $"{Lookup}{query}&continuation={page.Continuation}")).Keys);
        Assert.Equal(expected.Select(id => $"member/{id}"), found.Select(record => record.Key));
        Assert.All(found, record => Assert.Contains("@example.com", record.Value, StringComparison.Ordinal));
    }

    [Fact]
    public async Task Long_records_end_a_page()
    {
        await using var node = await HttpNode.StartAsync();
        var members = await node.AddMembersAsync();
        for (var i = 0; i < 3; i++)
            await members.PutAsync($"long{i}", new($"{i}{new string('x', 600_000)}", null, 0));
        var page = await ReadAsync<KeyList>(node, $"{Lookup}index=email");
        Assert.Equal((2, true), (page.Keys.Count, page.HasMore));
    }

    [Theory]
    [InlineData(1)]
    [InlineData(3)]
    public async Task Long_records_behind_short_ones_are_read_only_with_their_memory(int partitions)
    {
        await using var node = await HttpNode.StartAsync(partitions: partitions);
        var members = await node.AddMembersAsync();
        for (var i = 0; i < 8; i++)
            await members.PutAsync($"long{i}", new($"z{i}{new string('x', 600_000)}", null, 0));
        var account = new MemoryAccount(() => 100_000) { WaitTimeout = TimeSpan.FromMilliseconds(1) };
        using var other = account.Begin("other");
        Assert.True(other.TryGrow(1 << 20));
        using var memory = account.Begin("orders");
        var first = await LookUpAsync(null);
        Assert.Equal(3, first.Items.Count);
        await Assert.ThrowsAsync<UnavailableException>(() => LookUpAsync(first.Continuation));
        other.Shrink(0);
        Assert.Equal(["member/long0", "member/long1"], (await LookUpAsync(first.Continuation)).Items.Select(record => record.Name));
        Assert.InRange(memory.Bytes, 2_400_000, 2_500_000);

        Task<RangePage<KeyEntry>> LookUpAsync(string? continuation) =>
            new IndexLookup(node.Tenants.Open("orders").Client, "member/", "email", [], memory)
                .ReadAsync(new() { Limit = 100, Continuation = continuation }, default);
    }

    [Fact]
    public async Task Many_entries_without_records_end_a_page()
    {
        await using var node = await HttpNode.StartAsync();
        var members = await node.AddMembersAsync();
        for (var i = 0; i < IndexLookup.MaxParts; i++)
            await members.PutAsync($"lost{i}", new($"{i}", null, 0));
        await node.Tenants.Open("orders").DeleteRangeAsync(KeyRange.Prefix("member/lost"));
        var page = await ReadAsync<KeyList>(node, $"{Lookup}index=email&limit=1");
        Assert.Empty(page.Keys);
        Assert.Equal(3, (await ReadAsync<KeyList>(node, $"{Lookup}index=email&continuation={page.Continuation}")).Keys.Count);
    }

    [Fact]
    public async Task Long_definitions_neither_fill_the_list_nor_stay_in_the_node()
    {
        await using var node = await HttpNode.StartAsync();
        await node.AddMembersAsync();
        var tenant = node.Tenants.Open("orders");
        var stored = Encoding.UTF8.GetString((await tenant.GetAsync("~indexes/member/"))!.Value.Value.Span);
        foreach (var prefix in "abc")
            await tenant.PutAsync($"~indexes/{prefix}", stored.Replace("Card", new string('x', 600_000), StringComparison.Ordinal));
        Assert.Equal(["a", "member/"], (await ReadAsync<List<IndexSummary>>(node, Indexes)).Select(index => index.Prefix).Distinct());
        Assert.Empty((await ReadAsync<KeyList>(node, "/v1/tenants/orders/lookup?prefix=a&index=email")).Keys);
        Assert.Null(new RecordStore(tenant.Client, "a").Cached);
    }

    [Fact]
    public async Task Wrong_parameters_an_unready_index_and_a_used_quota_are_refused()
    {
        var limiters = new TenantLimiters(new StandingClock());
        await using var node = await HttpNode.StartAsync(limiters: limiters);
        await node.AddMembersAsync();
        foreach (var query in """equal=a equal=1 equal=[[1]] equal=["\ud800"] equal=["a","b"] equal=[1,2,3] continuation=! limit=0""".Split(' '))
            Assert.Equal(HttpStatusCode.BadRequest, await node.StatusAsync("GET", $"{Lookup}index=place&{query}"));
        Assert.Equal(HttpStatusCode.BadRequest, await node.StatusAsync("GET", Lookup));
        Assert.Equal(HttpStatusCode.Conflict, await node.StatusAsync("GET", $"{Lookup}index=city"));
        Assert.Equal(HttpStatusCode.Conflict, await node.StatusAsync("GET", $"{Lookup}index=unknown"));
        var limiter = limiters.Acquire("orders");
        limiter.ApplyLimits(new TenantRecord { Id = 1, InitialPartitionCount = 1, Partitions = [], MaxOperationsPerSecond = 1 });
        limiter.CountOperations();
        Assert.Equal(HttpStatusCode.TooManyRequests, await node.StatusAsync("GET", Indexes));
        Assert.Equal(HttpStatusCode.TooManyRequests, await node.StatusAsync("GET", $"{Lookup}index=email"));
    }

    private static async Task<T> ReadAsync<T>(HttpNode node, string path)
    {
        using var answer = await node.SendAsync("GET", path);
        Assert.True(answer.IsSuccessStatusCode, await answer.Content.ReadAsStringAsync());
        return ClusterJson.Deserialize<T>(await answer.Content.ReadAsByteArrayAsync());
    }
}
