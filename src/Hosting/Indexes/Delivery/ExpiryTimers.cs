using RaftKv.Engine.State;
using RaftKv.Hosting.Keys;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting.Indexes;

/// <summary>Gives each delivered record that expires a timer, and turns due timers into marks. Not thread-safe.</summary>
/// <remarks>Invariant: a record that the receiver has, and that can end by itself, has a timer or a mark (<c>ExpiryDeliveryTests</c>).</remarks>
internal sealed class ExpiryTimers(SubscriptionStore stored, CancellationToken cancellationToken)
{
    /// <summary>Milliseconds between two timers of a record with a lease, whose end has no date.</summary>
    private const long LeaseInterval = 30_000;

    private SubscriptionKeys Keys => stored.Keys;

    private TenantClient Client => stored.Records.Client;

    public static bool Ends(KeyEntry record) => record.Entry.ExpiresAt is not null || record.Entry.IsLeased;

    /// <summary>A record that was read after its date waits twice as long each time, because this clock may be wrong.</summary>
    public static long DateFor(Entry record, long readAt) => record.ExpiresAt?.ToUnixTimeMilliseconds() is { } end
        ? SubscriptionKeys.DateAfter(end > readAt ? end : readAt + (readAt - end))
        : ((readAt / LeaseInterval) + 1) * LeaseInterval;

    /// <summary>Returns the date of the first timer; null if there is none.</summary>
    public async Task<long?> ReadNextAsync() =>
        await stored.ReadFirstAsync(Keys.Timers).ConfigureAwait(false) is { } first ? Keys.DateOfTimer(first.Key.Span) : null;

    /// <summary>Stores the timers of delivered records, and returns the first date. A timer replaces the record's mark, if one is given.</summary>
    /// <remarks>A mark that has changed stays, and gets no timer. So the next writer of a record finds its only timer.</remarks>
    public async Task<long?> StartAsync(IEnumerable<(KeyEntry Record, KeyEntry? Mark)> delivered, long readAt)
    {
        var timers = delivered.Select(each => new Exchange(
            each.Mark,
            Keys.TimerOf(each.Record.Key.ToArray(), DateFor(each.Record.Entry, readAt)),
            Keys.TimerValue(each.Record.Key.ToArray(), each.Record.Entry.Value.Length))).ToList();
        await ExchangeAsync(timers).ConfigureAwait(false);
        return timers.Min(timer => (long?)Keys.DateOfTimer(timer.Key));
    }

    /// <summary>Turns up to a number of due timers into marks.</summary>
    public async Task FireAsync(int limit)
    {
        var first = await stored.ReadKeysAsync(Keys.Timers, await stored.LimitAsync(limit).ConfigureAwait(false)).ConfigureAwait(false);
        var due = first.Where(timer => Keys.DateOfTimer(timer.Key.Span) <= Client.WallNow);
        await ExchangeAsync([.. due.Select(ToMark)]).ConfigureAwait(false);

        Exchange ToMark(KeyEntry timer)
        {
            var (key, value) = Keys.MarkOfTimer(timer);
            return new(timer, key, value);
        }
    }

    /// <summary>Sends requests for each partition, because a transaction over several would hold up the writers of these records.</summary>
    private async Task ExchangeAsync(List<Exchange> all)
    {
        // A node charges a client for the deletion and for the put.
        var most = Client.Context.IsRemote ? await stored.LimitAsync(2 * all.Count).ConfigureAwait(false) / 2 : all.Count;
        foreach (var part in all.GroupBy(exchange => Client.RouteOf(exchange.Key)).SelectMany(group => group.Chunk(Math.Max(most, 1))))
            await ExchangeUnchangedAsync(part).ConfigureAwait(false);
    }

    private async Task ExchangeUnchangedAsync(Exchange[] part)
    {
        if (part.Length == 0 || await stored.RetryAsync(followsBatch: true, () => SendAsync(part)).ConfigureAwait(false) is not { } changed)
            return;
        // Halves keep the work small if many keys have changed.
        var rest = Array.FindAll(part, exchange => exchange.Old?.Key.Span.SequenceEqual(changed.Span) != true);
        await ExchangeUnchangedAsync(rest[..(rest.Length / 2)]).ConfigureAwait(false);
        await ExchangeUnchangedAsync(rest[(rest.Length / 2)..]).ConfigureAwait(false);
    }

    /// <summary>Returns an old key that has changed, and then writes nothing; otherwise null.</summary>
    private async Task<ReadOnlyMemory<byte>?> SendAsync(Exchange[] part)
    {
        using var batch = Client.CreateBatch();
        var olds = part.Select(static exchange => exchange.Old).OfType<KeyEntry>().ToList();
        olds.ForEach(old => batch.Require(old.Key, old.Entry.Revision));
        olds.ForEach(old => batch.Delete(old.Key));
        // The timers of a resend would use up the allowance for good.
        var kind = olds.Count == 0 && Client.Context is { IsRemote: true, IsAdministrator: false }
            ? CommandKind.Put : Client.Prefer(CommandKind.PutBeyondQuota);
        Array.ForEach(part, exchange => batch.Put(exchange.Key, exchange.Value, default, kind));
        var operation = StaleEntries.RentForCleanUp<BatchOutcome>(Client, Client.Timeout);
        batch.CopyTo(operation.Command);
        batch.Address(operation, Client.Keys);
        var outcome = await Client.RunAsync(operation, WriteFences.ReadBatch, cancellationToken).ConfigureAwait(false);
        return outcome.Succeeded ? default(ReadOnlyMemory<byte>?) : olds[outcome.FailedCondition].Key;
    }

    /// <summary>A key to write, and the one that it replaces.</summary>
    private readonly record struct Exchange(KeyEntry? Old, byte[] Key, byte[] Value);
}
