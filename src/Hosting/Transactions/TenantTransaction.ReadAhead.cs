using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Transactions;

/// <content>Records that are fetched before the delegate needs them. The attempt depends on such a record only when it uses it.</content>
/// <remarks>
/// Invariant: a snapshot has the expiring ones, so the next attempt finds the successor of an expired record in it (<c>ExpiringRecordTests</c>).
/// </remarks>
public sealed partial class TenantTransaction
{
    private const int MaxSpareBytes = 1 << 20;

    private Dictionary<ReadOnlyMemory<byte>, Entry>? _ahead;

    /// <summary>The keys whose records a <see cref="TransactionSnapshot"/> reads.</summary>
    internal IEnumerable<ReadOnlyMemory<byte>> SnapshotKeys => _ahead is null ? _reads.Keys : _reads.Keys.Concat(ListSpareKeys());

    /// <summary>Time within which the transaction ends.</summary>
    internal TimeSpan TimeLeft => _retry.Left;

    /// <summary>Sends a request that is no part of the transaction, within its timeout and quota.</summary>
    internal async ValueTask<T> SendAsideAsync<T>(Func<TenantClient, TimeSpan, CancellationToken, ValueTask<T>> send)
    {
        Enter();
        using var call = new Call(this);
        return await send(_client, _retry.Left, _cancellation).ConfigureAwait(false);
    }

    /// <summary>Fetches a number of stored records ahead of a scan. The attempt will be checked at its end, even if the range has none.</summary>
    internal async ValueTask FetchAheadAsync(RangeCursor cursor, int count)
    {
        Enter();
        using var call = new Call(this);
        _ownReads++;
        while (cursor.Read is { IsFetched: false } read && read.Entries.Count - cursor.Index < count)
            await read.FetchAsync(_client, cursor.Options, _cancellation).ConfigureAwait(false);
    }

    /// <summary>Returns a stored record if that needs no request. The attempt does not depend on it.</summary>
    internal bool TryPeek(ReadOnlyMemory<byte> key, out Entry? stored)
    {
        if (_reads.TryGetValue(key, out stored) || (_snapshot is not null && _snapshot.Entries.TryGetValue(key, out stored)))
            return true;
        stored = _ahead is not null && _ahead.TryGetValue(key, out var ahead) ? ahead : null;
        return stored is not null;
    }

    internal void KeepAhead(ReadOnlyMemory<byte> key, Entry stored) => (_ahead ??= new(KeyComparer.Instance))[key] = stored;

    /// <summary>Turns a record that was fetched ahead into a read of the attempt.</summary>
    internal void UseAhead(ReadOnlyMemory<byte> key)
    {
        Enter();
        using var call = new Call(this);
        if (_ahead is null || !_ahead.Remove(key, out var stored) || IsKnown(key))
            return;
        CountRead(key.Length, stored.Value.Length);
        _reads.Add(key, stored);
    }

    private IEnumerable<ReadOnlyMemory<byte>> ListSpareKeys()
    {
        var bytes = 0L;
        foreach (var (key, stored) in _ahead!)
        {
            if (stored.ExpiresAt is not null && (bytes += key.Length + stored.Value.Length) <= MaxSpareBytes)
                yield return key;
        }
    }
}
