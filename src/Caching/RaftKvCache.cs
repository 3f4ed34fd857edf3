using System.Buffers;
using System.Text;
using Microsoft.Extensions.Caching.Distributed;
using RaftKv.Hosting;

namespace RaftKv.Caching;

/// <summary>A cache in the keys of a tenant, which all nodes of the cluster share. Thread-safe.</summary>
/// <remarks>
/// An entry is one record: a <see cref="CacheEntryHeader"/> and the value. The record's own expiry removes it.
/// Invariant: a read writes only if less than half of a sliding window is left, and then without the value:
/// <c>RaftKvCacheTests</c>.
/// Invariant: the clock of an instance matters only for dates that it writes, because the clocks of instances differ:
/// <c>RaftKvCacheTests</c>.
/// Invariant: a full tenant takes new entries: <c>FullCacheTests</c>.
/// </remarks>
internal sealed class RaftKvCache(Tenant tenant, string keyPrefix, TimeProvider clock) : IBufferDistributedCache, IDisposable
{
    /// <summary>Number of entries of which a full cache removes half.</summary>
    private const int SampleSize = 64;

    /// <summary>Maximum number of samples for one entry. A large value needs the room of many small ones.</summary>
    private const int MaxSamples = 8;

    /// <summary>Largest error of <see cref="EntryHeader.ExpiresAt"/>.</summary>
    private static readonly TimeSpan ClockError = TimeSpan.FromSeconds(1);

    private static readonly UTF8Encoding StrictUtf8 = new(encoderShouldEmitUTF8Identifier: false, throwOnInvalidBytes: true);

    private readonly SemaphoreSlim _makingRoom = new(1);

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
        WriteAsync(key, value, options, mayBlock: false, token);

    public async Task RefreshAsync(string key, CancellationToken token = default) =>
        await ReadAsync(key, null, token).ConfigureAwait(false);

    public async Task RemoveAsync(string key, CancellationToken token = default) =>
        await tenant.DeleteAsync(Encode(key), cancellationToken: token).ConfigureAwait(false);

    public byte[]? Get(string key) => SynchronousCall.Run(() => GetAsync(key));

    public bool TryGet(string key, IBufferWriter<byte> destination) => SynchronousCall.Run(() => TryGetAsync(key, destination).AsTask());

    public void Set(string key, byte[] value, DistributedCacheEntryOptions options)
    {
        ArgumentNullException.ThrowIfNull(value);
        Set(key, new ReadOnlySequence<byte>(value), options);
    }

    public void Set(string key, ReadOnlySequence<byte> value, DistributedCacheEntryOptions options) =>
        SynchronousCall.Run(() => WriteAsync(key, value, options, mayBlock: true, CancellationToken.None).AsTask());

    public void Refresh(string key) => SynchronousCall.Run(() => RefreshAsync(key));

    public void Remove(string key) => SynchronousCall.Run(() => RemoveAsync(key));

    public void Dispose() => _makingRoom.Dispose();

    private async ValueTask WriteAsync(
        string key, ReadOnlySequence<byte> value, DistributedCacheEntryOptions options, bool mayBlock, CancellationToken token)
    {
        var now = clock.GetUtcNow();
        var header = CacheEntryHeader.Of(options, now);
        var encodedKey = Encode(key);
        var length = checked(CacheEntryHeader.Size + (int)value.Length);
        var record = ArrayPool<byte>.Shared.Rent(length);
        try
        {
            header.Write(record);
            value.CopyTo(record.AsSpan(CacheEntryHeader.Size));
            await PutAsync(encodedKey, record.AsMemory(0, length), new WriteOptions { ExpiresAfter = header.TimeToLive(now) }, mayBlock, token)
                .ConfigureAwait(false);
        }
        finally
        {
            ArrayPool<byte>.Shared.Return(record);
        }
    }

