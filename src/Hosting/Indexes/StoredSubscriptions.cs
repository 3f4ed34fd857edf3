using RaftKv.Hosting.Keys;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting.Indexes;

/// <summary>Adds, feeds, describes and drops the subscriptions in the definitions of a set.</summary>
/// <remarks>Invariant: a write that commits after the definition of a subscription has marked its record (<c>SubscriptionTests</c>).</remarks>
internal static class StoredSubscriptions
{
    public const int MaxSubscriptions = 16;

    private const int MaxSampledMarks = 1_000, MaxListedRefusals = 20;

    /// <summary>The counter begins with all its digits, so that counting needs no room.</summary>
    private const long FirstUnmarked = 1_000_000_000;

    /// <summary>Marks a record as changed for each subscription, and removes its timers. Returns the definitions to store.</summary>
    /// <remarks>
    /// Only the mark of a new record needs room in the quota. So a full tenant can still change and delete records, and exceeds its quota by at
    /// most one mark for each record and subscription. Beyond its allowance, a tenant's access token causes a resend instead.
    /// </remarks>
    public static StoredIndexes Mark(this RecordStore store, TenantTransaction transaction, StoredIndexes stored, byte[] key, int length, Entry? old)
    {
        if (stored.Subscriptions is not { } names)
            return stored;
        if (old is not null && store.Client.Context.IsRemote && transaction.ShouldSaveRoom())
            return stored with { Unmarked = stored.Unmarked + 1 };
        byte[]? value = null;
        foreach (var name in names)
        {
            var keys = store.Keys.SubscriptionOf(name);
            value ??= keys.MarkValue(key, store.Client.WallNow, length);
            if (old is null)
                transaction.Put(keys.MarkOf(key), value);
            else
                store.PutBeyondQuota(transaction, keys.MarkOf(key), value);
            if (old?.ExpiresAt is { } end)
                transaction.Delete(keys.TimerOf(key, SubscriptionKeys.DateAfter(end.ToUnixTimeMilliseconds())));
        }

        return stored;
    }

    /// <summary>Makes a subscription send the present state. Returns false if it is not stored, and <paramref name="adds"/> is false.</summary>
    public static Task<bool> ResendAsync(this RecordStore store, string name, bool adds, CancellationToken cancellationToken) =>
        store.ChangeAsync(async transaction =>
        {
            var stored = (await store.ReadIndexesAsync(transaction).ConfigureAwait(false)).Stored;
            if (!stored.HasSubscription(name))
            {
                if (!adds)
                    return false;
                if (stored.Subscriptions?.Length >= MaxSubscriptions)
                    throw new LimitExceededException($"The records '{store.Keys.Prefix}' have the limit of {MaxSubscriptions} subscriptions.");
                await store.RequireNoFlushAsync(transaction, name).ConfigureAwait(false);
                stored = stored with { Subscriptions = [.. stored.Subscriptions ?? [], name], Unmarked = Math.Max(stored.Unmarked, FirstUnmarked) };
            }

            // The subscribers watch the definitions, so these are also written if they stay the same.
            store.PutBeyondQuota(transaction, store.Keys.Definitions, stored.ToBytes());
            // A new revision is enough. Other keys could take the room of a deleted anchor.
            var key = store.Keys.SubscriptionOf(name).Anchor;
            if (await transaction.GetAsync(key).ConfigureAwait(false) is { } anchor)
                transaction.Put(key, anchor.Value);
            return true;
        }, cancellationToken);

