using System.Text;
using RaftKv.Consensus.Tenants;
using RaftKv.Hosting.Keys;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting.Indexes;

/// <summary>The stored parts of a subscription at one moment.</summary>
/// <param name="IsDefined">True if writers mark their records.</param>
/// <param name="Anchor">Revision of the anchor; null if it is missing, or comes from another cluster or tenant.</param>
/// <param name="State">The progress; null before the first turn.</param>
/// <param name="Unmarked">See <see cref="StoredIndexes.Unmarked"/>.</param>
/// <param name="Generation">The reader's <see cref="SubscriptionOptions.Generation"/>.</param>
/// <param name="Now">The reader's date.</param>
internal sealed record SubscriptionView(bool IsDefined, ulong? Anchor, SubscriptionState? State, long Unmarked, int Generation, long Now)
{
    /// <summary>True if the state belongs to the present records.</summary>
    public bool IsAnchored => Anchor is not null && State?.Anchor == Anchor;

    /// <summary>True if the next turn begins a resend. Writes without a mark let a running resend end first, or it might never end.</summary>
    public bool NeedsResend => !IsAnchored || State!.Generation < Generation || State.FindDueDate() <= Now
        || (State.ResendVersion is null && State.Unmarked != Unmarked);

    public bool IsSameTurn(SubscriptionView other) => (IsDefined, Anchor, State) == (other.IsDefined, other.Anchor, other.State);
}

/// <summary>The requests of one turn of a delivery. They outlast brief outages, and slow down at the quota. Not thread-safe.</summary>
/// <remarks>Invariant: a mark is deleted only if its record was not written after the mark was read (<c>SubscriptionTests</c>).</remarks>
internal sealed class SubscriptionStore(RecordStore store, string name, CancellationToken cancellationToken)
{
    private const int MaxBatchBytes = 4 << 20, MaxDiscardedMarks = 500, FewMarks = 16;

    private readonly IndexSteps _steps = new(store, cancellationToken);
    private bool _isQuotaUnknown;

    public RecordStore Records => store;

    public SubscriptionKeys Keys { get; } = store.Keys.SubscriptionOf(name);

    /// <inheritdoc cref="SubscriptionOptions.Generation"/>
    public int Generation { get; init; }

    private TenantClient Client => store.Client;

    private ReadOnlyMemory<byte>[] ViewKeys => [store.Keys.Definitions, Keys.Anchor, Keys.State];

    /// <summary>A restore into another cluster or tenant, and a recovery, keep the revisions. The ids are known after the first answer.</summary>
    private string Origin => FormattableString.Invariant($"{Client.Context.ReadClusterId():x16}/{(Client.Keys as PinnedRouter)?.Id ?? 0}");

    public Task<SubscriptionView> ReadAsync(bool followsBatch = false) =>
        RetryAsync(followsBatch, async () => ToView(await Client.GetManyAsync(ViewKeys, default, cancellationToken).ConfigureAwait(false)));

    /// <summary>Takes over from all earlier turns, and begins a resend if one is needed. Returns null if the subscription is gone.</summary>
    /// <param name="highest">A version that the receiver may have. It may have ignored the turns below it, so these cause a resend.</param>
    /// <param name="shouldYield">Gets the stored version. If it returns true, no turn begins, and the result is null.</param>
    public async Task<SubscriptionView?> BeginTurnAsync(long highest = 0, Func<long, bool>? shouldYield = null)
    {
        while (await ReadAsync().ConfigureAwait(false) is { IsDefined: true } view)
        {
            if (view.State is { } last && shouldYield?.Invoke(last.Version) == true)
                break;
            if (view.Anchor is not { } anchor)
            {
                await TryPutAsync(view, Keys.Anchor, Encoding.UTF8.GetBytes(Origin)).ConfigureAwait(false);
                continue;
            }

            var first = Math.Max(Math.Max(view.State?.Version ?? 0, highest) + 1, Client.WallNow * TimeSpan.MicrosecondsPerMillisecond);
            var state = view.NeedsResend || view.State!.Version < highest ? new(first, anchor, first, null, view.Unmarked) : view.State;
            state = state with { Version = first + SubscriptionState.VersionsPerTurn - 1, Generation = Generation };
            if (await TryStoreAsync(view, state).ConfigureAwait(false) is { } begun)
                return begun;
        }

        return null;
    }

