using System.Buffers.Binary;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Engine.State.Locks;

/// <summary>
/// The guards of one partition, searchable by guarded key. Immutable. Stored as the only record, with an empty key, of
/// <see cref="Store.Keyspace.Guards"/>: prefix and lock (length, bytes each), ordered by prefix. From feature level 6 on,
/// <see cref="FirstValidToken"/> can follow (length, 8 bytes).
/// </summary>
/// <remarks>Invariant: prefixes are unique (<c>GuardTests</c>).</remarks>
public sealed class PartitionGuards
{
    /// <summary>Maximum encoded size. The guards move with the partition in one entry.</summary>
    public const int MaxBytes = 64 << 10;

    private readonly LockGuard[] _guards;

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

    public bool IsEmpty => _guards.Length == 0;

    /// <summary>Deliveries with a lower token precede a restore or a recovery of the partition, which has ended them.</summary>
    internal ulong FirstValidToken { get; private init; }

    /// <summary>All guards, ordered by prefix.</summary>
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

    /// <summary>Returns the index of the next outer guard, which covers the same keys, or -1.</summary>
    public int FindOuter(int guard) => _outer[guard];

    /// <summary>Returns a copy in which the guard of a prefix is replaced or removed.</summary>
    /// <param name="name">Name of the lock; null to remove the guard.</param>
    public PartitionGuards With(ReadOnlySpan<byte> prefix, byte[]? name)
    {
        var key = prefix.ToArray();
        var others = _guards.Where(g => !g.Prefix.AsSpan().SequenceEqual(key));
        return Of(name is null ? others : others.Append(new LockGuard(key, name))).WithFirstValidToken(FirstValidToken);
    }

    internal PartitionGuards WithFirstValidToken(ulong token) => token == FirstValidToken ? this : new(_guards) { FirstValidToken = token };

    /// <summary>Writes the form in which a group stores and sends the guards.</summary>
    internal void WriteStored(PooledBuffer into)
    {
        Write(into);
        Span<byte> token = stackalloc byte[sizeof(ulong)];
        BinaryPrimitives.WriteUInt64LittleEndian(token, FirstValidToken);
        if (FirstValidToken != 0)
            into.WriteBytes(token);
    }

    /// <summary>Writes the guards alone, for clients and backups.</summary>
    public void Write(PooledBuffer into)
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
        var token = 0UL;
        guards = None;
        for (var reader = new ByteReader(bytes); !reader.AtEnd;)
        {
            if (!reader.TryReadBytes(out var prefix))
                return false;
            if (reader.AtEnd && prefix.Length == sizeof(ulong) && (token = BinaryPrimitives.ReadUInt64LittleEndian(prefix)) != 0)
                break;
            if (!reader.TryReadBytes(out var name))
                return false;
            found.Add(new LockGuard(prefix.ToArray(), name.ToArray()));
        }

        guards = (found.Count == 0 ? None : Of(found)).WithFirstValidToken(token);
        return guards._guards.Length == found.Count;
    }

    private static PartitionGuards Of(IEnumerable<LockGuard> guards)
    {
        var sorted = guards.DistinctBy(g => Convert.ToHexString(g.Prefix)).ToArray();
        Array.Sort(sorted, static (a, b) => a.Prefix.AsSpan().SequenceCompareTo(b.Prefix));
        return new PartitionGuards(sorted);
    }
}
