using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting.Indexes;

/// <summary>Changes a record and its entries in a transaction. Sets, rewrites and imports all write through it.</summary>
/// <remarks>
/// Invariant: after a write, the record has an entry in each stored index, ready or not (<c>IndexBuildTests</c>).
/// </remarks>
internal static class RecordWrites
{
    /// <summary>Writes a record, or removes it if the value is null. Returns false if the condition does not hold.</summary>
    public static async ValueTask<bool> WriteAsync(
        this RecordStore store, TenantTransaction transaction, byte[] key, ReadOnlyMemory<byte>? value, WriteOptions options, bool isRewrite = false)
    {
        var keys = store.Keys;
        // A write that has bypassed the set hides the stored record, so a guard must still refuse it.
        var isBypassed = transaction.Writes.TryGetValue(key, out var earlier) && earlier.Set != keys.Prefix;
        var known = await store.AssumeIndexesAsync(transaction).ConfigureAwait(false);
        var indexes = known.Stored.Indexes;
        var added = keys.EntryKeys(indexes, key, value);
        // One request fetches all that a new record needs.
        ReadOnlyMemory<byte>[] needed = [key, .. added.Where(static entry => entry.IsUnique).Select(static entry => entry.Key)];
        var old = (await transaction.GetManyAsync(needed).ConfigureAwait(false))[0];
        if (options.Condition == (old is null ? WriteCondition.IfPresent : WriteCondition.IfAbsent))
            return false;
        if (value is not null && store.FindOpenIndexes(known, isRewrite) is { } open)
        {
            foreach (var wanted in open)
                await store.PassAsync(transaction, known.Stored, wanted, new(key, old?.Value, value.Value, isRewrite)).ConfigureAwait(false);
        }

        var definitions = value is null ? known.Stored : store.Admit(known.Stored, value.Value);
        var removed = new List<byte[]>();
        // Only a list gives so many entries.
        var kept = added.Length > IndexBuilder.MaxIndexes ? added.Select(static entry => entry.Key).ToHashSet(BytesComparer.Instance) : null;
        foreach (var entry in keys.EntryKeys(indexes, key, old?.Value))
        {
            if (!(kept?.Contains(entry.Key) ?? entry.IsAmong(added))
                && await store.FindOtherOwnerAsync(transaction, entry, key).ConfigureAwait(false) is null)
                removed.Add(entry.Key);
        }

        foreach (var entry in added)
        {
            store.Client.CheckKey(entry.Key);
            if (await store.FindDuplicateAsync(transaction, entry, key, value!.Value).ConfigureAwait(false) is { } duplicate)
                throw new DuplicateValueException([duplicate], "Nothing was changed.");
        }

        if (value is not null && store.FindRuledIndexes(known.Stored) is { } ruled)
        {
            foreach (var index in ruled)
                await store.RequireUniqueAsync(transaction, index, new(key, old?.Value, value.Value, isRewrite)).ConfigureAwait(false);
        }

        // If the transaction reaches its limit here and the delegate goes on, this order leaves only stale entries and needless marks.
        definitions = store.Mark(transaction, definitions, key, value?.Length ?? 0, old);
        if (!ReferenceEquals(definitions, known.Stored))
            transaction.Put(keys.Definitions, definitions.ToBytes());
        if (value is { } record)
        {
            var expiry = store.ExpiryOfEntries(transaction, key, options with { KeepExpiry = options.KeepExpiry && old is not null });
            foreach (var entry in added)
                store.PutEntry(transaction, entry.Key, keys.EntryValue(entry.Key, key, record), expiry);
            transaction.Put(key, record, options with { Condition = WriteCondition.None });
        }
        else
        {
            transaction.Delete(key);
        }

        if (!isBypassed)
            transaction.NoteRecord(key, keys.Prefix);
        foreach (var entry in removed)
            transaction.Delete(entry);
        return true;
    }

    /// <summary>Writes a record if it has a revision, or is missing for 0.</summary>
    public static async ValueTask<bool> WriteIfAsync(
        this RecordStore store, TenantTransaction transaction, byte[] key, ulong revision, ReadOnlyMemory<byte> value, WriteOptions options)
    {
        var current = await transaction.GetAsync(key).ConfigureAwait(false);
        // A record that the transaction has written exists, and has no revision yet.
        return (revision == 0 ? current is null : current?.Revision == revision)
            && await store.WriteAsync(transaction, key, value, options).ConfigureAwait(false);
    }

