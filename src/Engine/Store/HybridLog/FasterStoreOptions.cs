using System.Collections.Concurrent;
using System.Runtime.CompilerServices;
using RaftKv.Engine.Encryption;

namespace RaftKv.Engine.Store.HybridLog;

/// <summary>Options of a <c>FasterStateStore</c>. The sizes of pages and segments are fixed when the store is created.</summary>
public sealed record FasterStoreOptions
{
    /// <summary>Options for a tool that must fit into the memory of the stopped node: few pages, and a hash index that keeps its size.</summary>
    public static FasterStoreOptions ForTools { get; } = new()
    {
        MemoryBytes = 128 << 20,
        PageLimit = 16 << 20,
        IndexBytes = 1 << 20,
        MaxIndexBytes = 0,
        UsesKeyFiles = false,
    };

    /// <summary>
    /// Memory for the newest part of the log: a power of two, at least four pages. It bounds the unwritten records, and those that a start
    /// loads. A shorter log takes less. Defaults to 256 MiB, because a process may have several stores and an application beside them.
    /// </summary>
    public long MemoryBytes { get; init => field = PowerOfTwo(value, 16 << 10, 1L << 40); } = 256L << 20;

    /// <summary>
    /// Highest <see cref="IStateStore.PageLimit"/>, for which the store reserves addresses: a power of two. Memory beyond
    /// <see cref="MemoryBytes"/> only keeps written records for reads. Defaults to <see cref="MemoryBytes"/>, which is also the least.
    /// </summary>
    public long RingBytes { get => Math.Max(field, MemoryBytes); init => field = PowerOfTwo(value, 16 << 10, 1L << 40); }

    /// <summary>The store's <see cref="IStateStore.PageLimit"/> while it opens, and until it is set. Defaults to no limit.</summary>
    public long PageLimit { get; init => field = Allowed.AtLeast(value, 0); } = long.MaxValue;

    /// <summary>
    /// Memory for indexes and pages together while the store opens. If the indexes leave more than <see cref="PageLimit"/>, the pages get it,
    /// because records that stay on disk at the start return to the memory only when they are written. Defaults to 0.
    /// </summary>
    public long OpeningBytes { get; init => field = Allowed.AtLeast(value, 0); }

    /// <summary>
    /// Bytes of a page: a power of two. A record must fit into a page.
    /// Defaults to 32 MiB, for values of up to 16 MiB.
    /// </summary>
    public long PageBytes { get; init => field = PowerOfTwo(value, HybridLogDevice.BlockSize, 1L << 30); } = 32L << 20;

    /// <summary>
    /// Bytes of log in a file: a power of two. Each file needs an open handle. Only Linux frees the disk space of a part of a file.
    /// Defaults to 256 MiB.
    /// </summary>
    public long SegmentBytes { get; init => field = PowerOfTwo(value, HybridLogDevice.BlockSize, 1L << 40); } = 256L << 20;

    /// <summary>
    /// Minimum memory of the hash index, which a store has only below feature level 6: a power of two. It grows to about 16 bytes for each key
    /// when the store is opened. With a few times more keys, writes become slower. Defaults to 16 MiB, for about a million keys.
    /// </summary>
    public long IndexBytes { get; init => field = PowerOfTwo(value, 512, 1L << 30); } = 16L << 20;

    /// <summary>Memory up to which the hash index grows; 0 keeps its size. At most 1 GiB.</summary>
    public long MaxIndexBytes { get; init => field = Math.Min(value, 1L << 30); } = 1L << 30;

    /// <summary>
    /// Three times <see cref="IStateStore.MaxDiskReaders"/>, 1 to 32. Defaults to four times the number of processors, at least 12: network
    /// disks need several reads at once to be fast.
    /// </summary>
    public int Readers { get; init => field = Allowed.Between(value, 1, 32); } = Math.Clamp(Ambient.ProcessorCount * 4, 12, 32);

    /// <summary>
    /// Share of garbage in the log above which compaction runs, between 0 and 1. Defaults to a third: the log has about one and a half times
    /// the size of the data. An overwritten byte then costs 0.7 copied bytes if keys are chosen evenly, and two at worst.
    /// </summary>
    public double MaxGarbage { get; init => field = Allowed.If(value is > 0 and < 1, value, "above 0 and below 1"); } = 1.0 / 3;

