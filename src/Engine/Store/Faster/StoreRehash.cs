using RaftKv.Engine.Buffers;
using RaftKv.Engine.Io;
using RaftKv.Engine.Store.Checkpoints;
using RaftKv.Engine.Store.HybridLog;

namespace RaftKv.Engine.Store.Faster;

/// <summary>
/// Chooses the size of the hash index at a start. The chains of records on disk fit a larger table, but not a smaller one. So before the table
/// shrinks, each space is written again under a new <see cref="Incarnation"/>, which no old chain contains.
/// </summary>
/// <remarks>Invariant: the last checkpoint stays valid, with its table, until the next one has the copies (StoreRehashTests).</remarks>
internal static class StoreRehash
{
    private const int BytesPerKey = 16;

    /// <summary>A table shrinks only if it is far too large for both the budget and the keys, because that costs a copy of the store.</summary>
    public static long ChooseIndexBytes(FasterStoreOptions options, StoreManifest manifest)
    {
        var needed = manifest.Keys * BytesPerKey;
        var isTooLarge = options.MaxIndexBytes > 0 && manifest.IndexBytes > 2 * Math.Max(options.MaxIndexBytes, needed);
        var bytes = Math.Max(options.IndexBytes, isTooLarge ? 0 : manifest.IndexBytes);
        while (bytes < needed && 2 * bytes <= options.MaxIndexBytes)
            bytes *= 2;
        return bytes;
    }

    /// <summary>Writes the records of a space again. No other thread may use the store.</summary>
    /// <exception cref="DiskFullException">The copies do not fit. The store must be closed.</exception>
    public static void Copy(FasterStateStore store, StoreSpace space)
    {
        using PooledBuffer last = new(), key = new(), value = new();
        for (var isFirst = true; space.Keys.TryGetNext(last.Span, exclusive: !isFirst, key, out var entry); isFirst = false)
        {
            WaitForRoom(store, StoreSpace.RecordSize(key.Length, entry.ValueLength));
            var header = store.ReadAt(entry.Address, value);
            space.Set(key.Span, entry with { Address = store.Upsert(space.Incarnation, key.Span, header, value.Span, out _) });
            last.Clear();
            last.Write(key.Span);
            key.Clear();
            value.Clear();
        }
    }

    public static DiskFullException NoSpace() => new("there is no space to copy the store for a smaller hash index");

    private static void WaitForRoom(FasterStateStore store, long bytes)
    {
        for (store.MeasureSpaceIfGrown(); ; Ambient.Sleep(TimeSpan.FromMilliseconds(1)))
        {
            store.ThrowIfFailed();
            if (store.IsShortOfSpace || !store.HasDiskSpaceForCopy(bytes))
                throw NoSpace();
            if (store.HasRoomForCopy(bytes))
                return;
            store.MakeImmutable();
        }
    }
}
