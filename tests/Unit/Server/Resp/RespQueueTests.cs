using RaftKv.Engine.State;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>Redis commands on the key of a work queue.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class RespQueueTests
{
    [Theory]
    [InlineData(3)]
    [InlineData(150)]
    public async Task A_queue_is_read_as_a_sorted_set_and_is_copied_and_renamed_whole(int count)
    {
        using var node = new RespFixture();
        node.Executor.FeatureLevel = FeatureLevel.Current;
        var token = await node.CreateTenantAsync("shop", new() { Partitions = 4 });
        var (shop, client) = (node.Tenants.Open("shop"), node.Connect());
        for (var i = 0; i < count; i++)
            await shop.Queue("q").EnqueueAsync($"{i}");
        var numbers = await shop.Queue("q").PeekAsync().Select(m => m.Id.Split('-')[0]).ToListAsync();
        await RunAsync($"AUTH shop {token}");
        Assert.Equal("+queue\r\n", await RunAsync("TYPE {q}:due"));
        Assert.Contains("{q}:due", await RunAsync("KEYS *"), StringComparison.Ordinal);
        Assert.Equal(["{q}:due"], await ScanAsync("SCAN", "TYPE queue"));
        Assert.Equal(numbers, (await ScanAsync("ZSCAN {q}:due", "COUNT 40")).Where((_, i) => i % 2 == 0));
        Assert.Equal($":{count}\r\n", await RunAsync("ZCOUNT {q}:due 0 +inf"));
        Assert.Equal(":2\r\n", await RunAsync($"ZRANK {{q}}:due {numbers[2]}"));
        foreach (var read in new[] { "ZRANGE {q}:due 0 -1", "ZUNION 2 {q}:due {q}:x", "SORT {q}:due ALPHA", "ZRANDMEMBER {q}:due 999" })
            Assert.Equal(numbers, ItemsOf(await RunAsync(read)).Order(StringComparer.Ordinal));
        Assert.StartsWith("-WRONGTYPE", await RunAsync("ZADD {q}:due 1 m"), StringComparison.Ordinal);
        Assert.Equal(":1\r\n", await RunAsync($"ZREM {{q}}:due {numbers[0]}"));
        for (var i = 0; i < 4; i++)
        {
            Assert.Equal(":1\r\n", await RunAsync($"COPY {{q}}:due {{c{i}}}:due"));
            Assert.Equal("+OK\r\n", await RunAsync($"RENAME {{c{i}}}:due {{r{i}}}:due"));
            var message = await shop.Queue($"r{i}").TryDequeueAsync();
            Assert.Equal(("1", true, count - 2), (message!.Value, await message.CompleteAsync(), await shop.Queue($"r{i}").CountAsync()));
        }

        async Task<string> RunAsync(string command)
        {
            const string End = "+PONG\r\n";
            var replies = client.Send($"{command}\r\nPING\r\n");
            while (!replies.EndsWith(End, StringComparison.Ordinal))
                replies += await client.ReceiveAsync(1).WaitAsync(TimeSpan.FromMinutes(1));
            return replies[..^End.Length];
        }

        async Task<List<string>> ScanAsync(string command, string options)
        {
            var (cursor, all) = ("0", new List<string>());
            do
            {
                var page = ItemsOf(await RunAsync($"{command} {cursor} {options}"));
                cursor = page[0];
                all.AddRange(page[1..]);
            }
            while (cursor != "0");
            return all;
        }
    }

    private static string[] ItemsOf(string reply) => Array.FindAll(reply.Split("\r\n"), line => line is [not ('*' or '$'), ..]);
}