    /// <summary>
    /// Least disk space for which compaction requests checkpoints from a busy shard. A quarter of it is always allowed as garbage in the log.
    /// Defaults to 48 MiB.
    /// </summary>
    public long CompactionFloor { get; init => field = Allowed.AtLeast(value, 0); } = 48L << 20;

    /// <summary>Maximum size of the <see cref="DiskReserve"/>. Defaults to 64 MiB.</summary>
    public long ReserveBytes { get; init => field = Allowed.AtLeast(value, HybridLogDevice.BlockSize); } = 64L << 20;

    /// <summary>
    /// Bytes that the write-ahead log may take from the same disk between two measurements. The store accepts no
    /// writes if its memory would not fit beside them. Defaults to 0, for a disk that the store has for itself.
    /// </summary>
    public long LogHeadroomBytes { get; init => field = Allowed.AtLeast(value, 0); }

    /// <summary>
    /// Unwritten bytes of all stores on the same disk, by directory. Each store adds itself. Null if there is only one.
    /// </summary>
    public ConcurrentDictionary<string, Func<long>>? UnwrittenBytesByStore { get; init; }

    /// <summary>Shared by all stores on the same disk, because a drop in one ends the shortage of all. Null if there is only one.</summary>
    public DropCounter? Drops { get; init; }

    /// <summary>Encrypts the store; null for a plain one. Fixed when the store is created.</summary>
    public KeyRing? Keys { get; init; }

    /// <summary>False to add no parities. Existing ones still restore blocks. Defaults to true.</summary>
    public bool WritesParities { get; init; } = true;

    /// <summary>False to write no key files, and to verify every block of the log at the start. Defaults to true.</summary>
    public bool UsesKeyFiles { get; init; } = true;

    /// <summary>
    /// True to take the keys of damaged pages from their key files, for a store that did not open and that no other node can replace.
    /// The records in the damaged blocks stay unreadable.
    /// </summary>
    public bool KeepsDamage { get; init; }

    /// <summary>False to read the log instead of the key files, which are then written again.</summary>
    internal bool TrustsKeyFiles { get; init; } = true;

    /// <summary>True to run all I/O on the caller's thread, for deterministic tests.</summary>
    public bool IsSynchronous { get; init; }

    /// <summary>
    /// True if the write-ahead log has all entries after these positions of the groups. Called before an earlier checkpoint takes the place of
    /// a damaged one, which is deleted then. Null to use each intact checkpoint.
    /// </summary>
    public Func<IReadOnlyDictionary<uint, ulong>, bool>? CanReplayFrom { get; init; }

    /// <summary>Gets a description of the damage when an earlier checkpoint takes the place of a damaged one.</summary>
    public Action<string>? OnCheckpointSkipped { get; init; }

    /// <summary>Gets a description of damage that a start has repaired.</summary>
    public Action<string>? OnRepaired { get; init; }

    /// <summary>Disk space that parities and key files leave. With less, the disk would soon be tight (<see cref="DiskSpaceMonitor"/>).</summary>
    internal long KeptFreeBytes => WritesParities ? 3 * (LogHeadroomBytes + ReserveBytes) : long.MaxValue;

    /// <summary>Unit in which the log takes and returns memory, and is compacted: by default 2 MiB, a huge page of the system.</summary>
    internal int StepBytes => (int)Math.Max(HybridLogDevice.BlockSize, PageBytes / 16);

    public void Validate()
    {
        if (MemoryBytes < PageBytes * 4)
            throw new ArgumentException($"MemoryBytes {MemoryBytes} must be at least four pages of PageBytes {PageBytes}");
        if (SegmentBytes < PageBytes)
            throw new ArgumentException($"SegmentBytes {SegmentBytes} must be at least PageBytes {PageBytes}");
    }

    private static long PowerOfTwo(long value, long least, long most, [CallerMemberName] string option = "") =>
        Allowed.If(value >= least && value <= most && long.IsPow2(value), value, $"a power of two from {least} to {most}", option);
}
