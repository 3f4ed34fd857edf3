using RaftKv.Hosting;
using RaftKv.Hosting.Collections;
using RaftKv.Hosting.Jobs;

namespace RaftKv.Samples.Shop;

/// <summary>The way of an order: from the queue into the ledger, and from there into the sales and the reports.</summary>
internal sealed class Books([FromKeyedServices("shop")] Tenant shop)
{
    /// <summary>The times are short, so that the tour shows soon what becomes of a failed order.</summary>
    public TenantQueue<Order> Orders { get; } = shop.Queue("orders", ShopJson.Default.Order,
        new QueueOptions { LeaseTime = TimeSpan.FromSeconds(3), RetryDelay = TimeSpan.FromMilliseconds(200) });

    public TenantStream<Booking> Ledger { get; } = shop.Stream("ledger", ShopJson.Default.Booking);

    /// <summary>Cents for each product.</summary>
    public TenantHash<long> Sales { get; } = shop.Hash("sales", ShopJson.Default.Int64);

    public TenantList<Report> Reports { get; } = shop.List("reports", ShopJson.Default.Report);

    /// <summary>Accepts an order. Returns false if it was accepted before.</summary>
    public Task<bool> PlaceAsync(Order order) => shop.TransactAsync(async tx =>
    {
        if (!await shop.Set("placed").In(tx).AddAsync(order.Id))
            return false;
        return await Orders.In(tx).EnqueueAsync(order);
    });

    public async Task ReportAsync(ScheduledRun run, CancellationToken stop)
    {
        var report = new Report(run.PlannedAt, await Ledger.CountAsync(cancellationToken: stop));
        await shop.TransactAsync(async tx =>
        {
            await Reports.In(tx).AddFirstAsync(report, maxCount: 60);
            run.Complete(tx);
        }, cancellationToken: stop);
    }
}
