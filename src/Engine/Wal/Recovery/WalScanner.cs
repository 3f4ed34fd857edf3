using System.Numerics;
using RaftKv.Engine.Io;
using RaftKv.Engine.Wal.Format;
using RaftKv.Engine.Wal.Index;

namespace RaftKv.Engine.Wal.Recovery;

/// <summary>Reads the frames of a segment from memory. Returns only frames whose header, body and position are right.</summary>
internal sealed class WalScanner(WalSegment segment, byte[] content)
{
    private byte[] _content = content;

    public WalSegment Segment { get; } = segment;

    /// <summary>Content of the segment as it was read.</summary>
    public ReadOnlySpan<byte> Content => _content;

    /// <summary>True if the segment's header is damaged, and <see cref="WalSegment.Header"/> must replace it.</summary>
    public bool HasNewHeader { get; init; }

    /// <summary>True if the segment's key was lost with its header. Frames are then returned without a <see cref="Body"/>.</summary>
    public bool IsKeyLost { get; init; }

    /// <summary>Offset at which the next frame should begin.</summary>
    public long Position { get; private set; } = WalSegmentHeader.Size;

    /// <summary>Records of the frame that <see cref="TryReadFrame"/> has returned.</summary>
    public ReadOnlySpan<byte> Body => Segment.Cipher is null ? _content.AsSpan((int)_bodyOffset, _bodyLength) : _decrypted.AsSpan(0, _bodyLength);

    /// <summary>Offset of <see cref="Body"/> in the file.</summary>
    public long BodyOffset => _bodyOffset;

    /// <summary>Records of an encrypted frame. <see cref="Content"/> stays as it was read, because recovery writes a part of it again.</summary>
    private byte[] _decrypted = [];

    private long _bodyOffset;
    private int _bodyLength;

    /// <summary>
    /// Reads the frame at <see cref="Position"/> and moves behind it. False if there is no intact frame; the position stays.
    /// </summary>
    public bool TryReadFrame(out WalFrameHeader header)
    {
        if (!TryReadHeader(Position, out header) || header.FrameSize > Segment.Size - Position)
            return false;
        var body = _content.AsSpan((int)Position + WalFrameHeader.Size, header.BodyLength);
        var seals = 0;
        if (IsKeyLost)
        {
            seals = body.Length;
        }
        else if (Segment.Cipher is { } cipher)
        {
            seals = WalEncryptedBody.SealsIn(body.Length);
            if (_decrypted.Length < body.Length)
                _decrypted = GC.AllocateUninitializedArray<byte>((int)BitOperations.RoundUpToPowerOf2((uint)body.Length));
            if (!WalEncryptedBody.TryOpen(cipher, header, body, _decrypted))
                return false;
        }
        else if (Crc32C.Compute(body) != header.BodyChecksum)
        {
            return false;
        }

        (_bodyOffset, _bodyLength) = (Position + WalFrameHeader.Size + seals, header.BodyLength - seals);
        Position += header.FrameSize;
        return true;
    }

    /// <summary>Moves to the next intact frame behind <see cref="Position"/>. False if there is none.</summary>
    public bool SkipToNextFrame()
    {
        var from = Position;
        for (Position += WalFrameHeader.Sector; Position < Segment.Size; Position += WalFrameHeader.Sector)
        {
            // A frame never begins with zeros, and most of a segment may be zero.
            var zeros = _content.AsSpan((int)Position, (int)(Segment.Size - Position)).IndexOfAnyExcept((byte)0);
            if (zeros < 0)
                break;
            Position += zeros & ~(WalFrameHeader.Sector - 1);
            var at = Position;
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
        if (Position >= Segment.Size || _content.AsSpan((int)Position, WalFrameHeader.Sector).Count((byte)0) >= WalFrameHeader.Sector - 1)
            return false;
        if (!TryReadHeader(Position, out var header) || header.FrameSize > Segment.Size - Position)
            return true;
        return WalFrameHeader.CountZeroSectors(_content.AsSpan((int)Position, (int)header.FrameSize)) <= header.ZeroSectors;
    }

    /// <summary>
    /// Returns the end of the last sector behind <see cref="Position"/> that is not zero, or <see cref="Position"/>.
    /// </summary>
    public long GetTornEnd()
    {
        if (_content.Length == 0 || Position >= Segment.Size)
            return Position;
        var last = _content.AsSpan((int)Position, (int)(Segment.Size - Position)).LastIndexOfAnyExcept((byte)0);
        return last < 0 ? Position : Math.Min(Position + (last & ~(WalFrameHeader.Sector - 1L)) + WalFrameHeader.Sector, Segment.Size);
    }

    /// <summary>Returns the buffer for reuse. No frame can be read afterwards.</summary>
    public byte[] ReleaseContent()
    {
        var released = _content;
        _content = [];
        return released;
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
            && WalFrameHeader.TryDecode(_content.AsSpan((int)position, WalFrameHeader.Size), Segment.Seed, Segment.Number, out header);
    }
}
