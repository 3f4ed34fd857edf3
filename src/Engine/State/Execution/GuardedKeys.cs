using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Locks;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Execution;

/// <summary>
/// Keys of the group that locks or record sets guard, and the lock tokens that the current entry has shown. <see cref="UserKeys"/> checks
/// it before every change of a user's key.
/// </summary>
/// <remarks>
/// Invariant: an entry changes a guarded key only if it has shown a valid token for every lock that guards the key, held
/// exclusively. Expiry is exempt: it was decided by the write that set it (<c>GuardTests</c>).
/// Invariant: a guarded key never becomes a lock, which other writers could not overwrite (<c>GuardTests</c>).
/// Invariant: an entry that ends a lease gives it no further keys, because they would never be removed (<c>LeasedKeyTests</c>).
/// </remarks>
internal sealed class GuardedKeys(IGroupState state, RecordWriter records)
{
    private readonly Dictionary<uint, PartitionGuards> _partitions = [];
    private readonly Dictionary<(uint Partition, long Lease), Shown> _shown = [];

    // Number of shown tokens of each lock. An entry may show thousands of tokens and write as often.
    private readonly Dictionary<byte[], int> _shownLocks = new(BytesComparer.Instance);
    private uint _partition;

    // A partition whose shown tokens have all ended. An entry may clear it thousands of times.
    private uint? _cleared;

    // The reason for the last refusal: the lock, and the token that was shown for it, if any.
    private Shown _missing = Shown.None;

    // The prefix of the set that has caused the last refusal instead.
    private byte[]? _bypassed;

    /// <summary>True while a command of the library's own kinds runs, which may change the records of guarded sets.</summary>
    public bool PassesSets { get; set; }

    /// <summary>False if the command may change every key.</summary>
    public bool AreInForce => !Current.IsEmpty || (Current.Sets.Count > 0 && !PassesSets);

    /// <summary>Guards of the partition whose keys the command sees.</summary>
    public PartitionGuards Current { get; private set; } = PartitionGuards.None;

    /// <summary>Forgets the tokens and the refusal of the previous entry, which a replica that has restarted does not know.</summary>
    public void Begin()
    {
        _shown.Clear();
        _shownLocks.Clear();
        (_cleared, _missing, _bypassed) = (null, Shown.None, null);
    }

    public void SelectPartition(uint partition) => (_partition, Current) = (partition, Of(partition));

    public PartitionGuards Of(uint partition) =>
        _partitions.Count == 0 ? PartitionGuards.None : _partitions.GetValueOrDefault(partition, PartitionGuards.None);

    /// <summary>Allows all changes until the next <see cref="SelectPartition"/>, for a query that forgets them.</summary>
    public void IgnoreAll() => Current = PartitionGuards.None;

    /// <summary>Notes that the entry has shown the token of a lock that is held exclusively.</summary>
    public void AddShownToken(ReadOnlySpan<byte> name, ulong token)
    {
        // One command may show the same token thousands of times.
        if (IsShown(LeaseMark.Of(name, token)))
            return;
        _shown[(_partition, LeaseMark.Of(name, token))] = new Shown(name.ToArray(), token, IsHeld: true);
        Count(name, 1);
        _cleared = null;
    }

    /// <summary>
    /// Notes that the entry has ended a lease whose token it had shown. Later writes of the entry cannot depend on this lease.
    /// </summary>
    public void RemoveShownToken(long lease)
    {
        if (!IsShown(lease))
            return;
        var shown = _shown[(_partition, lease)];
        _shown[(_partition, lease)] = shown with { IsHeld = false };
        Count(shown.Lock, -1);
    }

    /// <summary>Ends all shown leases of the partition, whose keys the entry removes.</summary>
    public void RemoveAllShownTokens()
    {
        if (_cleared == _partition)
            return;
        _cleared = _partition;
        foreach (var shown in _shown.Keys.Where(s => s.Partition == _partition).ToList())
            RemoveShownToken(shown.Lease);
    }

    /// <summary>True if the entry has shown the token of this lease, and the lease belongs to the partition.</summary>
    public bool IsShown(long lease) => _shown.TryGetValue((_partition, lease), out var shown) && shown.IsHeld;

