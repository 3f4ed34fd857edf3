using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Placement;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting;
using RaftKv.Hosting.Remote;
using RaftKv.Hosting.Tenants;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Harness.RawClient;

namespace RaftKv.Tests.Unit.Remote;

/// <summary>Transactions of a client with a read-only token, in a tenant with two partitions in each of two groups.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class ReaderTransactionTests : IAsyncLifetime
{
    /// <summary>The name of each secret key has this text.</summary>
    private const string Mark = "classified";

    private const string Shop = "shop";

    private TestCluster _cluster = null!;
    private Tenant _shop = null!;
    private TenantMap _map = null!;
    private string _reader = "";

    private RaftKvNode Node => _cluster.Nodes[0].Node;

    public Task InitializeAsync() => Task.CompletedTask;

    public async Task DisposeAsync() => await _cluster.DisposeAsync();

    [Theory]
    [InlineData(6, false)]
    [InlineData(6, true)]
    [InlineData(7, false)]
    [InlineData(7, true)]
    public async Task The_check_of_a_range_names_no_secret_key_and_treats_similar_keys_as_for_a_writer(int level, bool listsChanges)
    {
        await StartAsync(level);
        // Only the last partition of the group has keys, so the batch that differs is not the first one.
        await _shop.PutAsync(KeyIn(1, $"identity/user/{Mark}"), "v");
        var similar = KeyIn(1, "audit/identity/user/");
        await _shop.PutAsync(similar, "v");
        using var reader = await ConnectAsync(Node, Shop, _reader);
        using var writer = await ConnectAsync(Node, Shop, await Node.Tenants.CreateTokenAsync(Shop));
        reader.Route = writer.Route = (await ListRoutesAsync(Node, Shop))[1];
        Func<RawClient, byte[], Task<RawAnswer>>[] ways =
        [
            static (client, batch) => client.ReadAsync(batch),
            (client, batch) => client.ReadAsync(InFirstGroup(batch)),
            static (client, batch) => client.TransactAsync(batch),
        ];
        foreach (var send in ways)
        {
            var (expected, seen) = (await send(writer, Range("audit/", "b")), await send(reader, Range("audit/", "b")));
            Assert.Equal((OperationStatus.Completed, expected.Result), (seen.Status, seen.Result));
            Assert.Contains(similar, TextOf(seen), StringComparison.Ordinal);

            (expected, seen) = (await send(writer, Range("identity/", "j")), await send(reader, Range("identity/", "j")));
            Assert.Contains(Mark, TextOf(expected), StringComparison.Ordinal);
            Assert.DoesNotContain(Mark, TextOf(seen), StringComparison.Ordinal);
            if (level < LibraryKeys.Level)
                Assert.StartsWith(PortRefusal.Denied, seen.Reason, StringComparison.Ordinal);
            else
                Assert.Equal(ResultStatus.Ok, seen.Result);
        }

        byte[] Range(string from, string end) => Encode(into =>
        {
            using var none = new ExpectedKeys();
            var batch = new BatchBuilder(into, allOrNothing: true);
            batch.Add(Encode(range => RangeRequireCommand.Encode(range, default, "x"u8, "y"u8, none)));
            batch.Add(Encode(range => RangeRequireCommand.Encode(
                range, new(false, false, listsChanges, listsChanges), Encoding.UTF8.GetBytes(from), Encoding.UTF8.GetBytes(end), none)));
        });
    }

    [Fact]
    public async Task A_read_in_several_partitions_returns_values_that_resemble_secret_names()
    {
        await StartAsync();
        await _shop.PutAsync(KeyIn(0, "z"), "see identity/user/1");
        await _shop.PutAsync(KeyIn(1, "z"), "see identity/user/1");
        string[] keys = [KeyIn(0, "z"), KeyIn(1, "z"), KeyIn(2, "z")];
        var entries = await Connect().GetManyAsync(keys);
        Assert.Equal(["see identity/user/1", "see identity/user/1", null],
            entries.Select(e => e is { } found ? Encoding.UTF8.GetString(found.Value.Span) : null));
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    [InlineData(2)]
    public async Task A_read_with_a_condition_works_wherever_its_keys_are(int partition)
    {
        await StartAsync();
        var (reader, required, read) = (Connect(), KeyIn(0, "a"), KeyIn(partition, "b"));
        await _shop.PutAsync(read, "v");
        Assert.True((await ReadAsync()).Succeeded);
        await _shop.PutAsync(required, "v");
        Assert.False((await ReadAsync()).Succeeded);

        async Task<BatchOutcome> ReadAsync()
        {
            using var batch = reader.CreateBatch().Require(required, 0).Get(read);
            return await reader.BatchAsync(batch);
        }
    }

    [Fact]
    public async Task A_reader_gets_keys_of_one_group_that_transactions_hold_in_turns()
    {
        await StartAsync(nodes: 3);
        var reader = Connect();
        string[] keys = [KeyIn(0, "k"), KeyIn(1, "k")];
        var locked = 0;
        using var listening = Sometimes.Listen(marker => locked += marker == Sometimes.ReadingsChanged ? 1 : 0);
        var writers = Task.WhenAll(Enumerable.Range(0, 4).Select(async number =>
        {
            for (var i = 0; i < 500 && locked < 5; i++)
            {
                using var batch = _shop.CreateBatch();
                batch.Put(keys[number % 2], "v");
                batch.Put(KeyIn(2, $"w{number}-"), "v");
                await _shop.BatchAsync(batch);
            }
        }));
        while (!writers.IsCompleted)
        {
            Assert.Equal(2, (await reader.GetManyAsync(keys)).Count);
            await Wait.PauseAsync();
        }

        await writers;
        Assert.True(locked >= 5, $"only {locked} reads have met a conflict");
    }

    private static string TextOf(RawAnswer answer) => Encoding.Latin1.GetString(answer.Body);

    private async Task StartAsync(int level = FeatureLevel.Current, int nodes = 1)
    {
        _cluster = await TestCluster.StartAsync(nodes, o => (o.FoundingLevel, o.ManualUpgrade, o.Groups) = (level, true, 3));
        await Node.Tenants.CreateAsync(Shop, new TenantSettings { Partitions = 4 });
        for (var i = 0; i < 4; i++)
            await Node.Tenants.MoveAsync(Shop, i, i < 2 ? 1u : 2u);
        (_shop, _map) = (Node.Tenants.Open(Shop), new((await Node.Parts.Catalogue.GetTenantAsync(Shop, default)).Record));
        _reader = await Node.Tenants.Parts.Tokens.CreateTokenAsync("reader", TokenRole.ReadOnly, Shop, null, default);
    }

    private Tenant Connect() => _cluster.CreateClient(o => (o.Tenant, o.Token) = (Shop, _reader)).Tenant;

    private string KeyIn(int partition, string prefix) =>
        Enumerable.Range(0, 100).Select(i => prefix + i).First(key => _map.IndexOf(KeyPartitioner.HashOf(Encoding.UTF8.GetBytes(key))) == partition);

    /// <summary>Returns the first pass of a transaction that runs the batch in partitions 0 and 1.</summary>
    private byte[] InFirstGroup(byte[] batch) => Encode(into => ReadTransactionCommand.Encode(
        into, 0, 0, [.. _map.Record.Partitions.Take(2).Select(p => (p.Number, (ReadOnlyMemory<byte>)batch.AsMemory(CommandEnvelope.Size)))]));
}
