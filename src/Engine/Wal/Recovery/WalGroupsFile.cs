using RaftKv.Engine.Encryption;
using RaftKv.Engine.Io;
using RaftKv.Engine.Wal.Format;
using RaftKv.Engine.Wal.Index;
using RaftKv.Engine.Wal.Write;

namespace RaftKv.Engine.Wal.Recovery;

/// <summary>
/// File <c>wal-groups</c>: terms, votes and last entries of all groups at a frame of the log. If earlier frames are damaged, the log then lacks
/// only entries, and the checkpoints may contain those.
/// The file has the header of a segment with number 0, and one frame with the sequence number of the log's frame. For each group, the frame has
/// a hard state and a start, which names the last entry. The file is optional: a missing or damaged one is ignored.
/// </summary>
internal static class WalGroupsFile
{
    /// <summary>Name of the file. Programs of earlier versions ignore it.</summary>
    public const string Name = "wal-groups";

    private const int MaxBytes = 64 << 20;

    /// <summary>Replaces the file. The frame with this sequence number must be durable.</summary>
    /// <param name="groups">A batch from <see cref="Describe"/>.</param>
    /// <exception cref="IOException">The disk failed.</exception>
    public static void Save(IFileSystem files, string directory, WalIdentity identity, KeyRing? keys, ulong sequence, WalBatch groups)
    {
        var segment = SegmentOf(directory, identity);
        Span<byte> header = new byte[WalSegmentHeader.Size];
        segment.Cipher = WalSegmentHeader.Encode(header, identity, segment.Number, keys);
        var frame = new WalFrameEncoder(new WalIndex(), int.MaxValue).EncodeUnchecked([groups], groups.BodyLength, sequence, segment, 0);
        AtomicFile.Replace(files, segment.Path, [.. header, .. frame]);
    }

    /// <summary>Returns the records of the file; null if there is none that is intact.</summary>
    public static (ulong Sequence, List<WalRecord> Records)? Read(IFileSystem files, string directory, WalIdentity identity, KeyRing? keys)
    {
        var segment = SegmentOf(directory, identity);
        try
        {
            if (AtomicFile.Peek(files, segment.Path, MaxBytes) is not { } content
                || !WalSegmentHeader.Check(content, identity, segment.Number, segment.Path, keys, out var cipher))
                return null;
            (segment.Cipher, segment.Size) = (cipher, content.Length);
            var scanner = new WalScanner(segment, new WalReadBuffer(segment, content));
            if (!scanner.TryReadFrame(out var frame))
                return null;
            var records = new List<WalRecord>();
            for (var body = scanner.Body; !body.IsEmpty; body = body[(int)records[^1].Size..])
                records.Add(WalRecord.Decode(body));
            return (frame.Sequence, records);
        }
        catch (Exception e) when (e is IOException or InvalidDataException)
        {
            return null;
        }
    }

    /// <summary>Adds the present state of all groups to a batch.</summary>
    /// <param name="starts">True for the starts of their logs, false for their last entries.</param>
    public static void Describe(WalIndex index, bool starts, WalBatch into)
    {
        foreach (var group in index.Groups)
        {
            into.SetHardState(group.Group, group.Term, group.Vote, group.Replica);
            if (starts || group.Entries.Count == 0)
                into.SetStart(group.Group, group.Start, group.StartTerm);
            else
                into.SetStart(group.Group, group.Last, group.Entries[group.Last].Term);
        }
    }

    private static WalSegment SegmentOf(string directory, WalIdentity identity) =>
        new(0, Path.Combine(directory, Name), null!, 0, WalSegmentHeader.Seed(identity, 0));
}
