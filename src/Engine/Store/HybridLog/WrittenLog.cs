using System.Reflection;
using System.Runtime.CompilerServices;
using FASTER.core;

namespace RaftKv.Engine.Store.HybridLog;

/// <summary>
/// Knows up to which address FASTER's log is written without a gap, and so how much memory is free for records. FASTER writes
/// pages out of order: the rest of a page that a checkpoint has cut waits behind later pages. Thread-safe.
/// </summary>
/// <remarks>
/// Invariant: a write for which there is room never waits for the disk (SlowStoreTests).
/// </remarks>
internal sealed class WrittenLog(FasterKV<SpanByte, SpanByte> kv, FasterStoreOptions options)
{
    // Native AOT keeps a field for reflection only if the call names type and field as constants.
    private readonly object _allocator =
        typeof(FasterKV<SpanByte, SpanByte>).GetField("hlog", BindingFlags.Instance | BindingFlags.NonPublic)!.GetValue(kv)!;

    /// <summary>Everything below this address is written.</summary>
    public long End => Volatile.Read(ref FlushedUntilAddress(_allocator));

    /// <summary>True if no write waits for the disk or for space on it.</summary>
    private bool IsWritten => End >= kv.Log.ReadOnlyAddress;

    /// <summary>
    /// True if records fit into memory without a wait for the disk, and further bytes stay free.
    /// More than half of the memory is never free, so larger records have room when the log is written as far as it can be.
    /// </summary>
    public bool HasRoomFor(long bytes, long reserved)
    {
        // A record that does not fit into the rest of a page starts the next one. The unused rest is smaller than the records.
        var needed = (2 * bytes) + reserved;
        // FASTER reuses the memory of a page when the whole page is written.
        var end = (End & -options.PageBytes) + options.MemoryBytes;
        return needed <= end - kv.Log.TailAddress || (needed > options.MemoryBytes / 2 && IsWritten);
    }

    /// <summary>True if more bytes than these are in memory only, and the disk is still writing.</summary>
    public bool IsBehindBy(long bytes) => kv.Log.TailAddress - End > bytes && !IsWritten;

    /// <summary>Internal in FASTER 2.6.5, like its class.</summary>
    [UnsafeAccessor(UnsafeAccessorKind.Field, Name = "FlushedUntilAddress")]
    private static extern ref long FlushedUntilAddress(
        [UnsafeAccessorType("FASTER.core.AllocatorBase`2[[FASTER.core.SpanByte, FASTER.core],[FASTER.core.SpanByte, FASTER.core]], FASTER.core")]
        object allocator);
}
