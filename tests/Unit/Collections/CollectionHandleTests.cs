using System.Text.Json;
using System.Text.Json.Serialization;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Elements;
using RaftKv.Engine.State.Commands.SortedSets;
using RaftKv.Engine.State.Commands.Streams;
using RaftKv.Engine.State.Streams;
using RaftKv.Engine.Store;
using RaftKv.Hosting;
using RaftKv.Hosting.Collections;
using RaftKv.Hosting.Keys;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Collections;

/// <summary>Pages, data of Redis clients, bad arguments, and the programs of the manual.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed partial class CollectionHandleTests : IAsyncLifetime
{
    private TestCluster _cluster = null!;

    private Tenant Tenant => _cluster.Api().Tenant;

    public async Task InitializeAsync() => _cluster = await TestCluster.StartAsync(1, o => o.RequestTimeout = TimeSpan.FromMinutes(1));

    public Task DisposeAsync() => _cluster.DisposeAsync().AsTask();

    [ApiFact]
    public async Task Pages_skip_and_repeat_nothing_when_earlier_elements_go()
    {
        var (list, scores, stream) = (Tenant.List("l"), Tenant.SortedSet("z", descending: true), Tenant.Stream("x"));
        var all = Enumerable.Range(0, 2_100).Select(i => $"{9_999 - i}").ToList();
        await Tenant.TransactAsync(async tx =>
        {
            foreach (var (index, text) in all.Index())
            {
                await list.In(tx).AddLastAsync(text);
                await scores.In(tx).PutAsync(text, -(index / 7));
                await stream.In(tx).AppendAsync(text);
            }

            Assert.Equal(all[^1_500..^5], await list.In(tx).ScanAsync(^1_500..^5).ToListAsync());
        });
        Assert.Equal(
            Enumerable.Range(600, 1_495).Select(i => (all[i], i, (i / 7 * 7) + 1)),
            await scores.ScanAsync(^1_500..^5).Select(m => (m.Member, m.Index, m.Rank)).ToListAsync());
        Assert.Equal(all[5..2_050], await ScanAsync(list.ScanAsync(5..2_050), async () => await list.RemoveFirstAsync()));
        Assert.Equal(all[5..2_050], await ScanAsync(scores.ScanAsync(5..2_050).Select(m => m.Member), async () => await scores.RemoveAsync(all[0])));
        Assert.Equal(all, await ScanAsync(stream.ScanAsync().Select(e => e.Value), async () => await stream.AppendAsync("later", 2_000)));
        var members = await ScanAsync(scores.ScanAsync(..^500).Select(m => m.Member), async () => await scores.PutAsync("between", -199.5));
        var elements = await ScanAsync(list.ScanAsync(..^500), async () => await list.AddLastAsync("later", 900));
        Assert.Multiple(
            () => Assert.Equal([.. all[1..1_400], "between", .. all[1_400..^500]], members),
            () => Assert.Equal([.. all[1..1_001], .. all[1_201..^500]], elements));

        static async Task<List<string>> ScanAsync(IAsyncEnumerable<string> scan, Func<Task> change)
        {
            var listed = new List<string>();
            await foreach (var text in scan)
            {
                listed.Add(text);
                if (listed.Count == 1)
                    await change();
            }

            return listed;
        }
    }

    [Fact]
    public async Task Data_that_only_Redis_clients_can_read_is_named()
    {
        await WriteAsync("h", into => ElementPutCommand.Encode(into, ValueKind.Hash, "h"u8, [0xFF], []));
        await WriteAsync("s", into => ElementPutCommand.Encode(into, ValueKind.Set, "s"u8, [0xFF], []));
        await WriteAsync("z", into => SortedSetAddCommand.Encode(into, "z"u8, [0xFF], 1));
        await WriteAsync("x", into =>
        {
            StreamAddCommand.Encode(into, "x"u8, IdSource.Given, new StreamId(ulong.MaxValue, 7));
            StreamAddCommand.AddField(into, "value"u8, "1"u8);
            StreamAddCommand.AddField(into, "unit"u8, "kg"u8);
        });
        await Tenant.Stream("x").AppendAsync("no json");
        await AssertWrongAsync("field .* no UTF-8.*Key: 'h'", Tenant.Hash("h").ScanAsync());
        await AssertWrongAsync("member .* no UTF-8.*Key: 's'", Tenant.Set("s").ScanAsync());
        await AssertWrongAsync("member .* no UTF-8.*Key: 'z'", Tenant.SortedSet("z").ScanAsync());
        await AssertWrongAsync("-7 has the fields 'value', 'unit'.*Key: 'x'", Tenant.Stream("x").WatchAsync());
        await AssertWrongAsync("another kind.*Key: 'x'", Tenant.List("x").ScanAsync());
        await Assert.ThrowsAsync<WrongValueException>(async () => await Tenant.List("x").ClearAsync());
        var after = $"{ulong.MaxValue}-7";
        Assert.Equal(9999, (await Tenant.Stream("x").ScanAsync(after).SingleAsync()).Time.Year);
        var thrown = await Assert.ThrowsAsync<JsonException>(
            async () => await Tenant.Stream("x", SaleJson.Default.Sale).ScanAsync(after).ToListAsync());
        Assert.Contains("-8 of key 'x'", thrown.Message, StringComparison.Ordinal);

        async Task WriteAsync(string key, Action<PooledBuffer> encode) =>
            await Tenant.Client.CallAsync([(byte)key[0]], CollectionCommands.Encode(encode), default, default);

        static async Task AssertWrongAsync<T>(string pattern, IAsyncEnumerable<T> scan) =>
            Assert.Matches(pattern, (await Assert.ThrowsAsync<WrongValueException>(async () => await scan.FirstAsync())).Message);
    }

    [ApiFact]
    public async Task Bad_arguments_and_a_cancelled_token_change_nothing()
    {
        var (list, scores, stream, cancelled) = (Tenant.List("l"), Tenant.SortedSet("z"), Tenant.Stream("x"), new CancellationToken(true));
        await Assert.ThrowsAsync<ArgumentOutOfRangeException>(async () => await list.AddFirstAsync("a", 0));
        await Assert.ThrowsAsync<ArgumentOutOfRangeException>(async () => await stream.AppendAsync("a", 0));
        await Assert.ThrowsAsync<ArgumentException>(async () => await scores.PutAsync("a", double.NaN));
        await Assert.ThrowsAsync<ArgumentException>(async () => await scores.RemoveByScoreAsync(0, double.NaN));
        await Assert.ThrowsAsync<TooLongException>(async () => await scores.PutAsync(new string('m', 65_496), 1));
        await Assert.ThrowsAnyAsync<OperationCanceledException>(async () => await list.AddLastAsync("a", cancellationToken: cancelled));
        await Tenant.TransactAsync(tx =>
            Assert.ThrowsAnyAsync<OperationCanceledException>(async () => await stream.In(tx).AppendAsync("a", cancellationToken: cancelled)));
        Assert.Throws<ArgumentException>(() => stream.ScanAsync("$"));
        Assert.Empty(await Tenant.ScanAsync("", new ScanOptions { IncludeCollections = true }).ToListAsync());
        await scores.PutAsync("a", double.PositiveInfinity);
        await Assert.ThrowsAsync<WrongValueException>(async () => await scores.IncrementAsync("a", double.NegativeInfinity));
        await Assert.ThrowsAsync<WrongValueException>(
            () => Tenant.TransactAsync(async tx => await scores.In(tx).IncrementAsync("a", double.NegativeInfinity)));
    }

    [ApiFact]
    public async Task A_leaderboard_keeps_the_best_scores_and_shares_ranks()
    {
        var scores = Tenant.SortedSet("scores", descending: true);
        foreach (var (player, points) in new[] { ("ada", 7), ("bob", 9), ("cy", 7), ("di", 1), ("ada", 3), ("di", 2) })
            await scores.PutAsync(player, points, keepBest: true);
        var own = (await scores.GetAsync("di"))!;
        var near = scores.ScanAsync(Math.Max(0, own.Index - 2)..(own.Index + 3)).Select(m => $"{m.Rank}. {m.Member} {m.Score}");
        Assert.Equal(["2. cy 7", "2. ada 7", "4. di 2"], await near.ToListAsync());
    }

    [ApiFact]
    public async Task Each_ordered_cart_is_counted_once_by_counters_that_take_over()
    {
        var sales = Tenant.Stream("sales", SaleJson.Default.Sale);
        foreach (var user in new[] { "ada", "bob" })
        {
            await Tenant.Hash($"cart:{user}").IncrementAsync("tea", 2);
            await Tenant.Hash($"cart:{user}").IncrementAsync("rye", 1);
        }

        await Task.WhenAll(CountAsync(3), OrderAsync("ada"), OrderAsync("ada"), CountAsync(1), OrderAsync("bob")).WithPatience();
        Assert.Equal(("[rye, 2] [tea, 4]", 4L), (string.Join(' ', await Tenant.Hash("sold").ScanAsync().ToListAsync()), await sales.CountAsync()));

        Task OrderAsync(string user) => Tenant.TransactAsync(async tx =>
        {
            var cart = Tenant.Hash($"cart:{user}", SaleJson.Default.Int64).In(tx);
            await foreach (var (product, pieces) in cart.ScanAsync())
                await sales.In(tx).AppendAsync(new Sale(product, pieces));
            await cart.ClearAsync();
        });

        async Task CountAsync(int count)
        {
            await using var held = await Tenant.LockAsync("sales-counter");
            await foreach (var sale in sales.WatchAsync((await Tenant.GetAsync("sales-counted"))?.Text).Take(count))
            {
                await Tenant.TransactAsync(
                    async tx =>
                    {
                        await Tenant.Hash("sold").In(tx).IncrementAsync(sale.Value.Product, sale.Value.Pieces);
                        tx.Put("sales-counted", sale.Id);
                    },
                    new RequestOptions { Lock = held });
            }
        }
    }

    private sealed record Sale(string Product, long Pieces);

    [JsonSerializable(typeof(Sale))]
    private sealed partial class SaleJson : JsonSerializerContext;
}
