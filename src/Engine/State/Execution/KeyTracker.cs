using System.Runtime.InteropServices;
using RaftKv.Engine.State.Transactions;

namespace RaftKv.Engine.State.Execution;

/// <summary>
/// Records the keys that commands read and write while a transaction is prepared. The transaction holds these keys until it ends.
/// Invariant: every key that a result depends on is recorded, including absent ones (<c>TransactionCommandTests</c>).
/// </summary>
internal sealed class KeyTracker(KeyHolds holds)
{
    /// <summary>Bytes of the keys of the queues that a vote notes. A constant of the format.</summary>
    private const int MaxQueueBytes = 1 << 20;

    private const int KeptEntries = 1024;

    private readonly OrderedDictionary<(uint Partition, ulong Hash), UsedQueue> _queues = [];
    private readonly Dictionary<ulong, bool> _keys = [];
    private readonly List<HeldLock> _locks = [];

    // Short names in different partitions often have equal hashes.
    private readonly HashSet<(uint Partition, ulong Hash)> _lockHashes = [];
    private long _since;
    private int _queueBytes;

    /// <summary>True while a transaction is being prepared.</summary>
    public bool IsActive { get; private set; }

    /// <summary>
    /// Hash of a key that another transaction holds; null if there is none. With a conflict, the results of the commands are invalid.
    /// </summary>
    public ulong? ConflictingKey { get; private set; }

    public bool HasConflict => ConflictingKey is not null;

    /// <summary>True if a command used all keys of its partition. Transactions cannot hold a whole partition.</summary>
    public bool IsPartitionWide { get; private set; }

    /// <summary>True if a record that was read has expired since the time given to <see cref="Begin"/>.</summary>
    public bool HasExpired { get; private set; }

    /// <summary>Bytes of the names of the recorded locks.</summary>
    public long LockBytes { get; private set; }

    /// <summary>The ranges that commands have required; null if there is none.</summary>
    public RangeSet? Ranges { get; private set; }

    /// <summary>Starts recording.</summary>
    /// <param name="since">Log time of an earlier read of the same keys; 0 if there was none.</param>
    public void Begin(long since = 0)
    {
        _keys.Clear();
        _locks.Clear();
        _lockHashes.Clear();
        _queues.Clear();
        _queueBytes = 0;
        LockBytes = 0;
        Ranges = null;
        (IsActive, ConflictingKey, IsPartitionWide, HasExpired, _since) = (true, null, false, false, since);
    }

    public void End() => IsActive = false;

    /// <summary>Frees the tables of a large transaction, after its command has ended.</summary>
    public void Trim()
    {
        if (_keys.Count + _locks.Count + _queues.Count <= KeptEntries)
            return;
        Begin();
        End();
        _keys.TrimExcess();
        _locks.TrimExcess();
        _lockHashes.TrimExcess();
        _queues.TrimExcess();
    }

    /// <summary>Continues after <see cref="End"/>.</summary>
    public void Resume() => IsActive = true;

    /// <summary>Records a work queue whose receipts the end of the transaction redeems. Beyond a limit, later takes do that.</summary>
    public void NoteQueue(uint partition, ReadOnlySpan<byte> keys)
    {
        if (_queueBytes + keys.Length <= MaxQueueBytes && new UsedQueue(partition, keys.ToArray()) is var queue
            && _queues.TryAdd((partition, queue.Hash), queue))
            _queueBytes += keys.Length;
    }

    /// <summary>Records the number and the id of a new message. Returns false if the vote has too many queues.</summary>
    public bool TryReserve(uint partition, ReadOnlySpan<byte> keys, ReadOnlySpan<byte> id, QueueNumbers reserved)
    {
        NoteQueue(partition, keys);
        var queue = new UsedQueue(partition, keys.ToArray());
        if (!_queues.TryGetValue((partition, queue.Hash), out var noted))
            return false;
        _queues[(partition, queue.Hash)] = queue with { Reserved = QueueNumbers.Merge(noted.Reserved, reserved) };
        if (!id.IsEmpty)
            NoteHash(UsedQueue.HashOfId(queue.Hash, id), isExclusive: true);
        return true;
    }

    /// <summary>Records a key that the end of the transaction changes, although the vote does not hold it.</summary>
    public void NoteAddition(uint partition, ReadOnlySpan<byte> key)
    {
        var hash = HeldKey.HashOf(partition, key);
        RequireFree(hash);
        NoteHash(UsedQueue.CompletionsOf(hash), isExclusive: false);
        NoteHash(UsedQueue.AdditionsOf(hash), isExclusive: false);
    }

    public QueueNumbers? FindReserved(uint partition, ulong queue) => _queues.TryGetValue((partition, queue), out var own) ? own.Reserved : null;

    public UsedQueue[] Queues() => [.. _queues.Values];

    /// <summary>Records a key that a command reads or writes.</summary>
    /// <param name="isExclusive">True if no other request may read the key until the transaction ends.</param>
    public void NoteKey(uint partition, ReadOnlySpan<byte> key, bool isExclusive) => NoteHash(HeldKey.HashOf(partition, key), isExclusive);

    /// <summary>Records a read of a queue's first key. Only the queue's own commands know that other transactions hold some messages.</summary>
    public void NoteQueueRead(uint partition, ReadOnlySpan<byte> key)
    {
        if (HeldKey.HashOf(partition, key) is var hash && !_queues.ContainsKey((partition, hash)))
            NoteHash(UsedQueue.CompletionsOf(hash), isExclusive: true);
    }

    /// <inheritdoc cref="NoteKey"/>
    public void NoteHash(ulong hash, bool isExclusive)
    {
        RequireFree(UsedQueue.AdditionsOf(hash));
        if (isExclusive ? holds.IsHeld(hash) : holds.IsHidden(hash))
            ConflictingKey ??= hash;
        CollectionsMarshal.GetValueRefOrAddDefault(_keys, hash, out _) |= isExclusive;
    }

    /// <summary>Records a range into which no other request may write.</summary>
    public void NoteRange(uint partition, ReadOnlySpan<byte> from, ReadOnlySpan<byte> end)
    {
        if (IsActive)
            (Ranges ??= new()).Add(partition, from, end);
    }

    /// <summary>Records that a lock was read, to use it or to change it.</summary>
    public void NoteLock(uint partition, ReadOnlySpan<byte> name)
    {
        if (!_lockHashes.Add((partition, HeldKey.HashOf(partition, name))))
            return;
        _locks.Add(new HeldLock(partition, name.ToArray()));
        LockBytes += name.Length;
    }

    /// <summary>Records that a record with an expiry was read.</summary>
    public void NoteExpiry(long expireAt, long now) => HasExpired |= _since != 0 && _since <= expireAt && now > expireAt;

    /// <summary>Records that a command used all keys of its partition.</summary>
    public void NoteAll() => IsPartitionWide |= IsActive;

    /// <summary>Returns the recorded locks, each once, in the order in which they were read.</summary>
    public HeldLock[] Locks() => [.. _locks];

    /// <summary>Returns the recorded keys, each once, in the same order on every replica.</summary>
    public HeldKey[] Keys() => [.. _keys.OrderBy(k => k.Key).Select(k => new HeldKey(k.Key, k.Value))];

    private void RequireFree(ulong hash)
    {
        if (holds.IsHeld(hash))
            ConflictingKey ??= hash;
    }
}
