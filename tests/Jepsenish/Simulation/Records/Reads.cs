using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Hosting.Indexes;
using RaftKv.Tests.Jepsenish.Simulation.Disasters;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Simulation.Records;

/// <summary>The reads of the service, in and outside transactions.</summary>
internal sealed class Reads(Calls calls)
{
    private const int MaxPages = 4;

    public Task DrawAsync(Instance at)
    {
        var query = Queries.Draw(at.Release);
        var options = new ScanOptions { Reverse = query.Reverse, Limit = Ambient.Random.Pick([1, 3, 10, 100]) };
        var isInTransaction = Ambient.Random.OneIn(2);
        return Ambient.Random.Next(7) switch
        {
            0 => GetAsync(at, Draws.Key()),
            1 when query is { Index: not null, Reverse: false } => FindAsync(at, query, isInTransaction),
            2 => ScanAsync(at, query, options, isInTransaction),
            3 or 4 => CountAsync(at, query, isInTransaction),
            _ => PageAsync(at, query, options, isInTransaction),
        };
    }

    public Task FindAsync(Instance at, Query query, bool isInTransaction, TimeSpan? timeout = null) =>
        calls.TryAsync(at, NameOf("lookup", query, isInTransaction), async answers =>
        {
            var found = isInTransaction
                ? await at.Tenant.TransactAsync(tx => at.Tickets.In(tx).FindAsync(query.Index!, query.Range).AsTask(), new() { Timeout = timeout })
                : await at.Tickets.FindAsync(query.Index!, query.Range, new() { Timeout = timeout });
            answers.CheckList(query, found is null ? [] : [found], limit: 1);
        });

    private static string NameOf(string read, Query query, bool isInTransaction) =>
        $"{read} of {query}{(isInTransaction ? " in a transaction" : "")}";

    private async Task GetAsync(Instance at, string key) =>
        await calls.TryAsync(at, $"get of {key}", async answers => answers.CheckRecord(key, (await at.Tickets.GetAsync(key))?.Value));

    private async Task CountAsync(Instance at, Query query, bool isInTransaction) =>
        await calls.TryAsync(at, NameOf("count", query, isInTransaction), async answers =>
        {
            var count = isInTransaction
                ? await at.Tenant.TransactAsync(tx => query.CountAsync(at.Tickets.In(tx)).AsTask())
                : await query.CountAsync(at.Tickets);
            answers.CheckCount(query, count);
        });

    private async Task ScanAsync(Instance at, Query query, ScanOptions options, bool isInTransaction) => await calls.TryAsync(
        at,
        NameOf("scan", query, isInTransaction),
        async answers =>
        {
            var listed = isInTransaction
                ? await at.Tenant.TransactAsync(tx => query.Scan(at.Tickets.In(tx), options).ToListAsync().AsTask())
                : await query.Scan(at.Tickets, options).ToListAsync();
            answers.CheckList(query, listed, options.Limit, isOfOneMoment: isInTransaction);
        },
        hasPages: !isInTransaction);

    /// <summary>Reads some pages. Each is a call, and must show one moment of the records behind the previous page.</summary>
    private async Task PageAsync(Instance at, Query query, ScanOptions options, bool isInTransaction)
    {
        for (var number = 1; number <= MaxPages; number++)
        {
            RangePage<RecordEntry<Ticket>>? page = null;
            await calls.TryAsync(at, NameOf($"page {number}", query, isInTransaction), async answers =>
            {
                page = isInTransaction
                    ? await at.Tenant.TransactAsync(tx => query.GetPageAsync(at.Tickets.In(tx), options).AsTask())
                    : await query.GetPageAsync(at.Tickets, options);
                Assert.InRange(page.Items.Count, 0, options.PageLimit);
                answers.CheckList(query, page.Items, page.Continuation is null ? int.MaxValue : options.Limit);
            });
            if (page is not { Continuation: not null, Items: [.., var last] })
                return;
            (query, options) = (query with { After = last }, options with { Continuation = page.Continuation });
        }
    }
}
