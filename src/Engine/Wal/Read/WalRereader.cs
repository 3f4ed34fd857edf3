using System.Buffers;
using RaftKv.Engine.Io;
using RaftKv.Engine.Wal.Format;
using RaftKv.Engine.Wal.Index;

namespace RaftKv.Engine.Wal.Read;

/// <summary>Reads all durable frames again from the disk, on any thread, also during writes.</summary>
/// <remarks>Invariant: a segment is pinned while it is read, so it is not reused (RereadTests).</remarks>
internal sealed class WalRereader(WalIndex index)
{
    /// <summary>About as many bytes are read for each part.</summary>
    private const int PartBytes = 1 << 20;

    /// <summary>Reads one part after the other. Segments that leave the log meanwhile are skipped.</summary>
    public IEnumerable<RereadPart> Read()
    {
        for (ulong next = 0; Pin(next) is { } segment;)
        {
            var offset = (long)WalSegmentHeader.Size;
            next = segment.Number + 1;
            for (var pinned = segment; pinned is not null;)
            {
                RereadPart part;
                bool isDone;
                try
                {
                    part = ReadPart(pinned, ref offset);
                    isDone = offset >= pinned.End;
                }
                finally
                {
                    lock (index.Gate)
                        pinned.Pins--;
                }

                if (part.Damage is not null)
                    index.AddDamage(pinned);
                yield return part;
                // The reader pauses between two parts, and the segment may be dropped meanwhile.
                pinned = isDone ? null : Pin(segment.Number);
                if (pinned?.Number != segment.Number && pinned is not null)
                {
                    lock (index.Gate)
                        pinned.Pins--;
                    pinned = null;
                }
            }
        }
    }

    /// <summary>Pins and returns the first segment from a number on; null if there is none.</summary>
    private WalSegment? Pin(ulong from)
    {
        lock (index.Gate)
        {
            var segment = index.Segments.FirstOrDefault(s => s.Number >= from);
            if (segment is not null)
                segment.Pins++;
            return segment;
        }
    }

    /// <summary>Reads frames until the part is long enough. Behind a damaged frame, it continues with the next intact header.</summary>
    private static RereadPart ReadPart(WalSegment segment, ref long offset)
    {
        var (from, end) = (offset, segment.End);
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
        var buffer = ArrayPool<byte>.Shared.Rent(Math.Max(header.BodyLength, 1));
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
            ArrayPool<byte>.Shared.Return(buffer);
        }
    }
}
