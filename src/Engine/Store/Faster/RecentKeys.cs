using System.Runtime.CompilerServices;
using RaftKv.Engine.Store.HybridLog;

namespace RaftKv.Engine.Store.Faster;

/// <summary>
/// The addresses of the keys that the shard's thread has used last; 0 for an absent key. So a command searches once for a record that it
/// reads, captures and writes, and commands on one collection share the search for its head. Each key has one place, chosen by its hash.
/// </summary>
/// <remarks>Invariant: each write and each tombstone of FASTER is reported to <see cref="Set"/> (ResidentRecordsTests).</remarks>
internal sealed class RecentKeys
{
    private const int Places = 128, MaxKeyBytes = 112;

    private readonly Place[] _places = [.. Enumerable.Repeat(new Place { Length = -1 }, Places)];

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public bool TryGet(uint hash, Incarnation space, ReadOnlySpan<byte> key, out long address)
    {
        ref var place = ref _places[hash % Places];
        address = place.Address;
        return place.Space == space && place.Length == key.Length && key.SequenceEqual(place.Key[..key.Length]);
    }

    public void Set(uint hash, Incarnation space, ReadOnlySpan<byte> key, long address)
    {
        if (key.Length > MaxKeyBytes)
            return;
        ref var place = ref _places[hash % Places];
        (place.Space, place.Length, place.Address) = (space, key.Length, address);
        key.CopyTo(place.Key);
    }

    private struct Place
    {
        public long Address;
        public Incarnation Space;
        public int Length;
        public KeyBytes Key;
    }

    [InlineArray(MaxKeyBytes)]
    private struct KeyBytes
    {
        private byte _first;
    }
}