    /// <summary>
    /// Explains why a record cannot depend on a lease: the entry has ended the lease, or the lease belongs to another partition.
    /// </summary>
    public ResultStatus RefusalOf(long lease)
    {
        if (!_shown.TryGetValue((_partition, lease), out var ended))
            return ResultStatus.DifferentPartitions;
        (_missing, _bypassed) = (ended, null);
        return ResultStatus.StaleToken;
    }

    /// <summary>True if the entry may change the key.</summary>
    public bool Allows(ReadOnlySpan<byte> key)
    {
        // A custom command goes on after a refusal, so an allowed key must leave its reason.
        if (!PassesSets && Current.FindSet(key) is { } set)
        {
            _bypassed = set;
            return false;
        }

        for (var i = Current.IsEmpty ? -1 : Current.FindInnermost(key); i >= 0; i = Current.FindOuter(i))
        {
            if (!IsShown(Current.All[i]))
                return false;
        }

        return true;
    }

    /// <summary>
    /// True if the key may become a lock: the entry may change it, or the key is a lock that guards keys, perhaps itself among them.
    /// </summary>
    public bool AllowsLock(ReadOnlySpan<byte> key) => Allows(key) || Current.IsLock(key);

    /// <summary>True if the entry may remove all keys of the partition. That bypasses no record set, because its definitions go too.</summary>
    public bool AllowsAll() => Current.All.All(IsShown);

    public void WriteRefusal(PooledBuffer result, LockRecords locks)
    {
        if (_bypassed is not null)
        {
            TokenRefusal.Write(result, 0, _bypassed, 0, TokenRefusal.OfRecordSet);
            return;
        }

        locks.TryShowToken(_missing.Lock, 0, out var current);
        TokenRefusal.Write(result, 0, _missing.Lock, _missing.Token, current);
    }

    /// <summary>Writes the partition's guards, valid from the next entry on. Returns false if they are too many.</summary>
    public bool TryWrite(PartitionGuards guards, ulong revision)
    {
        using var value = new PooledBuffer();
        guards.Write(value);
        if (value.Length > PartitionGuards.MaxBytes)
            return false;
        Write(_partition, guards, revision);
        return true;
    }

    /// <summary>Sets <see cref="PartitionGuards.FirstValidToken"/> at once, for tokens that are invalid even if the entry is undone.</summary>
    public void EndTokensBelow(uint partition, ulong token, ulong revision) =>
        Write(partition, _partitions[partition] = Of(partition).WithFirstValidToken(token), revision);

    public void Load()
    {
        _partitions.Clear();
        foreach (var partition in state.Partitions)
            Load(partition);
    }

    /// <summary>Loads the guards of one partition after an entry changed them.</summary>
    public void Load(uint partition)
    {
        using var value = new PooledBuffer();
        _partitions.Remove(partition);
        if (!state.Read(new Space(partition, Keyspace.Guards), [], value, out _))
            return;
        Invariant.That(PartitionGuards.TryRead(value.Span, out var guards), $"the guards of partition {partition} are damaged");
        _partitions.Add(partition, guards);
    }

    private void Write(uint partition, PartitionGuards guards, ulong revision)
    {
        using var value = new PooledBuffer();
        guards.WriteStored(value);
        var space = new Space(partition, Keyspace.Guards);
        if (value.Length == 0)
            records.Remove(space, [], revision);
        else
            records.Write(space, [], new RecordHeader(revision, 0), value.Span);
    }

    private bool IsShown(LockGuard guard)
    {
        if (_shown.Count > 0 && _shownLocks.GetValueOrDefault(KeyOf(guard.Lock)) > 0)
            return true;
        (_missing, _bypassed) = (new Shown(guard.Lock, 0, false), null);
        return false;
    }

    private void Count(ReadOnlySpan<byte> name, int more)
    {
        var key = KeyOf(name);
        _shownLocks[key] = _shownLocks.GetValueOrDefault(key) + more;
    }

    private byte[] KeyOf(ReadOnlySpan<byte> name) => [.. BitConverter.GetBytes(_partition), .. name];

    /// <summary>A lock whose token the entry has shown, and whether its lease is still held.</summary>
    private readonly record struct Shown(byte[] Lock, ulong Token, bool IsHeld)
    {
        public static Shown None => new([], 0, false);
    }
}
