using System.Net;
using System.Text.Json;
using RaftKv.AspNetCore.Http;
using RaftKv.Engine.Budgets;
using RaftKv.Engine.State;
using RaftKv.Engine.Store;
using RaftKv.Hosting;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Http;

/// <summary>Collections over HTTP.</summary>
public sealed class ElementApiTests : IAsyncLifetime
{
    private const string Orders = "/v1/tenants/orders";

    private HttpNode _node = null!;

    public async Task InitializeAsync() => _node = await HttpNode.StartAsync(partitions: 3);

    public async Task DisposeAsync() => await _node.DisposeAsync();

    [Fact]
    public async Task Pages_of_a_small_and_a_large_hash_have_each_field_once()
    {
        foreach (var count in new[] { 25, 250 })
        {
            (string Name, string Value)[] fields = [("", "empty"), .. TestHashes.Numbered(count), ("g", "")];
            await _node.PutHashAsync($"a/{count}", fields);
            var read = new List<(string Name, string Value)>();
            for (var (after, hasMore) = ("", true); hasMore;)
            {
                // The first page ends with the empty name.
                var limit = read.Count == 0 ? 1 : 13;
                var page = await ReadAsync($"a/{count}?limit={limit}{after}");
                Assert.Equal(("hash", count + 2L, Math.Min(limit, fields.Length - read.Count)), (page.Kind, page.Count, page.Elements.Count));
                read.AddRange(page.Elements.Select(e => (e.Name!, e.Value!)));
                (after, hasMore) = ($"&after={page.Next}", page.Next is not null);
            }

            Assert.Equal(fields, read);
            var part = await ReadAsync($"a%2F{count}?prefix=f001&limit=8");
            part = await ReadAsync($"a%2F{count}?prefix=f001&after={part.Next}&limit=2");
            Assert.Equal(("f0018 f0019", null), (string.Join(' ', part.Elements.Select(e => e.Name)), part.Next));
            Assert.Empty((await ReadAsync($"a/{count}?prefix=x")).Elements);
        }
    }

    [Theory]
    [InlineData(12)]
    [InlineData(150)]
    public async Task Pages_of_the_other_kinds_have_each_element_once_in_the_order_of_the_kind(int count)
    {
        var all = Enumerable.Range(0, count).ToList();
        await _node.PutListAsync("list", all.Select(i => $"v{count - i}"));
        await _node.PutSetAsync("set", all.Select(i => $"m{i:D3}"));
        await _node.PutSortedSetAsync("zset", all.Select(i => ($"m{count - i:D3}", i + 0.5)));
        await _node.PutStreamAsync("stream", all.Select(i => ((ulong)i, $"v{i}")));
        await CheckAsync("list", i => $$"""{"index":{{i}},"value":"v{{count - i}}"}""");
        await CheckAsync("set", i => $$"""{"name":"m{{i:D3}}"}""");
        await CheckAsync("zset", i => $$"""{"index":{{i}},"name":"m{{count - i:D3}}","score":"{{i}}.5"}""");
        await CheckAsync("stream", i => $$"""{"name":"{{i}}-1","fields":[{"name":"n","value":"v{{i}}"},{"name":"n","value":"again"}]}""");

        var first = await ReadAsync("zset?prefix=m00&limit=8");
        Assert.Equal(new(count - 1, "m001", Score: $"{count - 1}.5"), first.Elements[0]);
        Assert.Equal([new(count - 9, "m009", Score: $"{count - 9}.5")], (await ReadAsync($"zset?prefix=m00&after={first.Next}")).Elements);

        async Task CheckAsync(string kind, Func<int, string> expected)
        {
            var read = new List<string>();
            for (var after = ""; after is not null && read.Count <= count;)
            {
                var page = JsonElement.Parse((await GetAsync($"elements/{kind}?limit={count / 3}{after}")).Text);
                Assert.Equal((kind, count, count / 3),
                    (page.GetProperty("kind").GetString(), page.GetProperty("count").GetInt32(), page.GetProperty("elements").GetArrayLength()));
                read.AddRange(page.GetProperty("elements").EnumerateArray().Select(e => e.GetRawText()));
                after = page.TryGetProperty("next", out var next) ? $"&after={next}" : null;
            }

            Assert.Equal(all.Select(expected), read);
        }
    }

