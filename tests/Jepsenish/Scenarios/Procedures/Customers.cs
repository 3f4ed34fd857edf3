using System.Net;
using RaftKv.Tests.Jepsenish.Nemesis;

namespace RaftKv.Tests.Jepsenish.Scenarios.Procedures;

/// <summary>The load: customers who look at a price and order, at all instances in turn, whether these are ready or not.</summary>
internal sealed class Customers(ShopCluster cluster)
{
    private const int Clients = 4, SomeOrders = 12;

    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(100);

    private int _customers;
    private (Period Point, Period Restore)? _rollback;

    public OrderBook Book { get; } = new();

    /// <summary>Runs a procedure under load. Returns when each order has its answer.</summary>
    public async Task OrderDuringAsync(Func<Task> procedure)
    {
        using var stop = new CancellationTokenSource();
        var clients = Task.WhenAll(Enumerable.Range(0, Clients).Select(client => OrderUntilAsync(client, stop.Token)));
        try
        {
            await AwaitOrdersAsync();
            await procedure();
        }
        finally
        {
            await stop.CancelAsync();
            await clients;
        }

        if (_rollback is var (point, restore))
            Book.RollBack(point, restore);
        _rollback = null;
    }

    /// <summary>Declares that the running procedure has undone the orders since a restore point.</summary>
    public void ExpectRollback(Period point, Period restore) => _rollback = (point, restore);

    /// <summary>Waits until some more orders are accepted.</summary>
    public Task AwaitOrdersAsync() => AwaitAnswersAsync(HttpStatusCode.OK, SomeOrders);

    public Task AwaitAnswersAsync(HttpStatusCode status, int count)
    {
        var before = Book.Count(status);
        return cluster.UntilAsync($"{count} more orders get the status {status}", () => Book.Count(status) >= before + count);
    }

    /// <summary>Returns the name of a customer with a full rate limit.</summary>
    public string CreateName() => $"c{Interlocked.Increment(ref _customers)}";

    /// <summary>Sends an order once. Returns true if it is accepted.</summary>
    public async Task<bool> OrderAsync(ShopInstance instance, string? id = null)
    {
        id ??= $"{CreateName()}/1";
        var begin = RealTime.Now;
        var status = await instance.SendAsync(HttpMethod.Put, $"orders/{id}?product=tea");
        Book.Add(id, new(begin, RealTime.Now), status);
        return status == HttpStatusCode.OK;
    }

    private async Task OrderUntilAsync(int turn, CancellationToken stop)
    {
        for (; !stop.IsCancellationRequested; await RealTime.Pass(Pause, stop))
        {
            if (cluster.All is not [_, ..] all)
                continue;
            var instance = all[turn++ % all.Length];
            await Task.WhenAll(instance.SendAsync(HttpMethod.Get, "prices/tea"), OrderAsync(instance));
        }
    }
}