    /// <summary>Writes a record. If the tenant is full, other entries make room.</summary>
    private async Task PutAsync(byte[] key, ReadOnlyMemory<byte> record, WriteOptions options, bool mayBlock, CancellationToken token)
    {
        try
        {
            await tenant.PutAsync(key, record, options, token).ConfigureAwait(false);
            return;
        }
        catch (QuotaExceededException)
        {
            // The calls that find the tenant full take turns. The first one makes room for the others.
#pragma warning disable CA1849 // an asynchronous wait continues on the pool, whose threads may all be blocked in such calls
            if (mayBlock)
                _makingRoom.Wait(token);
#pragma warning restore CA1849
            else
                await _makingRoom.WaitAsync(token).ConfigureAwait(false);
        }

        try
        {
            for (var samples = 0; ; samples++)
            {
                try
                {
                    await tenant.PutAsync(key, record, options, token).ConfigureAwait(false);
                    return;
                }
                catch (QuotaExceededException) when (samples < MaxSamples)
                {
                    if (!await RemoveEntriesAsync(key, token).ConfigureAwait(false))
                        throw;
                }
            }
        }
        finally
        {
            _makingRoom.Release();
        }
    }

    /// <summary>
    /// Takes a sample of the entries that follow a key in byte order, and removes the half that expires next. Returns false if there are none.
    /// </summary>
    private async Task<bool> RemoveEntriesAsync(byte[] key, CancellationToken token)
    {
        var prefix = Encode("");
        var sample = new List<KeyEntry>();
        // After the last entry follows the first one.
        foreach (var (start, end) in new[] { (key, []), (prefix, key) })
        {
            var keys = tenant.ScanRangeAsync(start, end, new ScanOptions { KeysOnly = true, PageSize = SampleSize }, token);
            await foreach (var entry in keys.ConfigureAwait(false))
            {
                if (sample.Count == SampleSize || !entry.Key.Span.StartsWith(prefix))
                    break;
                sample.Add(entry);
            }
        }

        var removed = sample.OrderBy(e => e.Entry.ExpiresAt ?? DateTimeOffset.MaxValue).ThenBy(e => e.Entry.Revision).Take((sample.Count + 1) / 2);
        await Task.WhenAll(removed.Select(e => tenant.DeleteAsync(e.Key, cancellationToken: token).AsTask())).ConfigureAwait(false);
        return sample.Count > 0;
    }

    private async ValueTask<bool> ReadAsync(string key, IBufferWriter<byte>? destination, CancellationToken token)
    {
        var encodedKey = Encode(key);
        var entry = new CacheEntryWriter(destination);
        var record = await tenant.GetAsync(encodedKey, entry, cancellationToken: token).ConfigureAwait(false);
        if (record is not { } found || entry.Header is not { } header)
            return false;
        await ExtendAsync(encodedKey, found, header, token).ConfigureAwait(false);
        return true;
    }

    /// <summary>Extends the expiry of an entry with a sliding window, unless enough of the window is left.</summary>
    private async ValueTask ExtendAsync(byte[] key, EntryHeader record, CacheEntryHeader header, CancellationToken token)
    {
        if (header.Window is not { } window || record.TimeToLive is not { } left || left >= window / 2)
            return;
        // The date by the clocks of the cluster.
        var now = record.ExpiresAt!.Value - left;
        var next = header.TimeToLive(now)!.Value;
        // The entry already stays until its absolute expiration.
        if (next < window && next - left <= ClockError)
            return;
        using var batch = tenant.CreateBatch().Require(key, record.Revision).Expire(key, next);
        try
        {
            // If the entry was replaced or removed meanwhile, nothing has to be extended.
            await tenant.BatchAsync(batch, cancellationToken: token).ConfigureAwait(false);
        }
        catch (RaftKvException)
        {
            // The value was read and is valid. The next read extends the expiry.
        }
    }

    private byte[] Encode(string key)
    {
        ArgumentNullException.ThrowIfNull(key);
        return StrictUtf8.GetBytes(keyPrefix + key);
    }
}
