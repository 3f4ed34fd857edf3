using System.Text;
using System.Text.Json.Serialization;
using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Hosting.Collections;
using RaftKv.Hosting.Indexes;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Simulation.Whole;

/// <param name="Number">Unique among the orders.</param>
/// <param name="Handled">Number of times that a worker has committed its message.</param>
internal sealed record StoredOrder(int Number, int Handled);

[JsonSerializable(typeof(StoredOrder))]
[JsonSerializable(typeof(int))]
internal sealed partial class StoredOrderJson : JsonSerializerContext;

/// <summary>A service whose workers turn messages into indexed records. It knows which records must exist, and which may.</summary>
internal sealed class OrderService
{
    public const string TenantName = "shop";

    private const string Index = "number";

    private readonly SortedSet<int> _certain = [];
    private readonly SortedSet<int> _unknown = [];
    private int _last;

    /// <summary>Number of acknowledged messages.</summary>
    public int Accepted { get; private set; }

    public static Task BuildIndexAsync(RaftKvNode node) => RecordsOf(node).AddIndexAsync(Index, ["Number"], new() { Unique = true });

    /// <summary>Handles messages until the node stops.</summary>
    public static Task WorkAsync(RaftKvNode node) => QueueOf(node).ProcessAsync(
        async (message, stop) => await node.Tenants.Open(TenantName).TransactAsync(
            async transaction =>
            {
                var (orders, key) = (RecordsOf(node).In(transaction), $"{message.Value}");
                await orders.PutAsync(key, new StoredOrder(message.Value, ((await orders.GetAsync(key))?.Value.Handled ?? 0) + 1));
                message.Complete(transaction);
            },
            cancellationToken: stop),
        concurrency: 2);

    public static async Task<bool> IsIdleAsync(RaftKvNode node) => await QueueOf(node).CountAsync() == 0;

    /// <summary>Imports the orders of an earlier system, which have negative numbers. It can be repeated.</summary>
    public async Task ImportAsync(RaftKvNode node, int count)
    {
        var numbers = Enumerable.Range(-count, count).ToList();
        var lines = numbers.Select(n => $$$"""{"kind":"string","key":"order/{{{n}}}","value":{"Number":{{{n}}},"Handled":1}}""");
        await node.ImportAsync(new MemoryStream(Encoding.UTF8.GetBytes(string.Join('\n', lines))), new() { Tenant = TenantName });
        _certain.UnionWith(numbers);
    }

    /// <summary>Sends one message, and notes its outcome.</summary>
    public async Task PlaceAsync(RaftKvNode node)
    {
        var number = ++_last;
        try
        {
            await QueueOf(node).EnqueueAsync(number, new() { Delay = TimeSpan.FromMilliseconds(300 * Ambient.Random.Next(2)) });
            _certain.Add(number);
            Accepted++;
        }
        catch (OutcomeUnknownException)
        {
            _unknown.Add(number);
        }
        catch (UnavailableException)
        {
            // A refused order must never appear.
        }
    }

    /// <summary>Checks records and index. The first check decides the unknown outcomes, so later ones must find the same orders.</summary>
    public async Task CheckAsync(RaftKvNode node)
    {
        var orders = await RecordsOf(node).ScanAsync(Index, IndexRange.All).Select(entry => entry.Value).ToListAsync();
        _certain.UnionWith(_unknown.Intersect(orders.Select(order => order.Number)));
        _unknown.Clear();
        Assert.Equal(_certain.Select(number => new StoredOrder(number, Handled: 1)), orders);
        var report = await RecordsOf(node).VerifyIndexesAsync();
        Assert.Equal((orders.Count, true), (report.Records, report.IsConsistent));
    }

    private static RecordSet<StoredOrder> RecordsOf(RaftKvNode node) =>
        node.Tenants.Open(TenantName).Records("order/", StoredOrderJson.Default.StoredOrder);

    private static TenantQueue<int> QueueOf(RaftKvNode node) =>
        node.Tenants.Open(TenantName)
            .Queue("orders", StoredOrderJson.Default.Int32, new() { LeaseTime = TimeSpan.FromSeconds(5), MaxAttempts = 100 });
}
