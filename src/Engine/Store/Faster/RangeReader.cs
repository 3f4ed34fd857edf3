using System.Runtime.CompilerServices;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store.HybridLog;
using RaftKv.Engine.Store.Keys;

namespace RaftKv.Engine.Store.Faster;

/// <summary>
/// Walks the leaves of a <see cref="KeyIndex"/> while the shard's thread may change them. The index checks all bounds, so a half-changed node
/// causes a wrong entry or an exception, and nothing worse. The count of changes shows both.
/// </summary>
/// <remarks>Invariant: only entries of an unchanged index are returned, so no wrong address is ever read (DirectScanTests).</remarks>
internal sealed class RangeReader(
    FasterGroupState group, Space name, StoreSpace space, RecordCopier copier, KeyIndex.Cursor cursor, int changes, bool isReverse) : IRangeReader
{
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private bool IsUnchanged() => space.Keys.Changes.IsUnchangedSince(changes);

    /// <summary>Returns null if the space is being changed.</summary>
    public static RangeReader? TryOpen(
        FasterGroupState group, Space name, StoreSpace space, RecordCopier copier, ReadOnlySpan<byte> from, bool exclusive, bool isReverse)
    {
        var keys = space.Keys;
        var changes = keys.Changes.Ended;
        try
        {
            if (!keys.Changes.IsUnchangedSince(changes))
                return null;
            var first = isReverse ? keys.Before(from) : exclusive ? keys.After(from) : keys.From(from);
            return new RangeReader(group, name, space, copier, first, changes, isReverse);
        }
        catch (Exception) when (!keys.Changes.IsUnchangedSince(changes))
        {
            return null;
        }
    }

    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    public bool TryListNext(PooledBuffer keys, out DiskRecord record)
    {
        record = default;
        try
        {
            if (!cursor.IsValid || !IsUnchanged())
                return false;
            var entry = isReverse ? cursor.ReadBackward(keys) : cursor.Read(keys);
            record = new DiskRecord(entry.Address, entry.ValueLength, new ListedKey(entry.ExpireAt, entry.Kind));
            return IsUnchanged();
        }
        catch (Exception) when (!IsUnchanged())
        {
            return false;
        }
    }

    public bool TryCount(ReadOnlySpan<byte> end, int maxKeys, ref KeyTally tally, PooledBuffer last)
    {
        try
        {
            cursor.Count(end, maxKeys, ref tally, last);
            return IsUnchanged() && group.FindPublished(name) == space;
        }
        catch (Exception) when (!IsUnchanged())
        {
            return false;
        }
    }

    // Compaction changes the index before it frees a live record. It frees those of a dropped space without a change.
    public bool TryCopy(Span<RecordCopy> records, Span<byte> into, int maxWork) =>
        IsUnchanged() && copier.TryCopy(records, into, maxWork) && IsUnchanged() && group.FindPublished(name) == space;
}
