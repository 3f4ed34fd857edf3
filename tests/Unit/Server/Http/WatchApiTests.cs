using System.Net;
using System.Text;
using RaftKv.AspNetCore.Http;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.Budgets;
using RaftKv.Hosting;
using RaftKv.Hosting.Tenants;
using RaftKv.Hosting.Watches;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Server.Listeners;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Http;

/// <summary>Watches over HTTP.</summary>
[Trait(Tier.Name, Tier.Gate)]
public class WatchApiTests
{
    private static readonly (string, string) ForEventSource = ("Accept", "text/event-stream");

    [Fact]
    public async Task A_watch_ends_when_the_host_stops()
    {
        await using var node = await HttpNode.StartAsync();
        using var answer = await node.SendAsync("GET", "/v1/tenants/orders/watch?prefix=a");
        Assert.Equal(HttpStatusCode.OK, answer.StatusCode);

        var rest = answer.Content.ReadAsStringAsync();
        node.BeginStop();
        // A response without its last chunk would throw.
        Assert.EndsWith("\n\n", await rest.WaitAsync(TimeSpan.FromSeconds(30)), StringComparison.Ordinal);
        Assert.Equal(HttpStatusCode.ServiceUnavailable, await node.StatusAsync("GET", "/v1/tenants/orders/watch"));
        await node.StopAsync();
        Assert.Empty(node.Log.Lines);
    }

    /// <summary>Without a limit the host would wait for this client forever.</summary>
    [Fact]
    public async Task A_watch_with_a_client_that_does_not_read_does_not_delay_a_stop()
    {
        await using var node = await HttpNode.StartAsync(clock: new HurriedClock());
        var orders = node.Tenants.Open("orders");
        var start = IdOf(await ReadEventAsync(node));
        // Six characters for each byte exceed the buffers of both sides. The history of the test's node contains 1 MiB.
        await orders.PutAsync("a"u8.ToArray(), new byte[500_000]);
        using var client = await node.ConnectAsync($"GET /v1/tenants/orders/watch?from={start} HTTP/1.1\r\nHost: localhost\r\n\r\n");
        var first = new byte[2 << 10];
        for (var received = ""; !received.Contains("\\u0000", StringComparison.Ordinal);)
            received += Encoding.ASCII.GetString(first, 0,
                await client.ReceiveAsync(first) is var more and > 0 ? more : throw new EndOfStreamException(received));
        await node.StopAsync();
        Assert.Empty(node.Log.Lines);
    }

    /// <summary>After any status but 200 an EventSource stops permanently.</summary>
    [Fact]
    public async Task An_EventSource_reconnects_after_a_transient_error()
    {
        await using var node = await HttpNode.StartAsync();
        node.Executor.Fault = _ => (OperationStatus.Unavailable, "no leader is known");
        Assert.Equal(HttpStatusCode.ServiceUnavailable, await node.StatusAsync("GET", "/v1/tenants/orders/watch"));
        using var answer = await node.SendAsync("GET", "/v1/tenants/orders/watch", ForEventSource);
        Assert.Equal((HttpStatusCode.OK, "text/event-stream"), (answer.StatusCode, answer.Content.Headers.ContentType?.MediaType));
        Assert.StartsWith("retry: 1000\n: ", await answer.Content.ReadAsStringAsync(), StringComparison.Ordinal);
        node.Executor.Fault = null;
        Assert.Equal(HttpStatusCode.NotFound, await node.StatusAsync("GET", "/v1/tenants/none/watch", ForEventSource));
        Assert.Equal(HttpStatusCode.BadRequest, await node.StatusAsync("GET", "/v1/tenants/orders/watch?from=x", ForEventSource));
    }

