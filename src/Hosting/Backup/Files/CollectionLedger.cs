using System.Runtime.InteropServices;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Hosting.Backup;

/// <summary>
/// Compares the large collections of one partition with their elements, for all moments of a chain in one pass. So verification finds what
/// <see cref="ElementRoutes"/> would refuse in a restore. Not thread-safe.
/// </summary>
internal sealed class CollectionLedger
{
    // Change of a collection's balance from the moment before. The changes of each collection add up to nothing.
    private readonly Dictionary<(ulong Id, int Moment), Balance> _changes = [];

    /// <summary>Adds a record that exists from one moment on, and no longer at <paramref name="end"/>.</summary>
    public void Add(in TransferredRecords record, int from, int end)
    {
        if (record.IsElement)
            Add(CollectionHead.IdOf(record.Key), new(0, -CollectionHead.CountOfElement(record), -CollectionHead.BytesOfElement(record)), from, end);
        else if (CollectionHead.TryRead(record.Header.Kind, record.Value, out var head))
            Add(head.Id, new(1, head.Count, head.Bytes), from, end);
    }

    /// <summary>Returns the moments at which a collection has several keys, or other elements than its key counts.</summary>
    public HashSet<int> FindBrokenMoments()
    {
        var (broken, balance, from) = (new HashSet<int>(), default(Balance), 0);
        foreach (var ((_, moment), change) in _changes.OrderBy(c => c.Key))
        {
            if (balance is not ({ Keys: 0 } or { Keys: 1, Count: 0, Bytes: 0 }))
                broken.UnionWith(Enumerable.Range(from, moment - from));
            (balance, from) = (balance.Plus(change, 1), moment);
        }

        return broken;
    }

    private void Add(ulong id, Balance change, int from, int end)
    {
        Book(from, 1);
        Book(end, -1);

        void Book(int moment, int sign)
        {
            ref var booked = ref CollectionsMarshal.GetValueRefOrAddDefault(_changes, (id, moment), out _);
            booked = booked.Plus(change, sign);
        }
    }

    /// <summary>Number of keys that refer to a collection, and their counts and bytes minus those of the stored elements.</summary>
    private readonly record struct Balance(int Keys, long Count, long Bytes)
    {
        public Balance Plus(Balance other, int sign) =>
            unchecked(new(Keys + (sign * other.Keys), Count + (sign * other.Count), Bytes + (sign * other.Bytes)));
    }
}
