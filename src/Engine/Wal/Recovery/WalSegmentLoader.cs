using RaftKv.Engine.Encryption;
using RaftKv.Engine.Wal.Format;
using RaftKv.Engine.Wal.Index;

namespace RaftKv.Engine.Wal.Recovery;

/// <summary>Opens segments for recovery, also those with a damaged header.</summary>
/// <remarks>
/// The checksum of a frame covers cluster, node and segment number, so only the key of an encrypted segment depends on the header.
/// Invariant: a segment whose frames may have been erased together with its header is not taken for a spare one (SegmentHeaderTests).
/// </remarks>
/// <param name="stepBytes">See <see cref="WalOptions.StepBytes"/>.</param>
internal sealed class WalSegmentLoader(WalIdentity identity, KeyRing? keys, int stepBytes)
{
    private readonly WalReadBuffer _buffer = new(stepBytes);

    /// <summary>Returns a scanner for the segment; null if it is unknown what the segment has contained.</summary>
    /// <param name="followsSpare">True if the previous segment was never written, so that the log has not reached this one.</param>
    public WalScanner? Load(WalSegment segment, bool followsSpare = false)
    {
        segment.Size &= -WalFrameHeader.Sector;
        var content = _buffer.Read(segment, 0, Math.Min(segment.Size, WalSegmentHeader.Size)).ToArray();
        if (!WalSegmentHeader.Check(content, identity, segment.Number, segment.Path, keys, out var cipher))
            return LoadWithoutHeader(segment, content, followsSpare);
        segment.Cipher = cipher;
        segment.Header = content;
        // A frame is synced part by part, so a torn one has bytes in its first part. The first spare segment is still read to its end:
        // it could be the current one, whose first frames the disk has erased.
        var firstPartEnd = Math.Min(segment.Size, WalSegmentHeader.SpareBytes + (long)stepBytes);
        var isUnwritten = followsSpare && IsZeroUpTo(segment, firstPartEnd);
        return new WalScanner(segment, _buffer) { SearchEnd = isUnwritten ? WalSegmentHeader.Size : segment.Size };
    }

    private WalScanner? LoadWithoutHeader(WalSegment segment, byte[] content, bool followsSpare)
    {
        // The file was cut off, or replaced by another segment, or the key ring lacks its key.
        if (segment.Size <= WalSegmentHeader.Size || WalSegmentHeader.IsWhole(content, keys))
            return null;
        var first = _buffer.Read(segment, WalSegmentHeader.Size, WalFrameHeader.Size);
        var hasFrames = WalFrameHeader.TryDecode(first, segment.Seed, segment.Number, out _);
        var isErased = !content.AsSpan(0, WalSegmentHeader.UsedBytes).ContainsAnyExcept((byte)0);
        if (!hasFrames && (!IsZeroUpTo(segment, segment.Size) || (isErased && !followsSpare)))
            return null;
        var header = new byte[WalSegmentHeader.Size];
        var fresh = WalSegmentHeader.Encode(header, identity, segment.Number, keys);
        var old = keys is null ? null : WalSegmentHeader.CopyKey(content, header, keys);
        var isKeyLost = hasFrames && keys is not null && old is null;
        (segment.Cipher, segment.Header) = (old ?? fresh, isKeyLost ? [] : header);
        return new WalScanner(segment, _buffer) { HasNewHeader = !isKeyLost, IsKeyLost = isKeyLost };
    }

    private bool IsZeroUpTo(WalSegment segment, long end) => _buffer.SkipZeros(segment, WalSegmentHeader.Size, end) == end;
}