    /// <summary>An EventSource always sends its last position, so a refusal would be permanent.</summary>
    [Fact]
    public async Task An_EventSource_continues_in_a_tenant_that_was_created_again()
    {
        await using var node = await HttpNode.StartAsync();
        var position = IdOf(await ReadEventAsync(node));
        await node.Tenants.DropAsync("orders");
        var orders = await node.Tenants.CreateAsync("orders", new TenantSettings());
        // The write waits for the new routes. With the old ones, a watch would begin in the dropped tenant, and end at its first read.
        await orders.PutAsync("a", "1");
        Assert.Equal(HttpStatusCode.BadRequest, await node.StatusAsync("GET", "/v1/tenants/orders/watch", ("Last-Event-ID", position)));
        var first = await ReadEventAsync(node, ForEventSource, ("Last-Event-ID", position));
        Assert.Contains("event: compacted", first);
        await ReadEventAsync(node, ForEventSource, ("Last-Event-ID", IdOf(first)));
    }

    /// <summary>Each watch has its own copy of a change.</summary>
    [Theory]
    [InlineData(1)]
    [InlineData(5)]
    public async Task A_watch_gets_a_long_change_only_with_its_memory(int partitions)
    {
        await using var node = await HttpNode.StartAsync(partitions: partitions);
        var orders = node.Tenants.Open("orders");
        var from = new WatchOptions { From = IdOf(await ReadEventAsync(node)) };
        await orders.PutAsync("a"u8.ToArray(), new byte[520 << 10]);
        var memory = new MemoryAccount(static () => 2 << 20) { WaitTimeout = TimeSpan.Zero };
        using var first = memory.Begin("orders");
        using var second = memory.Begin("orders");
        await using var served = WatchApi.WatchAsync(orders, "", from, first, default).GetAsyncEnumerator();
        Assert.Equal(520 << 10, await NextLengthAsync(served));
        await using var refused = WatchApi.WatchAsync(orders, "", from, second, default).GetAsyncEnumerator();
        await Assert.ThrowsAsync<UnavailableException>(() => NextLengthAsync(refused));

        Assert.True(await served.MoveNextAsync());
        Assert.Equal((0, 0L), (served.Current.Changes.Count, first.Bytes));
        await using var again = WatchApi.WatchAsync(orders, "", from, second, default).GetAsyncEnumerator();
        Assert.Equal(520 << 10, await NextLengthAsync(again));
        // A short change needs no memory, and the long one does not come again.
        await orders.PutAsync("b", "short");
        Assert.Equal(5, await NextLengthAsync(served));

        static async Task<int> NextLengthAsync(IAsyncEnumerator<ChangeBatch> batches)
        {
            do
                Assert.True(await batches.MoveNextAsync());
            while (batches.Current.Changes.Count == 0);
            return Assert.Single(batches.Current.Changes).Entry!.Value.Value.Length;
        }
    }

    /// <summary>The pages of many partitions are shorter than the key.</summary>
    [Fact]
    public async Task A_watch_of_a_long_key_gets_its_changes()
    {
        await using var node = await HttpNode.StartAsync(partitions: 64);
        var (orders, key) = (node.Tenants.Open("orders"), new string('k', 40 << 10));
        var from = new WatchOptions { From = IdOf(await ReadEventAsync(node)) };
        await orders.PutAsync(key, "v");
        using var memory = new MemoryAccount(static () => 8 << 20).Begin("orders");
        using var patience = new CancellationTokenSource(TimeSpan.FromSeconds(30));
        var batch = await WatchApi.WatchAsync(orders, key, from, memory, patience.Token).FirstAsync(b => b.Changes.Count > 0);
        Assert.Equal(key, Assert.Single(batch.Changes).Name);
    }

    private static string IdOf(List<string> lines) => lines.Single(l => l.StartsWith("id: ", StringComparison.Ordinal))[4..];

    /// <summary>Returns the lines of the first event.</summary>
    private static async Task<List<string>> ReadEventAsync(HttpNode node, params (string, string)[] headers)
    {
        using var answer = await node.SendAsync("GET", "/v1/tenants/orders/watch", headers);
        Assert.Equal(HttpStatusCode.OK, answer.StatusCode);
        using var text = new StreamReader(await answer.Content.ReadAsStreamAsync());
        List<string> lines = [];
        while (await text.ReadLineAsync() is { Length: > 0 } line)
            lines.Add(line);
        return lines;
    }
}