    /// <summary>Removes the records of a range in steps, and returns their number.</summary>
    public static async Task<long> DeleteRangeAsync(this RecordStore store, KeyRange range, CancellationToken cancellationToken)
    {
        var (total, hasBegun) = (0L, false);
        var steps = new IndexSteps(store, cancellationToken) { VisitsChangedKeys = true };
        try
        {
            await steps.WalkAsync(range, DeleteAsync, count => total += count).ConfigureAwait(false);
            return total;
        }
        // A step is repeated after an unknown outcome, so even the failure of the first one can follow a removal.
        catch (Exception e) when (hasBegun && e is not OperationCanceledException)
        {
            throw new PartialDeleteException(total, e);
        }

        async Task<int> DeleteAsync(TenantTransaction transaction, IndexStep step)
        {
            var found = step.Keys.Zip(await transaction.GetPlainAsync(step.Keys).ConfigureAwait(false))
                .Where(static pair => pair.Second is not null).Select(static pair => (Key: pair.First, pair.Second!.Value.Value)).ToList();
            await store.FetchUniqueEntriesAsync(transaction, step.Stored, found).ConfigureAwait(false);
            foreach (var (key, _) in found)
                await store.WriteAsync(transaction, key.ToArray(), null, default).ConfigureAwait(false);
            hasBegun |= found.Count > 0;
            return found.Count;
        }
    }

    /// <summary>Fetches with one request the unique entries that the writes of many records will read.</summary>
    public static async ValueTask FetchUniqueEntriesAsync(
        this RecordStore store,
        TenantTransaction transaction,
        StoredIndexes stored,
        IEnumerable<(ReadOnlyMemory<byte> Key, ReadOnlyMemory<byte> Value)> records)
    {
        var unique = Array.FindAll(stored.Indexes, static index => index.Unique);
        var entries = records.SelectMany(record => store.Keys.EntryKeys(unique, record.Key, record.Value));
        await transaction.GetManyAsync(entries.Select(static entry => new ReadOnlyMemory<byte>(entry.Key))).ConfigureAwait(false);
    }

    /// <summary>Adds a put that a full tenant admits. It precedes the other writes, and the transaction does not read it.</summary>
    public static void PutBeyondQuota(this RecordStore store, TenantTransaction transaction, byte[] key, byte[] value)
    {
        store.Client.CheckKey(key);
        TenantChecks.Value(store.Client.Limits, value.Length);
        using var put = new PooledBuffer();
        PutCommand.Encode(put, key, value);
        store.Client.WaiveQuota(put.WritableSpan, CommandKind.PutBeyondQuota);
        transaction.AddQueueCommand(key, put.Span.ToArray(), identity: null);
    }

    /// <summary>Checks the arguments of a put before it changes anything.</summary>
    public static void CheckPut(this RecordStore store, byte[] key, ReadOnlyMemory<byte> value, WriteOptions options)
    {
        store.Client.CheckKey(key);
        TenantChecks.Value(store.Client.Limits, value.Length);
        TenantChecks.PartOfBatch(options);
        TenantChecks.Expiry(options);
        if (options.Lease != default && !store.Keys.HasTag)
            throw new ArgumentException("Lease needs records and entries in one partition: give the prefix of the set a {tag}.", nameof(options));
    }

    /// <summary>Returns null if the record may take the entry.</summary>
    public static async ValueTask<IndexDuplicate?> FindDuplicateAsync(
        this RecordStore store, TenantTransaction transaction, EntryKey entry, ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> record) =>
        await store.FindOtherOwnerAsync(transaction, entry, key).ConfigureAwait(false) is { } other
            ? store.DescribeDuplicate(entry, key, record, other) : null;

    public static IndexDuplicate DescribeDuplicate(
        this RecordStore store, EntryKey entry, ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> record, string other)
    {
        using var json = RecordKeys.TryParse(record)!;
        var text = string.Join(", ", entry.Index.Fields.Select(field => field.ValuesIn(json.RootElement)[field.IsList ? entry.Element : 0]));
        return new IndexDuplicate
        {
            Index = entry.Index.Name,
            Value = string.Concat(text.EnumerateRunes().Take(OrderedValues.OrderedBytes)),
            Key = store.Keys.NameOf(key),
            OtherKey = other,
        };
    }

    /// <summary>Returns the name of another record that holds a unique entry and still has its values.</summary>
    private static async ValueTask<string?> FindOtherOwnerAsync(
        this RecordStore store, TenantTransaction transaction, EntryKey entry, ReadOnlyMemory<byte> key)
    {
        if (!entry.IsUnique || await transaction.GetAsync(entry.Key).ConfigureAwait(false) is not { } stored)
            return null;
        var owner = store.Keys.OwnerOf(stored);
        if (owner.Span.SequenceEqual(key.Span))
            return null;
        var record = (await transaction.GetPlainAsync([owner]).ConfigureAwait(false))[0];
        return store.Keys.IsHit(entry.Index, new KeyEntry(entry.Key, stored), record) ? store.Keys.NameOf(owner) : null;
    }
}