    /// <summary>Deletes the marks if a resend has yet to begin, because that resend covers their records.</summary>
    public async Task DiscardCoveredMarksAsync()
    {
        string? continuation = null;
        do
        {
            var marks = await ReadMarksAsync(Keys.Marks, MaxDiscardedMarks, continuation).ConfigureAwait(false);
            if (!(await ReadAsync().ConfigureAwait(false)).NeedsResend)
                return;
            await DeleteMarksAsync(marks.Items).ConfigureAwait(false);
            continuation = marks.Continuation;
        }
        while (continuation is not null);
    }

    /// <summary>Returns the new view; null if the stored one has changed.</summary>
    public async Task<SubscriptionView?> TryStoreAsync(SubscriptionView view, SubscriptionState state) =>
        await TryPutAsync(view, Keys.State, state.ToBytes()).ConfigureAwait(false) ? view with { State = state } : null;

    /// <summary>Replaces the mark of a record, if it has one, by a refusal. Returns false if the stored view has changed.</summary>
    /// <remarks>An earlier refusal keeps its date. It gets a new revision, so that a late turn cannot delete it.</remarks>
    public Task<bool> TryRefuseAsync(SubscriptionView view, byte[] recordKey, long date, int length, KeyEntry? mark) =>
        TryChangeAsync(view, async transaction =>
        {
            var key = Keys.RefusalOf(recordKey);
            var since = await transaction.GetAsync(key).ConfigureAwait(false) is { } earlier ? SubscriptionKeys.DateOf(earlier) : date;
            store.PutBeyondQuota(transaction, key, Keys.MarkValue(recordKey, since, length));
            if (mark is { } sent && (await transaction.GetAsync(sent.Key).ConfigureAwait(false))?.Revision == sent.Entry.Revision)
                transaction.Delete(sent.Key);
        });

    /// <summary>True if more than half of the records are refused.</summary>
    public Task<bool> AreMostRefusedAsync() => RetryAsync(async () =>
        await Client.CountAsync(store.Keys.Records, false, default, cancellationToken).ConfigureAwait(false) is > 0 and var records
        && 2 * await Client.CountAsync(Keys.Refusals, false, default, cancellationToken).ConfigureAwait(false) > records);

    /// <summary>Returns the stored refusals of marked records.</summary>
    public async Task<List<KeyEntry>> ReadRefusalsAsync(IReadOnlyList<KeyEntry> marks)
    {
        ReadOnlyMemory<byte>[] keys = [.. marks.Select(mark => Keys.RefusalOf(Keys.OwnerOf(mark.Entry).ToArray()))];
        var entries = await RetryAsync(() => Client.GetPlainAsync(keys, default, cancellationToken).AsTask()).ConfigureAwait(false);
        return [.. keys.Zip(entries, static (key, entry) => entry is { } found ? new KeyEntry(key, found) : default(KeyEntry?)).OfType<KeyEntry>()];
    }

    /// <summary>Returns the date of the first refusal; null if there is none.</summary>
    public async Task<long?> ReadRefusedSinceAsync() =>
        await ReadFirstAsync(Keys.Refusals).ConfigureAwait(false) is { } first ? SubscriptionKeys.DateOf(first.Entry) : null;

    public async Task<KeyEntry?> ReadFirstAsync(KeyRange range) => await ReadKeysAsync(range, 1).ConfigureAwait(false) is [var first] ? first : null;

    public async Task<IReadOnlyList<KeyEntry>> ReadKeysAsync(KeyRange range, int limit) =>
        (await RetryAsync(() => ReadPageAsync(range, limit, null)).ConfigureAwait(false)).Items;

    /// <summary>Returns the next marks whose records fit into a batch.</summary>
    public async Task<RangePage<KeyEntry>> ReadMarksAsync(KeyRange marks, int limit, string? continuation)
    {
        var page = await RetryAsync(() => ReadPageAsync(marks, limit, continuation)).ConfigureAwait(false);
        var most = await LimitAsync(page.Items.Count).ConfigureAwait(false);
        var (count, bytes) = (0, 0L);
        while (count < most && bytes < MaxBatchBytes)
            bytes += SubscriptionKeys.LengthOf(page.Items[count++].Entry);
        return count == page.Items.Count ? page
            : new() { Items = [.. page.Items.Take(count)], Continuation = Continuations.Encode(page.Items[count - 1].Key.Span) };
    }

