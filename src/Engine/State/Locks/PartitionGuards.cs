using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Engine.State.Locks;

/// <summary>
/// The guards of one partition, searchable by guarded key. Immutable. Stored as the only record, with an empty key, of
/// <see cref="Store.Keyspace.Guards"/>: prefix and lock (length, bytes each), ordered by prefix. From feature level 6 on,
/// a last element can follow (length, bytes). It has <see cref="FirstValidToken"/> (8), and from level 7 on the
/// <see cref="Sets"/> (length, bytes each).
/// </summary>
/// <remarks>Invariant: prefixes are unique (<c>GuardTests</c>).</remarks>
public sealed class PartitionGuards
{
    /// <summary>Maximum encoded size. The guards move with the partition in one entry.</summary>
    public const int MaxBytes = 64 << 10;

    /// <summary>Maximum number of <see cref="Sets"/>. Each write compares its key with all of them.</summary>
    public const int MaxSets = 256;

    /// <summary>Feature level from which there are <see cref="Sets"/>.</summary>
    public const int SetsLevel = 7;

    /// <summary>Feature level from which there is a <see cref="FirstValidToken"/>.</summary>
    private const int TokenLevel = 6;

    private static readonly Comparer<byte[]> ByBytes = Comparer<byte[]>.Create(static (a, b) => a.AsSpan().SequenceCompareTo(b));

    private readonly LockGuard[] _guards;
    private byte[][] _sets = [];

    // For each guard, the index of the next shorter guard that covers the same keys, or -1.
    private readonly int[] _outer;

    private PartitionGuards(LockGuard[] guards)
    {
        _guards = guards;
        _outer = new int[guards.Length];
        for (var i = 0; i < guards.Length; i++)
        {
            var outer = i - 1;
            while (outer >= 0 && !guards[i].Prefix.AsSpan().StartsWith(guards[outer].Prefix))
                outer = _outer[outer];
            _outer[i] = outer;
        }
    }

    public static PartitionGuards None { get; } = new([]);

    /// <summary>True if no lock guards any keys.</summary>
    public bool IsEmpty => _guards.Length == 0;

    /// <summary>Prefixes of the guarded record sets, in their order.</summary>
    public IReadOnlyList<byte[]> Sets => _sets;

    /// <summary>Deliveries with a lower token precede a restore or a recovery of the partition, which has ended them.</summary>
    internal ulong FirstValidToken { get; private set; }

    /// <summary>Feature level that a group needs for these guards.</summary>
    internal int Level => _sets.Length > 0 ? SetsLevel : FirstValidToken != 0 ? TokenLevel : FeatureLevel.First;

    /// <summary>All guards of locks, ordered by prefix.</summary>
    public IReadOnlyList<LockGuard> All => _guards;

    /// <summary>Returns the index of the guard with the longest matching prefix, or -1.</summary>
    public int FindInnermost(ReadOnlySpan<byte> key)
    {
        // A matching prefix sorts before the key, and every guard between the two begins with that prefix. So the last guard before the key
        // matches, or one of its outer guards does.
        var (from, to) = (0, _guards.Length);
        while (from < to)
        {
            var middle = (from + to) / 2;
            if (_guards[middle].Prefix.AsSpan().SequenceCompareTo(key) <= 0)
                from = middle + 1;
            else
                to = middle;
        }

        var found = from - 1;
        while (found >= 0 && !key.StartsWith(_guards[found].Prefix))
            found = _outer[found];
        return found;
    }

    /// <summary>True if a lock with this name guards keys.</summary>
    public bool IsLock(ReadOnlySpan<byte> name)
    {
        foreach (var guard in _guards)
        {
            if (name.SequenceEqual(guard.Lock))
                return true;
        }

        return false;
    }

    /// <summary>Returns the prefix of a guarded record set to which the key belongs; null for none.</summary>
    public byte[]? FindSet(ReadOnlySpan<byte> key)
    {
        foreach (var prefix in _sets)
        {
            if (key.StartsWith(prefix))
                return prefix;
        }

        return null;
    }

