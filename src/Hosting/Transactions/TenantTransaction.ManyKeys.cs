using RaftKv.Hosting.Keys;

namespace RaftKv.Hosting.Transactions;

/// <content>Reads of many keys.</content>
public sealed partial class TenantTransaction
{
    // Number of keys that the latest request for many keys has read.
    private int _keysReadTogether;

    /// <summary>Reads records with one request. Each is as <see cref="GetAsync(ReadOnlyMemory{byte})"/> would return it.</summary>
    /// <returns>The records in the order of the keys, with null for a key that does not exist.</returns>
    /// <exception cref="WrongValueException">A key holds a collection or a lock.</exception>
    public async ValueTask<IReadOnlyList<Entry?>> GetManyAsync(IEnumerable<ReadOnlyMemory<byte>> keys)
    {
        ArgumentNullException.ThrowIfNull(keys);
        List<ReadOnlyMemory<byte>> all = [.. keys.Select(static key => new ReadOnlyMemory<byte>(key.ToArray()))];
        await ReadUnknownAsync(all).ConfigureAwait(false);
        var entries = new Entry?[all.Count];
        for (var i = 0; i < entries.Length; i++)
            entries[i] = await GetAsync(all[i]).ConfigureAwait(false);
        return entries;
    }

    /// <inheritdoc cref="GetManyAsync(IEnumerable{ReadOnlyMemory{byte}})"/>
    public ValueTask<IReadOnlyList<Entry?>> GetManyAsync(IEnumerable<string> keys)
    {
        ArgumentNullException.ThrowIfNull(keys);
        return GetManyAsync(keys.Select(static key => (ReadOnlyMemory<byte>)StrictText.Encode(key, nameof(keys))));
    }

    private bool IsKnown(ReadOnlyMemory<byte> key) =>
        _writes.ContainsKey(key) || _reads.ContainsKey(key) || _collections.ContainsKey(key) || _snapshot?.Entries.ContainsKey(key) is true;

    private async ValueTask ReadUnknownAsync(List<ReadOnlyMemory<byte>> keys)
    {
        Enter();
        using var call = new Call(this);
        var unknown = keys.Where(key => !IsKnown(key)).Distinct(KeyComparer.Instance).ToList();
        if (unknown.Count <= 1)
            return;
        try
        {
            var entries = await _client.GetManyAsync(unknown, new ReadOptions { Timeout = _retry.Left }, _cancellation).ConfigureAwait(false);
            _ownReads++;
            for (var i = 0; i < unknown.Count; i++)
            {
                CountRead(unknown[i].Length, entries[i]?.Value.Length ?? 0);
                _reads.Add(unknown[i], entries[i]);
            }

            _keysReadTogether = unknown.Count;
        }
        catch (WrongValueException)
        {
            // The single read of that key throws again, and makes the transaction depend on its kind.
        }
    }
}
