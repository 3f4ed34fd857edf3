using System.Numerics;
using System.Runtime.CompilerServices;
using RaftKv.Engine.Encryption;

namespace RaftKv.Engine.Wal;

/// <summary>Options of the write-ahead log. The defaults suit a node with a few hundred groups on a local disk.</summary>
public sealed record WalOptions
{
    /// <summary>Bytes of a segment: a multiple of 4,096, from 8 KiB to 1 GiB. Defaults to 64 MiB.</summary>
    public int SegmentSize { get; init => field = Size(value); } = 64 << 20;

    /// <summary>
    /// If set, the files follow the live records. A segment has about an eighth of their bytes, from this size to <see cref="SegmentSize"/>,
    /// and compaction does not wait for <see cref="RewriteAboveBytes"/>. Defaults to null.
    /// </summary>
    public int? MinSegmentSize { get; init => field = value is { } size ? Size(size) : null; }

    /// <summary>
    /// Bytes of segment 1. Each following segment is twice as large, up to <see cref="SegmentSize"/>, so that a new
    /// node need not write hundreds of MiB of zeros. With <see cref="MinSegmentSize"/>, a quiet log returns to this size. Defaults to 4 MiB.
    /// </summary>
    public int FirstSegmentSize { get; init => field = Size(value); } = 4 << 20;

    /// <summary>
    /// Maximum bytes of a frame that combines several batches, at least 4,096. Limits how long the first of them waits.
    /// Defaults to 8 MiB.
    /// </summary>
    public int MaxFrameBytes { get; init => field = Allowed.AtLeast(value, 4096); } = 8 << 20;

    /// <summary>
    /// Compaction starts when the log is larger than this and more than twice as large as its live records. Defaults to 256 MiB.
    /// The value is limited to an eighth of the space that is free when the log is opened, but is never below four segments: with
    /// fewer, compaction would copy its own copies.
    /// While less than that is free on the disk, the oldest segment is copied whatever the size of the log, if at most half of it
    /// is live.
    /// </summary>
    public long RewriteAboveBytes { get; init => field = Allowed.AtLeast(value, 0); } = 256 << 20;

    /// <summary>
    /// Bytes that compaction copies in one step, and that are zeroed, synced or read by recovery at once.
    /// Limits how long a batch waits. Defaults to 1 MiB.
    /// </summary>
    public int StepBytes { get; init => field = Allowed.AtLeast(value, 1); } = 1 << 20;

    /// <summary>
    /// True to create a log in an empty directory. False for a node that must have one: an emptied disk is then refused.
    /// </summary>
    public bool CreateIfMissing { get; init; } = true;

    /// <summary>Encrypts the log; null for a plain one. Fixed when the log is created.</summary>
    public KeyRing? Keys { get; init; }

    /// <summary>Returns monotonic nanoseconds. Only the time of the empty frame depends on it.</summary>
    public Func<long> Clock { get; init; } = static () => 0;

    /// <summary>
    /// Returns the reason why the next start would not find the log's directory; null if it would. Called after each sync of a frame, before the
    /// frame counts as durable.
    /// </summary>
    public Func<string?> FindDisplacement { get; init; } = static () => null;

    /// <summary>Returns the size of a segment.</summary>
    internal long SizeOf(ulong number)
    {
        var size = (long)Math.Min(FirstSegmentSize, SegmentSize);
        for (ulong n = 1; n < number && size < SegmentSize; n++)
            size *= 2;
        return Math.Min(size, SegmentSize);
    }

    /// <summary>Returns the size to which segments grow in a log with this many bytes of live records.</summary>
    internal long FullSizeFor(long liveBytes) =>
        Math.Min(SegmentSize, Math.Max(MinSegmentSize ?? SegmentSize, 1L << BitOperations.Log2((ulong)liveBytes / 8)));

    /// <summary>Returns the size of segments that suffices for a quiet log with this many bytes of live records.</summary>
    internal long QuietSizeFor(long liveBytes) => Math.Max(
        Math.Min(FirstSegmentSize, MinSegmentSize ?? SegmentSize), (long)BitOperations.RoundUpToPowerOf2((ulong)(liveBytes + (liveBytes / 4))));

    private static int Size(int value, [CallerMemberName] string option = "") =>
        Allowed.If(value is >= 8192 and <= 1 << 30 && value % 4096 == 0, value, $"a multiple of 4096 from 8192 to {1 << 30}", option);
}