    public static async Task<bool> DropSubscriptionAsync(this RecordStore store, string name, CancellationToken cancellationToken)
    {
        var existed = await store.ChangeAsync(async transaction =>
        {
            var stored = (await store.ReadIndexesAsync(transaction).ConfigureAwait(false)).Stored;
            if (!stored.HasSubscription(name))
                return false;
            var rest = Array.FindAll(stored.Subscriptions!, other => other != name);
            stored = rest.Length == 0 ? stored with { Subscriptions = null, Unmarked = 0 } : stored with { Subscriptions = rest };
            transaction.Put(store.Keys.Definitions, stored.ToBytes());
            return true;
        }, cancellationToken).ConfigureAwait(false);
        await new IndexSteps(store, cancellationToken).WalkAsync(store.Keys.SubscriptionOf(name).All, Delete, _ => { }).ConfigureAwait(false);
        return existed;

        Task<bool> Delete(TenantTransaction transaction, IndexStep step)
        {
            // A subscriber or a restore can bring the subscription back between two steps.
            var isDropped = !step.Stored.HasSubscription(name);
            foreach (var key in isDropped ? step.Keys : [])
                transaction.Delete(key);
            return Task.FromResult(isDropped);
        }
    }

    public static async Task<IReadOnlyList<SubscriptionDescription>> ListSubscriptionsAsync(
        this RecordStore store, CancellationToken cancellationToken)
    {
        var (client, descriptions) = (store.Client, new List<SubscriptionDescription>());
        var stored = (await store.ReadIndexesAsync(default, cancellationToken).ConfigureAwait(false)).Stored;
        foreach (var name in stored.Subscriptions ?? [])
            descriptions.Add(await client.DescribeSubscriptionAsync(store.Keys, stored, name, ReadAsync, cancellationToken).ConfigureAwait(false));
        return descriptions;

        ValueTask<Entry?> ReadAsync(byte[] key) => client.GetAsync(key, default(ReadOptions), cancellationToken);
    }

    public static async Task<SubscriptionDescription> DescribeSubscriptionAsync(
        this TenantClient client, RecordKeys records, StoredIndexes stored, string name, Func<byte[], ValueTask<Entry?>> read,
        CancellationToken cancellationToken)
    {
        var keys = records.SubscriptionOf(name);
        var (marks, backlog) = await SampleAsync(keys.Marks, MaxSampledMarks).ConfigureAwait(false);
        var (refusals, refused) = backlog == 0 ? ([], 0) : await SampleAsync(keys.Refusals, MaxListedRefusals).ConfigureAwait(false);
        var state = SubscriptionState.Read(keys.State, await read(keys.State).ConfigureAwait(false));
        var (anchor, now) = (await read(keys.Anchor).ConfigureAwait(false), client.WallNow);
        var (timers, expired) = await SampleAsync(keys.TimersDueAt(now), 1).ConfigureAwait(false);
        var dates = marks.Concat(refusals).Select(static mark => SubscriptionKeys.DateOf(mark.Entry))
            .Concat(timers.Select(timer => keys.DateOfTimer(timer.Key.Span)));
        return new()
        {
            Prefix = records.Prefix,
            Name = name,
            Backlog = backlog + expired,
            Refused = refused,
            RefusedKeys = [.. refusals.Select(mark => records.NameOf(keys.OwnerOf(mark.Entry)))],
            Lag = TimeSpan.FromMilliseconds(now - dates.Append(now).Min()),
            IsResending = state is not { ResendVersion: null } || state.Anchor != anchor?.Revision || state.Unmarked != stored.Unmarked,
        };

        async Task<(IReadOnlyList<KeyEntry> First, long Count)> SampleAsync(KeyRange range, int limit)
        {
            var page = await KeyScans.ReadPageAsync(client.Scan(range, new() { Limit = limit + 1 }, cancellationToken), limit, 1 << 20)
                .ConfigureAwait(false);
            return (page.Items, page.Continuation is null ? page.Items.Count
                : await client.CountAsync(range, false, default, cancellationToken).ConfigureAwait(false));
        }
    }

    /// <exception cref="ArgumentException">The name is not allowed.</exception>
    public static void CheckName(string name)
    {
        ArgumentNullException.ThrowIfNull(name);
        if (!RaftKvOptions.IsName(name))
            throw new ArgumentException("The name of a subscription has 1 to 64 characters of A-Z a-z 0-9 _ . -", nameof(name));
    }
}
