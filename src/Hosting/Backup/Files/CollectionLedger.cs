using System.Buffers.Binary;
using System.Runtime.InteropServices;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Hosting.Backup;

/// <summary>
/// Compares the large collections of one partition with their elements, for all moments of a chain in one pass. So verification finds what
/// <see cref="ElementRoutes"/> would refuse in a restore. Not thread-safe.
/// </summary>
internal sealed class CollectionLedger(SortSpace space) : IDisposable
{
    /// <summary>Number of changes that are summed up before they are sorted.</summary>
    private const int MaxChanges = 16 << 10;

    // Change of a collection's balance from the moment before. The changes of each collection add up to nothing.
    private readonly Dictionary<(ulong Id, int Moment), CollectionShare> _changes = [];
    private readonly RecordSorter _sorted = new(space, keepsAllVersions: true);

    /// <summary>Adds a record that exists from one moment on, and no longer at <paramref name="end"/>.</summary>
    public void Add(CollectionShare share, int from, int end)
    {
        if (share == default)
            return;
        Book(from, 1);
        Book(end, -1);
        if (_changes.Count >= MaxChanges)
            SortChanges();

        void Book(int moment, int sign)
        {
            ref var booked = ref CollectionsMarshal.GetValueRefOrAddDefault(_changes, (share.Id, moment), out _);
            booked = booked.Plus(share, sign);
        }
    }

    /// <summary>Returns the moments at which a collection has several keys, or other elements than its key counts.</summary>
    public HashSet<int> FindBrokenMoments(CancellationToken cancellationToken)
    {
        SortChanges();
        using var change = new PooledBuffer();
        var (broken, balance) = (new HashSet<int>(), default(CollectionShare));
        // The last moment of a collection comes first, so each change is taken back.
        for (var end = 0; _sorted.MoveNext(cancellationToken); end = _sorted.Version)
        {
            if (balance is not ({ Keys: 0 } or { Keys: 1, Count: 0, Bytes: 0 }))
                broken.UnionWith(Enumerable.Range(_sorted.Version, end - _sorted.Version));
            change.Clear();
            _sorted.CopyValueTo(change);
            balance = balance.Plus(MemoryMarshal.Read<CollectionShare>(change.Span), -1);
        }

        return broken;
    }

    public void Dispose() => _sorted.Dispose();

    private void SortChanges()
    {
        Span<byte> key = stackalloc byte[sizeof(ulong)];
        foreach (var ((id, moment), change) in _changes)
        {
            BinaryPrimitives.WriteUInt64BigEndian(key, id);
            _sorted.Add(key, moment, MemoryMarshal.AsBytes<CollectionShare>([change]));
        }

        _changes.Clear();
    }
}

/// <summary>Number of keys that refer to a large collection, and their counts and bytes minus those of the stored elements.</summary>
internal readonly record struct CollectionShare(ulong Id, long Keys, long Count, long Bytes)
{
    /// <summary>Returns the share of a record; the default if it belongs to no large collection.</summary>
    public static CollectionShare Of(in TransferredRecords record) =>
        record.IsElement ? new(CollectionHead.IdOf(record.Key), 0, -CollectionHead.CountOfElement(record), -CollectionHead.BytesOfElement(record))
        : CollectionHead.TryRead(record.Header.Kind, record.Value, out var head) ? new(head.Id, 1, head.Count, head.Bytes)
        : default;

    public CollectionShare Plus(CollectionShare other, int sign) =>
        unchecked(new(other.Id, Keys + (sign * other.Keys), Count + (sign * other.Count), Bytes + (sign * other.Bytes)));
}