    /// <summary>Returns how many of these operations a step may have. The other half of the quota stays for the tenant's other calls.</summary>
    public async Task<int> LimitAsync(int operations) =>
        operations > FewMarks && await ReadQuotaAsync().ConfigureAwait(false) is > 0 and var quota
            ? (int)Math.Clamp(quota / 2, 1, operations) : operations;

    /// <inheritdoc cref="IndexSteps.RetryAsync"/>
    public Task<T> RetryAsync<T>(Func<Task<T>> step) => _steps.RetryAsync(step);

    /// <summary>Makes one attempt to read a page of a resend.</summary>
    public Task<RangePage<KeyEntry>> ReadRecordsAsync(int limit, string? continuation) => ReadPageAsync(store.Keys.Records, limit, continuation);

    /// <summary>Makes one attempt to read the present values of marked records. The batch has no version yet.</summary>
    public async Task<RawBatch> ReadMarkedAsync(IReadOnlyList<KeyEntry> marks)
    {
        ReadOnlyMemory<byte>[] keys = [.. marks.Select(mark => Keys.OwnerOf(mark.Entry))];
        var entries = await Client.GetPlainAsync(keys, default, cancellationToken).ConfigureAwait(false);
        var (records, deleted) = (new List<KeyEntry>(keys.Length), new List<string>());
        for (var i = 0; i < keys.Length; i++)
        {
            if (entries[i] is { } entry)
                records.Add(new(keys[i], entry));
            else
                deleted.Add(store.Keys.NameOf(keys[i]));
        }

        return new(records, deleted, 0);
    }

    /// <summary>Sends one request for each partition, because a transaction over several would hold up the writers of these records.</summary>
    public async Task DeleteMarksAsync(IReadOnlyList<KeyEntry> marks)
    {
        foreach (var part in marks.GroupBy(mark => Client.RouteOf(mark.Key.Span)))
        {
            await _steps.RetryAsync(async () =>
                await StaleEntries.DeleteAsync(Client, [.. part], Client.Timeout, cancellationToken).ConfigureAwait(false)
                    ? true : throw new UnavailableException(UnavailableCause.Other, "The group has refused to delete delivered changes."))
                .ConfigureAwait(false);
        }
    }

    /// <summary>A client asks the catalogue. If that does not answer, the turn goes on without a quota, and does not wait for it again.</summary>
    private async Task<long> ReadQuotaAsync()
    {
        try
        {
            return _isQuotaUnknown ? 0 : await Client.ReadOperationsPerSecondAsync(cancellationToken).ConfigureAwait(false);
        }
        catch (RaftKvException e) when (e.IsOutage())
        {
            _isQuotaUnknown = true;
            return 0;
        }
    }

    private Task<RangePage<KeyEntry>> ReadPageAsync(KeyRange range, int limit, string? continuation) =>
        KeyScans.ReadPageAsync(Client.Scan(range, new() { Limit = limit + 1, Continuation = continuation }, cancellationToken), limit, MaxBatchBytes)
            .AsTask();

    /// <summary>A step that follows a batch waits until the quota has paid for it. If it gave up, the same batch would come for ever.</summary>
    public Task<T> RetryAsync<T>(bool followsBatch, Func<Task<T>> step) =>
        _steps.RetryAsync(() => Client.SendPageAsync(followsBatch, () => new ValueTask<T>(step()), null, cancellationToken).AsTask());

    private Task<bool> TryPutAsync(SubscriptionView view, byte[] key, byte[] value) => TryChangeAsync(view, transaction =>
    {
        store.PutBeyondQuota(transaction, key, value);
        return Task.CompletedTask;
    });

    private Task<bool> TryChangeAsync(SubscriptionView view, Func<TenantTransaction, Task> change) =>
        RetryAsync(followsBatch: true, () => Client.TransactAsync(
            async transaction =>
            {
                if (!ToView(await transaction.GetManyAsync(ViewKeys).ConfigureAwait(false)).IsSameTurn(view))
                    return false;
                await change(transaction).ConfigureAwait(false);
                return true;
            },
            default,
            cancellationToken));

    private SubscriptionView ToView(IReadOnlyList<Entry?> entries)
    {
        var stored = store.Remember(entries[0]).Stored;
        var anchor = entries[1] is { } entry && entry.Text == Origin ? entry.Revision : default(ulong?);
        var state = SubscriptionState.Read(Keys.State, entries[2]);
        return new(stored.HasSubscription(name), anchor, state, stored.Unmarked, Generation, Client.WallNow);
    }
}