    public bool HasSet(ReadOnlySpan<byte> prefix) => Array.BinarySearch(_sets, prefix.ToArray(), ByBytes) >= 0;

    /// <summary>Returns a copy in which the guard of a record set is added or removed.</summary>
    public PartitionGuards WithSet(ReadOnlySpan<byte> prefix, bool isGuarded)
    {
        byte[][] changed = [prefix.ToArray()];
        var sets = isGuarded ? _sets.Union(changed, BytesComparer.Instance) : _sets.Except(changed, BytesComparer.Instance);
        return With([.. sets.Order(ByBytes)], FirstValidToken);
    }

    /// <summary>Returns the index of the next outer guard, which covers the same keys, or -1.</summary>
    public int FindOuter(int guard) => _outer[guard];

    /// <summary>Returns a copy in which the guard of a prefix is replaced or removed.</summary>
    /// <param name="name">Name of the lock; null to remove the guard.</param>
    public PartitionGuards With(ReadOnlySpan<byte> prefix, byte[]? name)
    {
        var key = prefix.ToArray();
        var others = _guards.Where(g => !g.Prefix.AsSpan().SequenceEqual(key));
        return Of(name is null ? others : others.Append(new LockGuard(key, name))).With(_sets, FirstValidToken);
    }

    internal PartitionGuards WithFirstValidToken(ulong token) => With(_sets, token);

    /// <summary>Writes the form in which a group stores and sends the guards.</summary>
    internal void WriteStored(PooledBuffer into)
    {
        WriteLocks(into);
        if (Level == FeatureLevel.First)
            return;
        using var last = new PooledBuffer();
        last.WriteUInt64(FirstValidToken);
        foreach (var prefix in _sets)
            last.WriteBytes(prefix);
        into.WriteBytes(last.Span);
    }

    /// <summary>Writes the guards of locks and sets alone, for backups.</summary>
    public void Write(PooledBuffer into) => WithFirstValidToken(0).WriteStored(into);

    /// <summary>Writes the guards of locks, which clients of every version can read.</summary>
    internal void WriteLocks(PooledBuffer into)
    {
        foreach (var guard in _guards)
        {
            into.WriteBytes(guard.Prefix);
            into.WriteBytes(guard.Lock);
        }
    }

    public static bool TryRead(ReadOnlySpan<byte> bytes, out PartitionGuards guards)
    {
        var found = new List<LockGuard>();
        var last = None;
        guards = None;
        for (var reader = new ByteReader(bytes); !reader.AtEnd;)
        {
            if (!reader.TryReadBytes(out var prefix))
                return false;
            if (reader.AtEnd && TryReadLast(new ByteReader(prefix), out last))
                break;
            if (!reader.TryReadBytes(out var name))
                return false;
            found.Add(new LockGuard(prefix.ToArray(), name.ToArray()));
        }

        guards = (found.Count == 0 ? None : Of(found)).With(last._sets, last.FirstValidToken);
        return guards._guards.Length == found.Count;
    }

    private static bool TryReadLast(ByteReader last, out PartitionGuards guards)
    {
        guards = None;
        var sets = new List<byte[]>();
        if (!last.TryReadUInt64(out var token))
            return false;
        while (!last.AtEnd)
        {
            if (!last.TryReadBytes(out var prefix) || prefix.SequenceCompareTo(sets.LastOrDefault()) <= 0)
                return false;
            sets.Add(prefix.ToArray());
        }

        guards = None.With([.. sets], token);
        return guards.Level != FeatureLevel.First;
    }

    private static PartitionGuards Of(IEnumerable<LockGuard> guards)
    {
        var sorted = guards.DistinctBy(g => Convert.ToHexString(g.Prefix)).ToArray();
        Array.Sort(sorted, static (a, b) => a.Prefix.AsSpan().SequenceCompareTo(b.Prefix));
        return new PartitionGuards(sorted);
    }

    private PartitionGuards With(byte[][] sets, ulong token) =>
        token == FirstValidToken && sets.SequenceEqual(_sets) ? this : new(_guards) { _sets = sets, FirstValidToken = token };
}
