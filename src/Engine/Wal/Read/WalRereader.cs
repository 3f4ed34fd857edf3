using RaftKv.Engine.Buffers;
using RaftKv.Engine.Io;
using RaftKv.Engine.Wal.Format;
using RaftKv.Engine.Wal.Index;

namespace RaftKv.Engine.Wal.Read;

/// <summary>Reads the headers of all segments and all durable frames again from the disk, on any thread, also during writes.</summary>
/// <remarks>
/// Invariant: a segment is pinned while it is read, so it is not reused (RereadTests).
/// Invariant: a pass ends where the log ended at its beginning, however fast the log grows (RereadTests).
/// </remarks>
/// <param name="getSpares">Returns the spare segments.</param>
/// <param name="tryRepairSpare">Requests the repair of a spare segment; false if it has become a part of the log.</param>
internal sealed class WalRereader(WalIndex index, Func<WalSegment[]> getSpares, Func<WalSegment, bool> tryRepairSpare)
{
    /// <summary>About as many bytes are read for each part.</summary>
    private const int PartBytes = 1 << 20;

    /// <summary>Reads one part after the other. Segments that leave the log meanwhile are skipped.</summary>
    public IEnumerable<RereadPart> Read()
    {
        List<(WalSegment Segment, long End)> segments;
        lock (index.Gate)
            segments = [.. index.Segments.Select(s => (s, s.End))];
        foreach (var (segment, end) in segments)
        {
            for (var offset = 0L; offset < end && TryPin(segment);)
            {
                RereadPart part;
                try
                {
                    part = offset == 0 ? ReadHeader(segment, WalSegmentHeader.Size) : ReadFrames(segment, offset, end);
                }
                finally
                {
                    Unpin(segment);
                }

                offset += part.Bytes;
                if (part.Damage is not null)
                    index.AddDamage(segment);
                yield return part;
            }
        }

        foreach (var spare in getSpares().Where(TryPin))
        {
            RereadPart part;
            try
            {
                part = ReadHeader(spare, (int)Math.Min(spare.Size, WalSegmentHeader.SpareBytes));
            }
            finally
            {
                Unpin(spare);
            }

            if (part.Damage is null || tryRepairSpare(spare))
                yield return part with { IsRestored = true };
        }
    }

    /// <summary>Pins a segment. False if it has left the log.</summary>
    private bool TryPin(WalSegment segment)
    {
        lock (index.Gate)
        {
            if (segment.Number < index.Segments[0].Number)
                return false;
            segment.Pins++;
            return true;
        }
    }

    private void Unpin(WalSegment segment)
    {
        lock (index.Gate)
            segment.Pins--;
    }

    /// <summary>Reads the header, and zeros up to a length. A start can do without the header of a plain segment.</summary>
    private static RereadPart ReadHeader(WalSegment segment, int length)
    {
        using var reader = new ReadAhead(segment.File, 0, length);
        var bytes = new byte[length];
        var isIntact = reader.TryRead(0, bytes)
            && segment.Header.AsSpan().StartsWith(bytes.AsSpan(0, WalSegmentHeader.UsedBytes))
            && !bytes.AsSpan(WalSegmentHeader.Size).ContainsAnyExcept((byte)0);
        return new RereadPart(length, isIntact ? null : $"the header of {segment.Path} is damaged") { IsRestored = segment.Cipher is null };
    }

    /// <summary>Reads frames until the part is long enough. Behind a damaged frame, it continues with the next intact header.</summary>
    private static RereadPart ReadFrames(WalSegment segment, long from, long end)
    {
        var offset = from;
        using var reader = new ReadAhead(segment.File, from, (int)Math.Clamp(end - from, 0, PartBytes));
        string? damage = null;
        Span<byte> head = stackalloc byte[WalFrameHeader.Size];
        while (offset < end && offset - from < PartBytes)
        {
            if (IsIntact(segment, reader, offset, head, out var size))
            {
                offset += size;
                continue;
            }

            damage ??= $"the frame at offset {offset} of {segment.Path} is damaged";
            offset += WalFrameHeader.Sector;
            while (offset < end && !IsHeader(segment, reader, offset, head, out _))
                offset += WalFrameHeader.Sector;
        }

        return new RereadPart(offset - from, damage);
    }

    private static bool IsHeader(WalSegment segment, ReadAhead reader, long offset, Span<byte> head, out WalFrameHeader header)
    {
        header = default;
        return reader.TryRead(offset, head)
            && WalFrameHeader.TryDecode(head, segment.Seed, segment.Number, out header) && header.FrameSize <= segment.Size - offset;
    }

    private static bool IsIntact(WalSegment segment, ReadAhead reader, long offset, Span<byte> head, out long size)
    {
        size = 0;
        if (!IsHeader(segment, reader, offset, head, out var header))
            return false;
        size = header.FrameSize;
        var buffer = PooledArrays.Rent(Math.Max(header.BodyLength, 1));
        try
        {
            var body = buffer.AsSpan(0, header.BodyLength);
            if (!reader.TryRead(offset + WalFrameHeader.Size, body))
                return false;
            return segment.Cipher is { } cipher
                ? WalEncryptedBody.TryOpen(cipher, header, body, new byte[body.Length]) : Crc32C.Compute(body) == header.BodyChecksum;
        }
        finally
        {
            PooledArrays.Return(buffer);
        }
    }
}
