using Microsoft.AspNetCore.DataProtection.AuthenticatedEncryption;
using Microsoft.AspNetCore.DataProtection.KeyManagement;
using Microsoft.AspNetCore.DataProtection.KeyManagement.Internal;
using Microsoft.Extensions.Logging;
using RaftKv.Engine;
using RaftKv.Hosting;

namespace RaftKv.Caching;

/// <summary>
/// Adds the stored keys and revocations to the ring that Data Protection keeps in memory for a day. From its first use on, it watches the
/// tenant, and repairs the <see cref="KeyRingStore"/> after each change. Thread-safe.
/// </summary>
/// <remarks>
/// Data Protection's own ring chooses the default key, and is loaded again only if that key is revoked or deleted. A load can create a key,
/// so instances that loaded it after every change could create keys without end.
/// </remarks>
internal sealed partial class WatchedKeyRing(
    Func<IKeyRingProvider> createProvider, IKeyManager manager, KeyRingStore store, Tenant tenant, ILogger logger, CancellationToken stopping)
    : IKeyRingProvider, IDisposable
{
    private static readonly TimeSpan RetryInterval = TimeSpan.FromSeconds(1);

    /// <summary>Time after which the watch begins anew. That finds the record of an instance that died before it wrote the copy.</summary>
    private static readonly TimeSpan WatchTime = TimeSpan.FromMinutes(1);

    /// <summary>After a read of this duration, unknown keys cause no read for <see cref="ReadPause"/>. Any client can send such a key.</summary>
    private static readonly TimeSpan SlowRead = TimeSpan.FromSeconds(2);

    private static readonly TimeSpan ReadPause = TimeSpan.FromSeconds(30);

    /// <summary>Reads that unknown keys can cause in a row. After these, they cause one read a second, and the watch finds new keys.</summary>
    private const int ReadBurst = 10;

    private readonly Lock _reading = new();
#pragma warning disable CA2213 // it holds no timer, and a watch that starts late still needs its token
    private readonly CancellationTokenSource _stop = CancellationTokenSource.CreateLinkedTokenSource(stopping);
#pragma warning restore CA2213
    private volatile IKeyRingProvider _provider = createProvider();

    // Null marks a deleted key. Data Protection's own ring can still have it, without its revocation.
    private volatile Dictionary<Guid, IKey?> _stored = [];
    private bool _isWatching, _hasNamedForeignKey;

    // Timestamp up to which a caller with an unknown key needs no read of its own.
    private long _readUntil;

    // Timestamp from which an unknown key may cause the next read.
    private long _nextRead = long.MinValue;

    public IKeyRing GetCurrentKeyRing()
    {
        var ring = new Ring(this, _provider.GetCurrentKeyRing());
        // The watch must not keep the execution context of the request that starts it.
        if (!Volatile.Read(ref _isWatching) && !Interlocked.Exchange(ref _isWatching, true))
            Ambient.Post(stop => FullHeap.Guard(WatchAsync(stop)), _stop.Token);
        return ring;
    }

    public void Dispose() => _stop.Cancel();

    private async Task WatchAsync(CancellationToken stop)
    {
        for (var failures = 0; !stop.IsCancellationRequested;)
        {
            using var round = new TimeLimit(WatchTime, stop);
            try
            {
                var isFirst = true;
                await foreach (var batch in tenant.WatchAsync(KeyRingStore.CopyPrefix, cancellationToken: round.Token).ConfigureAwait(false))
                {
                    if (!isFirst && batch.Changes.Count == 0)
                        continue;
                    await RepairAndReloadAsync(stop).ConfigureAwait(false);
                    (isFirst, failures) = (false, 0);
                }
            }
            catch (Exception) when (round.IsCancellationRequested)
            {
                // The round has ended.
            }
            catch (Exception e)
            {
                // A restore ends the watch once, and the next one succeeds.
                if (++failures == 2)
                    LogNotWatched(logger, e.Message);
                if (failures > 1)
                    await Task.Delay(RetryInterval, Ambient.Time, stop).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
        }
    }

    private async Task RepairAndReloadAsync(CancellationToken stop)
    {
        try
        {
            // A tenant that an operator has emptied for a restore stays empty. At these levels a restore refuses a tenant with any key.
            var mustStayEmpty = tenant.Client.Executor.FeatureLevel is 2 or 3;
            if (!mustStayEmpty || await tenant.ScanAsync("", cancellationToken: stop).AnyAsync(stop).ConfigureAwait(false))
            {
                if (await store.RepairAsync(stop).ConfigureAwait(false) is { } foreign && !_hasNamedForeignKey)
                {
                    _hasNamedForeignKey = true;
                    LogForeignKey(logger, foreign);
                }
            }
        }
        finally
        {
            // A revocation counts even if the tenant refuses its copy.
            if (!stop.IsCancellationRequested)
                Reload();
        }
    }

    private void Reload()
    {
        var ring = _provider.GetCurrentKeyRing();
        lock (_reading)
            Read();
        ring.GetAuthenticatedEncryptorByKeyId(ring.DefaultKeyId, out var isKnownAsRevoked);
        if (isKnownAsRevoked || _stored.GetValueOrDefault(ring.DefaultKeyId) is { IsRevoked: false })
            return;
        var provider = createProvider();
        provider.GetCurrentKeyRing();
        _provider = provider;
    }

    private void Read()
    {
        var began = Ambient.Time.GetTimestamp();
        try
        {
            var stored = manager.GetAllKeys().ToDictionary(key => key.KeyId, IKey? (key) => key);
            foreach (var id in _stored.Keys)
                stored.TryAdd(id, null);
            _stored = stored;
        }
        finally
        {
            Volatile.Write(ref _readUntil, Ambient.Time.GetElapsedTime(began) < SlowRead
                ? Math.Max(began, _nextRead) : Ambient.Time.GetTimestamp() + (long)(ReadPause.TotalSeconds * Ambient.Time.TimestampFrequency));
        }
    }

    /// <summary>Looks for a key that the watch may not have reported yet. Concurrent callers share a read.</summary>
    private IKey? FindUnknown(Guid id)
    {
        var asked = Ambient.Time.GetTimestamp();
        if (Volatile.Read(ref _readUntil) > asked)
            return _stored.GetValueOrDefault(id);
        lock (_reading)
        {
            if (_readUntil <= asked)
            {
                _nextRead = Math.Max(_nextRead, asked - ((ReadBurst - 1) * Ambient.Time.TimestampFrequency)) + Ambient.Time.TimestampFrequency;
                Read();
            }

            return _stored.GetValueOrDefault(id);
        }
    }

    [LoggerMessage(370, LogLevel.Warning, "new keys and revocations of Data Protection may be missing on this instance and in backups: {reason}")]
    private static partial void LogNotWatched(ILogger logger, string reason);

    [LoggerMessage(371, LogLevel.Warning, "the key ring skips keys such as {key}, which have its prefix but do not come from Data Protection")]
    private static partial void LogForeignKey(ILogger logger, string key);

    private sealed class Ring(WatchedKeyRing owner, IKeyRing cached) : IKeyRing
    {
        public IAuthenticatedEncryptor? DefaultAuthenticatedEncryptor => cached.DefaultAuthenticatedEncryptor;

        public Guid DefaultKeyId => cached.DefaultKeyId;

        public IAuthenticatedEncryptor? GetAuthenticatedEncryptorByKeyId(Guid keyId, out bool isRevoked)
        {
            var encryptor = cached.GetAuthenticatedEncryptorByKeyId(keyId, out isRevoked);
            if (owner._stored.TryGetValue(keyId, out var stored) && stored is null)
                encryptor = null;
            stored ??= encryptor is null ? owner.FindUnknown(keyId) : null;
            isRevoked |= stored is { IsRevoked: true };
            return encryptor ?? stored?.CreateEncryptor();
        }
    }
}
