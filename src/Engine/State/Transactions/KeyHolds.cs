using System.Collections.Concurrent;
using System.Runtime.InteropServices;

namespace RaftKv.Engine.State.Transactions;

/// <summary>
/// Keys that the prepared transactions of a group hold. The applying thread uses it; <see cref="IsHiddenFromReaders"/> is for any thread.
/// Invariant: the held keys are exactly those of the group's prepared transactions, also after a restart or a snapshot
/// (<c>TransactionCommandTests</c>).
/// </summary>
internal sealed class KeyHolds
{
    // A power of two. Reading threads check these counters first. More counters would avoid more lookups in the set of hidden keys but use
    // more cache.
    private const int Guards = 256;

    // For each held key: the number of transactions that share it, or the negative log index of the entry that holds it exclusively.
    private readonly Dictionary<ulong, long> _keys = [];
    private readonly Dictionary<uint, (int Transactions, long Keys, long Bytes, long Elements)> _partitions = [];
    private readonly int[] _guards = new int[Guards];

    // Exclusively held keys. Only the applying thread changes the set; other threads read it.
    private readonly ConcurrentDictionary<ulong, byte> _hidden = new(concurrencyLevel: 1, capacity: 1);

    /// <summary>Another thread may read this between two checks that no entry is being applied.</summary>
    public bool Any => _keys.Count > 0 || _partitions.Count > 0;

    /// <summary>The transactions that hold ranges. Their order differs between replicas.</summary>
    public List<PreparedTransaction> RangeHolders { get; } = [];

    /// <summary>True if a transaction holds the key, so that other requests may not change it.</summary>
    public bool IsHeld(ulong key) => _keys.ContainsKey(key);

    public long CountHolders(ulong key) => _keys.GetValueOrDefault(key) is var held and >= 0 ? held : 1;

    /// <summary>True if a transaction holds the key exclusively, so that other requests may not read it.</summary>
    public bool IsHidden(ulong key) => _keys.GetValueOrDefault(key) < 0;

    /// <summary>True if an entry up to <paramref name="index"/> holds the key exclusively.</summary>
    public bool IsHiddenSince(ulong key, ulong index) => _keys.GetValueOrDefault(key) is < 0 and var held && (ulong)-held <= index;

    /// <summary>True if a prepared transaction changes the partition.</summary>
    public bool IsAnyHeld(uint partition) => _partitions.ContainsKey(partition);

    /// <summary>Growth of the partition if all prepared transactions commit.</summary>
    public (long Keys, long Bytes, long Elements) GrowthOf(uint partition) =>
        _partitions.TryGetValue(partition, out var held) ? (held.Keys, held.Bytes, held.Elements) : default;

    /// <summary>
    /// Same as <see cref="IsHidden"/>, for any thread. Call it between two checks that no entry is being applied. The answer is exact: a
    /// false positive would make a reader wait for a transaction that may be in doubt for a long time.
    /// </summary>
    public bool IsHiddenFromReaders(ulong key) => Volatile.Read(ref _guards[key & (Guards - 1)]) != 0 && _hidden.ContainsKey(key);

    /// <summary>Adds the keys of a transaction that the entry <paramref name="index"/> has prepared.</summary>
    public void Add(PreparedTransaction transaction, ulong index)
    {
        if (transaction.Ranges is not null)
            RangeHolders.Add(transaction);
        foreach (var key in transaction.Keys)
        {
            ref var held = ref CollectionsMarshal.GetValueRefOrAddDefault(_keys, key.Hash, out var exists);
            Invariant.That(key.IsExclusive ? !exists : held >= 0, $"{transaction.Vote} holds a key that another transaction holds");
            held = key.IsExclusive ? -(long)index : held + 1;
            if (!key.IsExclusive)
                continue;
            _hidden.TryAdd(key.Hash, 0);
            _guards[key.Hash & (Guards - 1)]++;
        }

        foreach (var growth in transaction.Growth)
        {
            var held = _partitions.GetValueOrDefault(growth.Partition);
            _partitions[growth.Partition] =
                (held.Transactions + 1, held.Keys + growth.Keys, held.Bytes + growth.Bytes, held.Elements + growth.Elements);
        }
    }

    public void Remove(PreparedTransaction transaction)
    {
        if (transaction.Ranges is not null)
            RangeHolders.Remove(transaction);
        foreach (var key in transaction.Keys)
        {
            if (key.IsExclusive)
            {
                _guards[key.Hash & (Guards - 1)]--;
                _hidden.TryRemove(key.Hash, out _);
            }

            if (key.IsExclusive || _keys[key.Hash] == 1)
                _keys.Remove(key.Hash);
            else
                _keys[key.Hash]--;
        }

        foreach (var growth in transaction.Growth)
        {
            var held = _partitions[growth.Partition];
            if (held.Transactions == 1)
                _partitions.Remove(growth.Partition);
            else
                _partitions[growth.Partition] =
                    (held.Transactions - 1, held.Keys - growth.Keys, held.Bytes - growth.Bytes, held.Elements - growth.Elements);
        }
    }

    public void Clear()
    {
        _keys.Clear();
        RangeHolders.Clear();
        _partitions.Clear();
        Array.Clear(_guards);
        _hidden.Clear();
    }
}
