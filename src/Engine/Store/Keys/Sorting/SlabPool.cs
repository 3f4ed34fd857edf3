using System.Collections.Concurrent;

namespace RaftKv.Engine.Store.Keys;

/// <summary>Passes the arrays of sorted runs on to the leaves that are built from them, so that no key is in memory twice. Thread-safe.</summary>
internal sealed class SlabPool
{
    /// <summary>Three quarters of the largest leaf. A full leaf of this size grows with the next key, where the largest one would double.</summary>
    public const int SlabBytes = 3072;

    private readonly ConcurrentQueue<byte[]> _free = [];

    /// <summary>Returns an array with any content.</summary>
    public byte[] Rent(int minBytes = SlabBytes) =>
        minBytes <= SlabBytes && _free.TryDequeue(out var slab) ? slab : SpareSlabs.Rent(Math.Max(minBytes, SlabBytes));

    /// <summary>Like <see cref="Rent"/>, for bytes to which none are added. Long keys could leave half of each array unused.</summary>
    public byte[] CopyOf(ReadOnlySpan<byte> bytes)
    {
        var slab = Fills(bytes.Length) ? Rent(bytes.Length) : new byte[bytes.Length];
        bytes.CopyTo(slab);
        return slab;
    }

    public static bool Fills(int bytes) => bytes >= SlabBytes / 16 * 15;

    public void Return(byte[] slab)
    {
        if (slab.Length == SlabBytes)
            _free.Enqueue(slab);
    }
}
