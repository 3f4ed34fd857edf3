using System.Buffers;
using System.Text;
using Microsoft.Extensions.Caching.Distributed;
using RaftKv.Hosting;
using RaftKv.Hosting.Keys;
using RaftKv.Hosting.Requests;

namespace RaftKv.Caching;

/// <summary>A cache in the keys of a tenant, which all nodes of the cluster share. Thread-safe.</summary>
/// <remarks>
/// An entry is one record: a <see cref="CacheEntryHeader"/> and the value. The record's own expiry removes it.
/// Invariant: each read restarts a sliding window, with a write that does not contain the value: <c>RaftKvCacheTests</c>.
/// Invariant: the clock of an instance matters only for dates that it writes, because the clocks of instances differ:
/// <c>RaftKvCacheTests</c>.
/// Invariant: an entry is missing after its absolute expiration, even if a restore has prolonged its record: <c>RaftKvCacheTests</c>.
/// Invariant: a full tenant takes new entries. Only the full partition loses entries, and never a tag of <c>HybridCache</c>:
/// <c>FullCacheTests</c>.
/// Invariant: a synchronous call never waits for an asynchronous one, which needs a thread of the pool: <c>SynchronousCallTests</c>.
/// </remarks>
internal sealed class RaftKvCache(Tenant tenant, string keyPrefix, TimeProvider clock) : IBufferDistributedCache
{
    /// <summary>Number of entries that a full cache compares, and the most that it removes of them.</summary>
    private const int SampleSize = 128, MaxRemoved = 32;

    /// <summary>Maximum number of samples for one entry. A large value needs the room of many small ones.</summary>
    private const int MaxSamples = 8;

    /// <summary>
    /// Prefix of the keys in which <c>HybridCache</c> stores when a tag was invalidated. Without its key, a tag counts as never invalidated.
    /// </summary>
    public const string TagPrefix = "__MSFT_HCT__";

    public const string DefaultPrefix = "cache:";

    /// <summary>A byte that is greater than every byte of UTF-8.</summary>
    private const byte AfterText = 0xFF;

    /// <summary>Options of the mark of a removal. It stays until each watch has reported it, or has failed.</summary>
    private static readonly WriteOptions MarkOptions = new() { ExpiresAfter = TimeSpan.FromMinutes(1) };

    private static readonly UTF8Encoding StrictUtf8 = new(encoderShouldEmitUTF8Identifier: false, throwOnInvalidBytes: true);

    /// <summary>The objects of one tenant must share them. Otherwise each one evicts entries for the same lack of room.</summary>
    public EvictionTurns Turns { get => field ?? Interlocked.CompareExchange(ref field, new(), null) ?? field; init; }

    /// <summary>Returns the tag whose invalidation a key stores; null for the key of an entry.</summary>
    public static string? TagOf(string key)
    {
        ArgumentNullException.ThrowIfNull(key);
        return key.StartsWith(TagPrefix, StringComparison.Ordinal) ? key[TagPrefix.Length..] : null;
    }

    public async Task<byte[]?> GetAsync(string key, CancellationToken token = default)
    {
        var value = new ArrayBufferWriter<byte>();
        return await ReadAsync(key, value, token).ConfigureAwait(false) ? value.WrittenSpan.ToArray() : null;
    }

    public ValueTask<bool> TryGetAsync(string key, IBufferWriter<byte> destination, CancellationToken token = default)
    {
        ArgumentNullException.ThrowIfNull(destination);
        return ReadAsync(key, destination, token);
    }

    public Task SetAsync(string key, byte[] value, DistributedCacheEntryOptions options, CancellationToken token = default)
    {
        ArgumentNullException.ThrowIfNull(value);
        return SetAsync(key, new ReadOnlySequence<byte>(value), options, token).AsTask();
    }

    public ValueTask SetAsync(string key, ReadOnlySequence<byte> value, DistributedCacheEntryOptions options, CancellationToken token = default) =>
        new(WriteAsync(key, null, value, options, mayBlock: false, token));

    /// <summary>Returns the value of an entry, empty if there is none, and the revision of its key. Restarts no sliding window.</summary>
    public async Task<(ReadOnlyMemory<byte> Value, ulong Revision)> GetWithRevisionAsync(string key, CancellationToken token) =>
        await tenant.GetAsync(Encode(key), cancellationToken: token).ConfigureAwait(false) is { } record
            ? (CacheEntryHeader.TryRead(record.Value.Span, out var header) && !header.HasEnded(tenant.Client.WallNow)
                ? record.Value[CacheEntryHeader.Size..] : default, record.Revision)
            : default;

    /// <summary>Sets an entry and returns true if its key still has a revision of <see cref="GetWithRevisionAsync"/>.</summary>
    public Task<bool> ReplaceAsync(
        string key, ulong revision, ReadOnlySequence<byte> value, DistributedCacheEntryOptions options, CancellationToken token) =>
        WriteAsync(key, revision, value, options, mayBlock: false, token);

