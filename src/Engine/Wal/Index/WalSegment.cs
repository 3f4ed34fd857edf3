using RaftKv.Engine.Encryption;
using RaftKv.Engine.Io;
using RaftKv.Engine.Wal.Format;

namespace RaftKv.Engine.Wal.Index;

/// <summary>
/// A file of the log. <see cref="WalIndex"/> owns the counters, and its lock guards them. <see cref="End"/> belongs to
/// the writing thread.
/// </summary>
/// <remarks>Invariant: while <see cref="Pins"/> is above 0, the file is neither reused nor closed (LogCompactionTests).</remarks>
internal sealed class WalSegment(ulong number, string path, IFile file, long size, uint seed)
{
    /// <summary>Offsets of the frames in sectors, for an encrypted segment. The list guards itself.</summary>
    private readonly List<uint> _frames = [];

    public ulong Number { get; } = number;

    public string Path { get; } = path;

    public IFile File { get; } = file;

    /// <summary>Bytes of the file.</summary>
    public long Size { get; set; } = size;

    /// <summary>Start value of the frame checksums.</summary>
    public uint Seed { get; } = seed;

    /// <summary>Encrypts the frames; null for a plain segment.</summary>
    public FileCipher? Cipher { get; set; }

    /// <summary>The header as the file must have it; empty if it was lost with the segment's key.</summary>
    public byte[] Header { get; set; } = [];

    /// <summary>Offset of the next frame.</summary>
    public long End { get; set; } = WalSegmentHeader.Size;

    /// <summary>Number of live records in the segment.</summary>
    public long LiveRecords { get; set; }

    /// <summary>Bytes of the live records.</summary>
    public long LiveBytes { get; set; }

    /// <summary>Number of readers that use the file.</summary>
    public int Pins { get; set; }

    /// <summary>Returns the bytes of a frame with records of this length, padding included.</summary>
    public long FrameSizeOf(long recordBytes) => WalFrameHeader.FrameSizeOf(recordBytes + SealsOf(recordBytes));

    /// <summary>Returns the bytes between the header of a frame and records of this length.</summary>
    public long SealsOf(long recordBytes) => Cipher is null ? 0 : WalEncryptedBody.SealsOf(recordBytes);

    /// <summary>Notes the offset of a durable frame, the last one so far.</summary>
    public void AddFrame(long offset)
    {
        if (Cipher is null)
            return;
        lock (_frames)
            _frames.Add((uint)(offset / WalFrameHeader.Sector));
    }

    /// <summary>Forgets all frames.</summary>
    public void ClearFrames() => _frames.Clear();

    /// <summary>Returns the offset of the frame that contains an offset, or of the first frame. Null if there is none. Any thread.</summary>
    public long? FindFrame(long offset)
    {
        lock (_frames)
            return OffsetOf(Math.Max(0, IndexAfter(offset) - 1));
    }

    /// <summary>Returns the offset of the frame behind the one at this offset. Null if there is none. Any thread.</summary>
    public long? FindFrameAfter(long offset)
    {
        lock (_frames)
            return OffsetOf(IndexAfter(offset));
    }

    /// <summary>Returns the index of the first frame behind an offset.</summary>
    private int IndexAfter(long offset)
    {
        var index = _frames.BinarySearch((uint)(offset / WalFrameHeader.Sector));
        return index < 0 ? ~index : index + 1;
    }

    private long? OffsetOf(int index) => index < _frames.Count ? _frames[index] * (long)WalFrameHeader.Sector : null;
}
