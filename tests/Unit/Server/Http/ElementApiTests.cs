using System.Net;
using System.Text.Json;
using RaftKv.Engine.State;
using RaftKv.Hosting;
using RaftKv.Server.Http;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Http;

/// <summary>Hashes over HTTP.</summary>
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
                (after, hasMore) = ($"&after={read[^1].Name}", page.HasMore);
            }

            Assert.Equal(fields, read);
            var part = await ReadAsync($"a%2F{count}?prefix=f001&after=f0017&limit=2");
            Assert.Equal(("f0018 f0019", false), (string.Join(' ', part.Elements.Select(e => e.Name)), part.HasMore));
            Assert.Empty((await ReadAsync($"a/{count}?prefix=x")).Elements);
        }
    }

    [Fact]
    public async Task Bytes_are_Base64_and_a_long_value_ends_its_page()
    {
        var text = new string('"', ListedElements.PageBytes);
        await _node.PutHashAsync("h", ("a", "\xFF"), ("b", text), ("\xFE\0", "1"), ("\xFF", "2"));
        var page = await ReadAsync("h");
        Assert.Equal((2, true, text), (page.Elements.Count, page.HasMore, page.Elements[1].Value));
        Assert.Equal([0xFF], page.Elements[0].ValueBase64!);
        Assert.Equal([0xFF], Assert.Single((await ReadAsync("h?after=%FE%00")).Elements).NameBase64!);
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
        Assert.Equal((HttpStatusCode.Conflict, "Hashes need feature level 3, and the cluster has level 0.\n"), await GetAsync("elements/h"));
        await _node.PutHashAsync("h", ("a", "1"));
        await _node.Tenants.Open("orders").PutAsync("s", "1");
        Assert.Equal((HttpStatusCode.Conflict, $"{OtherKind} Key: 'lock'.\n"), await GetAsync("keys/lock"));
        Assert.Equal((HttpStatusCode.Conflict, $"{OtherKind} Key: 'h'. For a hash, use GET {Orders}/elements/KEY.\n"), await GetAsync("keys/h"));
        Assert.Equal((HttpStatusCode.Conflict, $"{OtherKind} Key: 's'.\n"), await GetAsync("elements/s"));
        Assert.Equal((HttpStatusCode.BadRequest, "The path must end with a key: /v1/tenants/NAME/elements/KEY.\n"), await GetAsync("elements/"));
        Assert.Equal(HttpStatusCode.RequestEntityTooLarge, (await GetAsync($"elements/h?after={new string('a', 64 << 10)}")).Status);
    }

    [Fact]
    public async Task A_long_page_is_read_only_with_its_memory_and_a_short_one_needs_none()
    {
        await _node.PutHashAsync("h", ("long", new string('v', 1 << 20)), ("short", "v"));
        var orders = _node.Tenants.Open("orders");
        var memory = new BodyMemory(6 << 20) { WaitTimeout = TimeSpan.Zero };
        using var first = memory.Begin("orders");
        using var second = memory.Begin("orders");
        Assert.Equal(1 << 20, await LengthAsync("long"u8.ToArray(), first));
        var reads = _node.Executor.Applied;
        await Assert.ThrowsAsync<UnavailableException>(() => LengthAsync("long"u8.ToArray(), second));
        Assert.Equal(reads, _node.Executor.Applied);
        Assert.Equal(1, await LengthAsync("short"u8.ToArray(), second));
        Assert.Equal(0, second.Bytes);

        async Task<int> LengthAsync(byte[] name, BodyMemory.Share share) =>
            (await ElementApi.ReadAsync(orders, "h"u8.ToArray(), name, null, 1, share, default))!.Elements[0].Value.Length;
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
