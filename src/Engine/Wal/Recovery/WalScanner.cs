using RaftKv.Engine.Io;
using RaftKv.Engine.Wal.Format;
using RaftKv.Engine.Wal.Index;

namespace RaftKv.Engine.Wal.Recovery;

/// <summary>Reads the frames of a segment. Returns only frames whose header, body and position are right.</summary>
internal sealed class WalScanner(WalSegment segment, WalReadBuffer buffer)
{
    private int _bodyLength;

    public WalSegment Segment { get; } = segment;

    /// <summary>Offset from which the segment is known to be unwritten.</summary>
    public long SearchEnd { get; init; } = segment.Size;

    /// <summary>True if the segment's header is damaged, and <see cref="WalSegment.Header"/> must replace it.</summary>
    public bool HasNewHeader { get; init; }

    /// <summary>True if the segment's key was lost with its header. Frames are then returned without a <see cref="Body"/>.</summary>
    public bool IsKeyLost { get; init; }

    /// <summary>Offset at which the next frame should begin.</summary>
    public long Position { get; private set; } = WalSegmentHeader.Size;

    /// <summary>Records of the frame that <see cref="TryReadFrame"/> has returned, until any scanner of the buffer reads again.</summary>
    public ReadOnlySpan<byte> Body => Segment.Cipher is null ? buffer.Read(Segment, BodyOffset, _bodyLength) : buffer.GetDecrypted(_bodyLength);

    /// <summary>Offset of <see cref="Body"/> in the file.</summary>
    public long BodyOffset { get; private set; }

    /// <summary>
    /// End of the last sector behind <see cref="Position"/> that is not zero, or <see cref="Position"/>. Valid after
    /// <see cref="SkipToNextFrame"/> has returned false.
    /// </summary>
    public long TornEnd { get; private set; }

    /// <summary>
    /// Reads the frame at <see cref="Position"/> and moves behind it. False if there is no intact frame; the position stays.
    /// </summary>
    public bool TryReadFrame(out WalFrameHeader header)
    {
        if (!TryReadHeader(Position, out header) || header.FrameSize > Segment.Size - Position)
            return false;
        var body = buffer.Read(Segment, Position, header.FrameSize).Slice(WalFrameHeader.Size, header.BodyLength);
        var seals = 0;
        if (IsKeyLost)
        {
            seals = body.Length;
        }
        else if (Segment.Cipher is { } cipher)
        {
            seals = WalEncryptedBody.SealsIn(body.Length);
            if (!WalEncryptedBody.TryOpen(cipher, header, body, buffer.GetDecrypted(body.Length)))
                return false;
        }
        else if (Crc32C.Compute(body) != header.BodyChecksum)
        {
            return false;
        }

        BodyOffset = Position + WalFrameHeader.Size + seals;
        _bodyLength = header.BodyLength - seals;
        Position += header.FrameSize;
        return true;
    }

    /// <summary>Moves to the next intact frame behind <see cref="Position"/>. False if there is none.</summary>
    public bool SkipToNextFrame()
    {
        var from = Position;
        TornEnd = from;
        // A frame never begins with zeros, and most of a segment may be zero.
        while (buffer.SkipZeros(Segment, TornEnd, SearchEnd) is var found && found < SearchEnd)
        {
            var at = found & -WalFrameHeader.Sector;
            Position = at;
            TornEnd = at + WalFrameHeader.Sector;
            if (!TryReadFrame(out _))
                continue;
            Position = at;
            return true;
        }

        Position = from;
        return false;
    }

    /// <summary>
    /// True if the bytes at <see cref="Position"/> cannot come from a torn write. Sectors that were not written are
    /// zero, and a device writes a sector whole or not at all. So these cases are damage:
    /// 1. a first sector that is neither an intact header nor zero, apart from one byte: a header has many more;
    /// 2. a wrong body with no more zero sectors than the header counts.
    /// </summary>
    public bool IsCertainlyDamaged()
    {
        if (Position >= Segment.Size || buffer.Read(Segment, Position, WalFrameHeader.Sector).Count((byte)0) >= WalFrameHeader.Sector - 1)
            return false;
        if (!TryReadHeader(Position, out var header) || header.FrameSize > Segment.Size - Position)
            return true;
        return WalFrameHeader.CountZeroSectors(buffer.Read(Segment, Position, header.FrameSize)) <= header.ZeroSectors;
    }

    /// <summary>Writes an intact frame again. Checks it once more, because the kernel may have dropped pages that never reached the disk.</summary>
    /// <exception cref="IOException">The frame has changed, or the disk failed.</exception>
    public void RewriteFrame(long offset, int length)
    {
        var again = new WalScanner(Segment, buffer) { Position = offset, IsKeyLost = IsKeyLost };
        if (!again.TryReadFrame(out _))
            throw new IOException($"The frame at offset {offset} of {Segment.Path} changed while the log was read.");
        Segment.File.Write(offset, buffer.Read(Segment, offset, length));
    }

    /// <summary>Overwrites the file with zeros from <see cref="Position"/> to <paramref name="end"/>.</summary>
    public void WriteZeros(long end)
    {
        var zeros = new byte[Math.Min(end - Position, 1 << 20)];
        for (var offset = Position; offset < end; offset += zeros.Length)
            Segment.File.Write(offset, zeros.AsSpan(0, (int)Math.Min(zeros.Length, end - offset)));
    }

    private bool TryReadHeader(long position, out WalFrameHeader header)
    {
        header = default;
        return position + WalFrameHeader.Size <= Segment.Size
            && WalFrameHeader.TryDecode(buffer.Read(Segment, position, WalFrameHeader.Size), Segment.Seed, Segment.Number, out header);
    }
}