    [Fact]
    public async Task A_page_continues_behind_a_removed_element_and_not_in_another_kind()
    {
        await _node.PutSortedSetAsync("k", ("low", double.NegativeInfinity), ("mid", 0.1), ("top", double.PositiveInfinity));
        var first = await ReadAsync("k?limit=2");
        Assert.Equal(["-Infinity", "0.1"], first.Elements.Select(e => e.Score));
        await _node.PutSortedSetAsync("k", ("top", double.PositiveInfinity));
        Assert.Equal([new(0, "top", Score: "Infinity")], (await ReadAsync($"k?after={first.Next}")).Elements);
        await _node.PutStreamAsync("k");
        Assert.True(await ReadAsync("k") is { Kind: "stream", Count: 0, Elements: [], Next: null });
        Assert.Equal(HttpStatusCode.Conflict, (await GetAsync($"elements/k?after={first.Next}")).Status);
        Assert.Equal((HttpStatusCode.Conflict, "A prefix selects fields or members, and the key holds a list or a stream. Key: 'k'.\n"),
            await GetAsync("elements/k?prefix=1"));
        Assert.EndsWith(ElementApi.EndOfHint + "\n", (await GetAsync("keys/k")).Text, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Content_that_does_not_fit_its_kind_is_shown_as_far_as_possible()
    {
        (byte[], byte[])[] odd = [([], [9]), ([0], [1]), ([0, 97], []), ([1], [0xFF]), ([1, 0xFF], [5, 1]), ([0xFF], [])];
        foreach (var (kind, shown) in new[] { (ValueKind.List, 6), (ValueKind.Set, 6), (ValueKind.SortedSet, 2), (ValueKind.Stream, 2) })
        {
            await _node.PutStoredAsync("k", kind, odd);
            var read = 0;
            for (var after = ""; after is not null && read <= shown; read++)
                after = (await ReadAsync($"k?limit=1{after}")).Next is { } next ? $"&after={next}" : null;
            Assert.Equal(shown, read);
        }

        Assert.Equal([0xFF], (await ReadAsync("k")).Elements[0].ValueBase64!);
        await _node.PutStoredAsync("k", ValueKind.SortedSet, odd);
        Assert.Equal("0", Assert.Single((await ReadAsync("k?prefix=a")).Elements).Score);
    }

    [Fact]
    public async Task Bytes_are_Base64_and_a_long_value_ends_its_page()
    {
        var text = new string('"', ListedElements.PageBytes);
        await _node.PutHashAsync("h", ("a", "\xFF"), ("b", text), ("\xFE\0", "1"), ("\xFF", "2"));
        var page = await ReadAsync("h");
        Assert.Equal((2, text), (page.Elements.Count, page.Elements[1].Value));
        Assert.Equal([0xFF], page.Elements[0].ValueBase64!);
        page = await ReadAsync($"h?limit=1&after={page.Next}");
        Assert.Equal([0xFF], Assert.Single((await ReadAsync($"h?after={page.Next}")).Elements).NameBase64!);
    }

    [Fact]
    public async Task A_hash_is_listed_and_watched_with_its_kind_and_deleted_by_its_tag()
    {
        _node.Executor.FeatureLevel = FeatureLevel.Current;
        var orders = _node.Tenants.Open("orders");
        await orders.PutAsync("s", "");
        using var watch = await _node.SendAsync("GET", $"{Orders}/watch");
        using var events = new StreamReader(await watch.Content.ReadAsStreamAsync());
        await _node.PutHashAsync("h", TestHashes.Numbered(100));
        using var late = new CancellationTokenSource(TimeSpan.FromMinutes(1));
        var line = "";
        while (!line.Contains("\"put\"", StringComparison.Ordinal))
            line = (await events.ReadLineAsync(late.Token))!;
        Assert.Contains("""{"type":"put","key":"h","kind":"hash","value":"",""", line, StringComparison.Ordinal);
        var keys = JsonElement.Parse((await GetAsync("keys")).Text).GetProperty("keys");
        Assert.Equal(["hash", "string"], keys.EnumerateArray().Select(k => k.GetProperty("kind").GetString()));

        using var before = await _node.SendAsync("GET", $"{Orders}/elements/h");
        await _node.PutHashAsync("h", ("new", "1"));
        Assert.Equal(HttpStatusCode.PreconditionFailed,
            await _node.StatusAsync("DELETE", $"{Orders}/keys/h", ("If-Match", before.Headers.ETag!.Tag)));
        var tag = $"\"{(await ReadAsync("h")).Revision}\"";
        Assert.Equal(HttpStatusCode.PreconditionFailed,
            await _node.StatusAsync("GET", $"{Orders}/elements/h", ("If-Match", before.Headers.ETag!.Tag)));
        Assert.Equal(HttpStatusCode.OK, await _node.StatusAsync("GET", $"{Orders}/elements/h", ("If-Match", tag)));
        Assert.Equal(HttpStatusCode.NotModified, await _node.StatusAsync("GET", $"{Orders}/elements/h", ("If-None-Match", tag)));
        Assert.Equal(HttpStatusCode.Conflict, await _node.StatusAsync("PUT", $"{Orders}/keys/h", ("If-Match", tag)));
        Assert.Equal(HttpStatusCode.NoContent, await _node.StatusAsync("DELETE", $"{Orders}/keys/h", ("If-Match", tag)));
        Assert.Equal((HttpStatusCode.NotFound, "The key does not exist.\n"), await GetAsync("elements/h"));
    }

    [Fact]
    public async Task Refusals_name_their_reason()
    {
        const string OtherKind = "The key holds another kind of value than the operation works on.";
        await _node.Tenants.Open("orders").AcquireLockAsync("lock", "me");
        Assert.Equal((HttpStatusCode.Conflict, $"{OtherKind} Key: 'lock'.\n"), await GetAsync("keys/lock"));
        Assert.Equal((HttpStatusCode.Conflict, "Collections need feature level 3, and the cluster has level 0.\n"), await GetAsync("elements/h"));
        await _node.PutHashAsync("h", ("a", "1"));
        await _node.Tenants.Open("orders").PutAsync("s", "1");
        Assert.Equal((HttpStatusCode.Conflict, $"{OtherKind} Key: 'lock'.\n"), await GetAsync("keys/lock"));
        Assert.Equal(
            (HttpStatusCode.Conflict, $"{OtherKind} Key: 'h'. For a collection, use GET {Orders}/elements/KEY.\n"), await GetAsync("keys/h"));
        Assert.Equal((HttpStatusCode.Conflict, $"{OtherKind} Key: 's'.\n"), await GetAsync("elements/s"));
        Assert.Equal((HttpStatusCode.BadRequest, "The path must end with a key: /v1/tenants/NAME/elements/KEY.\n"), await GetAsync("elements/"));
        Assert.Equal(HttpStatusCode.RequestEntityTooLarge, (await GetAsync($"elements/h?prefix={new string('a', 64 << 10)}")).Status);
        foreach (var after in new[] { "", "a", "%FF", "AAAA", "____" })
            Assert.Equal((HttpStatusCode.BadRequest, $"{ListedElements.UnknownPlace}\n"), await GetAsync($"elements/h?after={after}"));
    }

    [Fact]
    public async Task A_long_page_is_read_only_with_its_memory_and_a_short_one_needs_none()
    {
        await _node.PutHashAsync("h", ("long", new string('v', 1 << 20)), ("short", "v"));
        var orders = _node.Tenants.Open("orders");
        var memory = new MemoryAccount(static () => 6 << 20) { WaitTimeout = TimeSpan.Zero };
        using var first = memory.Begin("orders");
        using var second = memory.Begin("orders");
        Assert.Equal(1 << 20, await LengthAsync("long"u8.ToArray(), first));
        var reads = _node.Executor.Applied;
        await Assert.ThrowsAsync<UnavailableException>(() => LengthAsync("long"u8.ToArray(), second));
        Assert.Equal(reads, _node.Executor.Applied);
        Assert.Equal(1, await LengthAsync("short"u8.ToArray(), second));
        Assert.Equal(0, second.Bytes);

        async Task<int> LengthAsync(byte[] name, MemoryAccount.Allotment share) =>
            (await ElementApi.ReadAsync(orders, "h"u8.ToArray(), name, null, 1, share, default))!.Elements[0].Value!.Length;
    }

    private async Task<(HttpStatusCode Status, string Text)> GetAsync(string path)
    {
        using var answer = await _node.SendAsync("GET", $"{Orders}/{path}");
        return (answer.StatusCode, await answer.Content.ReadAsStringAsync());
    }

    private async Task<ElementResponse> ReadAsync(string key)
    {
        using var answer = await _node.SendAsync("GET", $"{Orders}/elements/{key}");
        Assert.Equal(HttpStatusCode.OK, answer.StatusCode);
        return ClusterJson.Deserialize<ElementResponse>(await answer.Content.ReadAsByteArrayAsync());
    }
}
