using RaftKv.Engine.Buffers;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.Io;
using RaftKv.Engine.Wal.Format;
using RaftKv.Engine.Wal.Index;

namespace RaftKv.Engine.Wal.Recovery;

/// <summary>Reads segments into memory for recovery, also those with a damaged header.</summary>
/// <remarks>
/// The checksum of a frame covers cluster, node and segment number, so only the key of an encrypted segment depends on the header.
/// Invariant: a segment whose frames may have been erased together with its header is not taken for a spare one (SegmentHeaderTests).
/// </remarks>
internal sealed class WalSegmentLoader(WalIdentity identity, KeyRing? keys)
{
    /// <summary>Buffers for the content of segments. Reused, because new memory costs more time than reading a file.</summary>
    private readonly Stack<byte[]> _buffers = new();

    /// <summary>Returns a scanner for the segment; null if it is unknown what the segment has contained.</summary>
    /// <param name="followsSpare">True if the previous segment was never written, so that the log has not reached this one.</param>
    public WalScanner? Load(WalSegment segment, bool followsSpare = false)
    {
        if (!_buffers.TryPop(out var content) || content.Length != segment.Size)
            MemoryAdvice.UseHugePages(content = GC.AllocateUninitializedArray<byte>((int)segment.Size));
        var read = ReadAll(segment.File, content);
        // The buffer contains old bytes where the file is shorter than expected.
        content.AsSpan(read).Clear();
        segment.Size = read & ~(WalFrameHeader.Sector - 1L);
        if (!WalSegmentHeader.Check(content, identity, segment.Number, segment.Path, keys, out var cipher))
            return LoadWithoutHeader(segment, content, followsSpare);
        (segment.Cipher, segment.Header) = (cipher, content[..WalSegmentHeader.Size]);
        return new WalScanner(segment, content);
    }

    /// <summary>Takes the buffer of a scanner back.</summary>
    public void Release(WalScanner scanner) => _buffers.Push(scanner.ReleaseContent());

    /// <summary>Frees the released buffers.</summary>
    public void Clear() => _buffers.Clear();

    private WalScanner? LoadWithoutHeader(WalSegment segment, byte[] content, bool followsSpare)
    {
        // The file was cut off, or replaced by another segment, or the key ring lacks its key.
        if (segment.Size <= WalSegmentHeader.Size || WalSegmentHeader.IsWhole(content, keys))
            return null;
        var frames = content.AsSpan(WalSegmentHeader.Size);
        var hasFrames = WalFrameHeader.TryDecode(frames, segment.Seed, segment.Number, out _);
        var isErased = !content.AsSpan(0, WalSegmentHeader.UsedBytes).ContainsAnyExcept((byte)0);
        if (!hasFrames && (frames.ContainsAnyExcept((byte)0) || (isErased && !followsSpare)))
            return null;
        var header = new byte[WalSegmentHeader.Size];
        var fresh = WalSegmentHeader.Encode(header, identity, segment.Number, keys);
        var old = keys is null ? null : WalSegmentHeader.CopyKey(content, header, keys);
        var isKeyLost = hasFrames && keys is not null && old is null;
        (segment.Cipher, segment.Header) = (old ?? fresh, isKeyLost ? [] : header);
        return new WalScanner(segment, content) { HasNewHeader = !isKeyLost, IsKeyLost = isKeyLost };
    }

    /// <summary>Fills the buffer from the start of a file. Parts that the disk cannot read become damage.</summary>
    private static int ReadAll(IFile file, Span<byte> content)
    {
        const int Block = 4096;
        try
        {
            return file.Read(0, content);
        }
        catch (IOException)
        {
            var length = (int)Math.Min(file.Length, content.Length);
            for (var at = 0; at < length; at += Block)
            {
                var block = content[at..Math.Min(at + Block, length)];
                try
                {
                    file.Read(at, block);
                }
                catch (IOException)
                {
                    // Zeros would look like a part that was never written.
                    block.Fill(byte.MaxValue);
                }
            }

            return length;
        }
    }
}