    public async Task RefreshAsync(string key, CancellationToken token = default) =>
        await ReadAsync(key, null, token).ConfigureAwait(false);

    public async Task RemoveAsync(string key, CancellationToken token = default) =>
        await tenant.DeleteAsync(Encode(key), cancellationToken: token).ConfigureAwait(false);

    /// <summary>
    /// Replaces an entry with a mark: an empty record, which is no entry. Watches report it even if the entry was missing, and
    /// <see cref="ReplaceAsync"/> fails for an earlier read. Returns false if the entry was missing and there is no room for the mark.
    /// </summary>
    public async Task<bool> RemoveAndReportAsync(string key, CancellationToken token)
    {
        var encodedKey = Encode(key);
        try
        {
            return await PutAsync(new(encodedKey, null, ReadOnlyMemory<byte>.Empty, MarkOptions), mayBlock: false, token).ConfigureAwait(false);
        }
        catch (RaftKvException e) when (e is QuotaExceededException { Quota: not TenantQuota.Operations } or UnavailableException)
        {
            // A full tenant and a nearly full disk still accept a deletion.
            return await tenant.DeleteAsync(encodedKey, cancellationToken: token).ConfigureAwait(false);
        }
    }

    public byte[]? Get(string key) => SynchronousCall.Run(() => GetAsync(key));

    public bool TryGet(string key, IBufferWriter<byte> destination) => SynchronousCall.Run(() => TryGetAsync(key, destination).AsTask());

    public void Set(string key, byte[] value, DistributedCacheEntryOptions options)
    {
        ArgumentNullException.ThrowIfNull(value);
        Set(key, new ReadOnlySequence<byte>(value), options);
    }

    public void Set(string key, ReadOnlySequence<byte> value, DistributedCacheEntryOptions options) =>
        SynchronousCall.Run(() => WriteAsync(key, null, value, options, mayBlock: true, CancellationToken.None));

    public void Refresh(string key) => SynchronousCall.Run(() => RefreshAsync(key));

    public void Remove(string key) => SynchronousCall.Run(() => RemoveAsync(key));

    /// <summary>True if the removal of other entries can make room for a record that was refused.</summary>
    private static bool CanMakeRoom(QuotaExceededException refusal, int bytes) =>
        refusal.Quota == TenantQuota.Keys || (refusal.Quota == TenantQuota.Bytes && bytes <= refusal.Limit);

    private async Task<bool> WriteAsync(
        string key, ulong? revision, ReadOnlySequence<byte> value, DistributedCacheEntryOptions options, bool mayBlock, CancellationToken token)
    {
        var now = clock.GetUtcNow();
        var header = CacheEntryHeader.Of(options, now);
        var encodedKey = Encode(key);
        var length = checked(CacheEntryHeader.Size + (int)value.Length);
        var record = ArrayPool<byte>.Shared.Rent(length);
        try
        {
            header.Shift(tenant.Client.WallNow - now.ToUnixTimeMilliseconds()).Write(record);
            value.CopyTo(record.AsSpan(CacheEntryHeader.Size));
            var put = new Put(encodedKey, revision, record.AsMemory(0, length), new WriteOptions { ExpiresAfter = header.TimeToLive(now) });
            return await PutAsync(put, mayBlock, token).ConfigureAwait(false);
        }
        catch (RaftKvException e)
            when (e is QuotaExceededException { Quota: not TenantQuota.Operations } or UnavailableException { Cause: UnavailableCause.NoMemory })
        {
            // The former value is out of date, and a repeated call cannot replace it. An earlier invalidation of a tag stays true.
            if (TagOf(key) is null && await tenant.DeleteAsync(encodedKey, cancellationToken: token).ConfigureAwait(false))
                PartialEffect.Mark(e);
            throw;
        }
        finally
        {
            ArrayPool<byte>.Shared.Return(record);
        }
    }

    /// <summary>Writes a record, or returns false if its key has another revision than the required one.</summary>
    private async ValueTask<bool> SendAsync(Put put, CancellationToken token)
    {
        if (put.Revision is not { } revision)
            return (await tenant.PutAsync(put.Key, put.Record, put.Options, token).ConfigureAwait(false)).Written;
        using var batch = tenant.CreateBatch().Require(put.Key, revision).Put(put.Key, put.Record, put.Options);
        return (await tenant.BatchAsync(batch, cancellationToken: token).ConfigureAwait(false)).Succeeded;
    }

