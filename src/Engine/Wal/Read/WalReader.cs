using System.Buffers;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Wal.Format;
using RaftKv.Engine.Wal.Index;

namespace RaftKv.Engine.Wal.Read;

/// <summary>Reads entries from the segments, on any thread, also during a write.</summary>
/// <remarks>
/// Invariant: an entry is returned only if its checksum is right and group, index and term match the index (LogDamageTests).
/// Invariant: a segment is pinned while it is read, so it is not reused (LogCompactionTests).
/// </remarks>
internal sealed class WalReader(WalIndex index)
{
    /// <summary>See <c>WriteAheadLog.Read</c>.</summary>
    public void Read(uint group, ulong first, ulong last, long maxBytes, List<WalEntry> into)
    {
        ArgumentNullException.ThrowIfNull(into);
        for (var next = first; next <= last;)
        {
            var taken = ReadRun(group, next, last, maxBytes, next == first, into, out var bytes);
            if (taken == 0)
                return;
            next += taken;
            maxBytes -= bytes;
        }
    }

    /// <summary>Returns the header of a record after checking that it is the one in the index.</summary>
    /// <exception cref="WalDamagedException">The record is damaged.</exception>
    public static WalRecord Verify(ReadOnlySpan<byte> record, WalSegment segment, in WalEntryLocation location, uint group, ulong number)
    {
        if (record.Length == location.Size && WalRecord.IsIntact(record, location.Length))
        {
            var head = WalRecord.Decode(record);
            if (head.Type is WalRecordType.Entry or WalRecordType.Copy && head.Group == group && head.Index == number && head.Term == location.Term)
                return head;
        }

        throw new WalDamagedException(
            $"Entry {number} of group {group} at offset {location.Offset} of segment {segment.Number} is damaged.");
    }

    /// <summary>Reads consecutive entries of one segment with small gaps between them.</summary>
    private ulong ReadRun(uint group, ulong first, ulong last, long maxBytes, bool atLeastOne, List<WalEntry> into, out long bytes)
    {
        const long MaxRun = 1 << 20;
        bytes = 0;
        ulong count = 0;
        WalSegment segment;
        long from, end;
        WalEntryLocation[] locations;
        lock (index.Gate)
        {
            if (first > last || !index.TryGet(group, out var log) || !log.Entries.Contains(first) || !log.Entries.Contains(last))
                throw new ArgumentOutOfRangeException(nameof(first), $"The log does not hold entries {first} to {last} of group {group}.");
            var start = log.Entries[first];
            segment = index.GetSegment(start.Segment);
            (from, end) = (start.Offset, start.Offset);
            locations = ArrayPool<WalEntryLocation>.Shared.Rent((int)Math.Min(last - first + 1, 4096));
            while (first + count <= last && (int)count < locations.Length)
            {
                var location = log.Entries[first + count];
                var mustTake = atLeastOne && count == 0;
                if (location.Segment != start.Segment || location.Offset < end)
                    break;
                if (!mustTake && bytes + location.Length > maxBytes)
                    break;
                // Many groups share a segment. Past a wide gap, a separate read is cheaper.
                if (count > 0 && (location.Offset + location.Size - from > MaxRun || location.Offset - end > 64 << 10))
                    break;
                locations[count++] = location;
                bytes += location.Length;
                end = location.Offset + location.Size;
            }

            segment.Pins++;
        }

        byte[] buffer = [];
        try
        {
            buffer = PooledArrays.Rent((int)Math.Max(end - from, 1));
            var read = WalRecordBytes.Read(segment, from, buffer.AsSpan(0, (int)(end - from)));
            for (ulong i = 0; i < count; i++)
            {
                var location = locations[i];
                var at = (int)(location.Offset - from);
                var record = at + location.Size <= read ? buffer.AsSpan(at, (int)location.Size) : default;
                var head = Verify(record, segment, location, group, first + i);
                var payload = PooledArrays.Allocate(head.Length);
                record.Slice(WalRecord.HeadSize, head.Length).CopyTo(payload);
                into.Add(new WalEntry(head.Index, head.Term, head.Kind, head.Timestamp, payload));
            }
        }
        catch (IOException e)
        {
            index.AddDamage(segment);
            if (e is WalDamagedException)
                throw;
            throw new WalDamagedException(
                $"Entries {first} to {first + count - 1} of group {group} in segment {segment.Number} cannot be read: {e.Message}", e);
        }
        finally
        {
            PooledArrays.Return(buffer);
            ArrayPool<WalEntryLocation>.Shared.Return(locations);
            lock (index.Gate)
                segment.Pins--;
        }

        return count;
    }
}
