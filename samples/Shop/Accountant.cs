using RaftKv.Hosting;
using RaftKv.Hosting.Locks;

namespace RaftKv.Samples.Shop;

/// <summary>Adds each booking to the sales, on one instance. The next one goes on where this one stopped.</summary>
internal sealed partial class Accountant([FromKeyedServices("shop")] Tenant shop, Books books, Leadership leadership, ILogger<Accountant> logger)
    : BackgroundService
{
    private const string LastCounted = "sales:last-counted";

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        LogBegin(logger);
        // With the lock, the cluster refuses the writes of an accountant that was replaced and has not noticed.
        var fenced = new RequestOptions { Lock = leadership.Lock };
        var last = await shop.GetAsync(LastCounted, cancellationToken: stoppingToken);
        await foreach (var entry in books.Ledger.WatchAsync(last?.Text, stoppingToken))
        {
            await shop.TransactAsync(async tx =>
            {
                await books.Sales.In(tx).IncrementAsync(entry.Value.Product, entry.Value.Cents);
                tx.Put(LastCounted, entry.Id);
            }, fenced, stoppingToken);
        }
    }

    [LoggerMessage(LogLevel.Information, "the accountant works here now")]
    private static partial void LogBegin(ILogger logger);
}
