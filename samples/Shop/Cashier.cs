using RaftKv.Hosting;
using RaftKv.Hosting.Collections;

namespace RaftKv.Samples.Shop;

/// <summary>Books orders, on every instance and worker. If this one dies or stands still, the others get the orders that it has begun.</summary>
internal sealed class Cashier([FromKeyedServices("shop")] Tenant shop, Books books, Prices prices, ShopSettings settings) : BackgroundService
{
    protected override Task ExecuteAsync(CancellationToken stoppingToken) => books.Orders.ProcessAsync(BookAsync, concurrency: 8, stoppingToken);

    private async Task BookAsync(QueueMessage<Order> message, CancellationToken stop)
    {
        var order = message.Value;
        var cents = await prices.FindAsync(order.Product, stop) ?? throw new InvalidOperationException($"{order.Product} has no price");

        // This part can run twice. A real bank would get message.Id, charge once, and answer with the amount to book.
        await Task.Delay(settings.PaymentTime, stop);

        // This part cannot: the booking and the end of the message take effect together, and only for its present worker.
        await shop.TransactAsync(async tx =>
        {
            await books.Ledger.In(tx).AppendAsync(new Booking(order.Id, order.Product, cents, settings.ProcessName, message.Attempt));
            message.Complete(tx);
        }, cancellationToken: stop);
    }
}
