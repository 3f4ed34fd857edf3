using System.IO.Hashing;
using RaftKv.Engine;

namespace RaftKv.Hosting.Export;

/// <summary>Remembers any number of an import's keys by their 72-bit hashes, with 11 to 22 bytes for each. Not thread-safe.</summary>
internal sealed class SeenKeys
{
    // A repeated import does not meet the same collision.
    private readonly long _seed = Ambient.Random.NextInt64();

    // Tables with linear probing, in which 0 is a free slot. They grow one by one, so the memory never doubles at once.
    private readonly (ulong[]? Slots, int Count)[] _tables = new (ulong[]?, int)[256];

    /// <summary>The database is part of the input. As the seed, its difference could cancel that of two short keys.</summary>
    public UInt128 HashOf(ImportLine line) => XxHash128.HashToUInt128([(byte)line.Database, .. line.StoredKeys[0]], _seed);

    public bool Contains(UInt128 hash) => _tables[(byte)hash].Slots is { } slots && SlotOf(slots, RestOf(hash)) != 0;

    /// <summary>Adds a hash that is not contained.</summary>
    public void Add(UInt128 hash)
    {
        ref var table = ref _tables[(byte)hash];
        table.Slots ??= new ulong[4];
        if (++table.Count > table.Slots.Length / 4 * 3)
        {
            var larger = new ulong[2 * table.Slots.Length];
            foreach (var rest in table.Slots.Where(static rest => rest != 0))
                SlotOf(larger, rest) = rest;
            table.Slots = larger;
        }

        SlotOf(table.Slots, RestOf(hash)) = RestOf(hash);
    }

    private static ulong RestOf(UInt128 hash) => Math.Max(1, (ulong)(hash >> 64));

    private static ref ulong SlotOf(ulong[] slots, ulong rest)
    {
        var place = (int)(rest % (ulong)slots.Length);
        while (slots[place] != 0 && slots[place] != rest)
            place = (place + 1) % slots.Length;
        return ref slots[place];
    }
}