    /// <summary>Like <see cref="SendAsync"/>. If the tenant is full, other entries make room.</summary>
    private async Task<bool> PutAsync(Put put, bool mayBlock, CancellationToken token)
    {
        var turn = mayBlock ? Turns.Synchronous : Turns.Asynchronous;
        var deadline = new RetryDeadline(tenant.Client.Executor, tenant.Client.Timeout);
        for (var isRepeated = false; ; isRepeated = true)
        {
            var unansweredBefore = Turns.Unanswered;
            try
            {
                return await SendAsync(put, token).ConfigureAwait(false);
            }
            catch (QuotaExceededException e) when (CanMakeRoom(e, put.Key.Length + put.Record.Length))
            {
                if (isRepeated)
                    deadline.Check("the tenant is full, and the calls that make room for the cache get no answer");
                // The calls that find the tenant full take turns. The first one makes room for the others.
                var waiting = turn.WaitAsync(token);
                // The pool soon replaces a thread that waits for a task, but not one that waits in the semaphore.
                // An asynchronous wait continues on the pool, whose threads may all be blocked in such calls.
                if (mayBlock)
                    BlockedCaller.Wait(waiting);
                await waiting.ConfigureAwait(false);
            }

            try
            {
                // During an outage each turn lasts a whole timeout. The waiting calls start again, so their timeouts pass side by side.
                if (Turns.Unanswered != unansweredBefore)
                    continue;
                return await MakeRoomAndPutAsync(put, token).ConfigureAwait(false);
            }
            catch (RaftKvException e) when (e.IsOutage())
            {
                Turns.CountUnanswered();
                throw;
            }
            finally
            {
                turn.Release();
            }
        }
    }

    /// <summary>Removes entries until the tenant accepts a record. The caller has the turn.</summary>
    private async Task<bool> MakeRoomAndPutAsync(Put put, CancellationToken token)
    {
        for (var samples = 0; ; samples++)
        {
            try
            {
                return await SendAsync(put, token).ConfigureAwait(false);
            }
            catch (QuotaExceededException e) when (samples < MaxSamples && CanMakeRoom(e, put.Key.Length + put.Record.Length))
            {
                if (!await RemoveEntriesAsync(put.Key, token).ConfigureAwait(false))
                {
                    throw new QuotaExceededException(
                        $"{e.Message} The cache cannot make room: the partition holds only tags of HybridCache and keys of other "
                        + "programs. Raise the quota.")
                    {
                        Quota = e.Quota,
                        Limit = e.Limit,
                    };
                }
            }
        }
    }

    /// <summary>
    /// Takes a sample of the entries in a key's partition, and removes those that expire next. Returns false if there are none.
    /// </summary>
    private async Task<bool> RemoveEntriesAsync(byte[] key, CancellationToken token)
    {
        var (prefix, tags) = (Encode(""), Encode(TagPrefix));
        var sample = await tenant.Client.SamplePartitionAsync(
            key, [(prefix, tags), ([.. tags, AfterText], [.. prefix, AfterText])], SampleSize, token).ConfigureAwait(false);
        var removed = sample.OrderBy(e => e.Entry.ExpiresAt ?? DateTimeOffset.MaxValue).ThenBy(e => e.Entry.Revision)
            .Take(Math.Min((sample.Count + 1) / 2, MaxRemoved));
        await Task.WhenAll(removed.Select(e => tenant.DeleteAsync(e.Key, cancellationToken: token).AsTask())).ConfigureAwait(false);
        return sample.Count > 0;
    }

    private async ValueTask<bool> ReadAsync(string key, IBufferWriter<byte>? destination, CancellationToken token)
    {
        var encodedKey = Encode(key);
        var entry = new CacheEntryWriter(destination, tenant);
        var record = await tenant.GetAsync(encodedKey, entry, cancellationToken: token).ConfigureAwait(false);
        if (record is not { } found || entry.Header is not { } header)
            return false;
        try
        {
            await ExtendAsync(encodedKey, found, header, token).ConfigureAwait(false);
        }
        catch (RaftKvException) when (destination is not null)
        {
            // The value was read and is valid. The next read extends the expiry. A refresh has no other purpose, so it fails.
        }

        return true;
    }

    /// <summary>Restarts the sliding window of an entry, if it has one.</summary>
    private async ValueTask ExtendAsync(byte[] key, EntryHeader record, CacheEntryHeader header, CancellationToken token)
    {
        if (header.Window is not { } window || record.TimeToLive is not { } left)
            return;
        // The date by the clocks of the cluster.
        var now = record.ExpiresAt!.Value - left;
        var next = header.TimeToLive(now)!.Value;
        // The entry already stays until its absolute expiration.
        if (next < window && next <= left)
            return;
        // If the entry was replaced, removed or extended meanwhile, nothing is left to do.
        using var batch = tenant.CreateBatch().Require(key, record.Revision).Expire(key, next);
        await tenant.BatchAsync(batch, cancellationToken: token).ConfigureAwait(false);
    }

    private byte[] Encode(string key)
    {
        ArgumentNullException.ThrowIfNull(key);
        return StrictUtf8.GetBytes(keyPrefix + key);
    }

    /// <summary>A write of a record. If it has a revision, the key must still have that one.</summary>
    private readonly record struct Put(byte[] Key, ulong? Revision, ReadOnlyMemory<byte> Record, WriteOptions Options);
}
