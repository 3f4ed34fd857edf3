using RaftKv.Engine.Store.HybridLog;

namespace RaftKv.Hosting.Settings;

/// <summary>
/// Adapts the memory of a node's parts to the limit of its process: the runtime's heap, the container, or the machine.
/// From 1 GiB on, each part has its full size. Below, the parts shrink in proportion.
/// </summary>
internal static class MemoryDefaults
{
    /// <summary>
    /// Minimum memory of a process with a new node. With less, the process ends when the store has filled its pages,
    /// however short the values are.
    /// </summary>
    public const long Least = 256L << 20;

    private const long Enough = 1L << 30;

    /// <summary>Bytes that this process may use.</summary>
    public static long Available => GC.GetGCMemoryInfo().TotalAvailableMemoryBytes;

    /// <summary>Returns the default memory of a store: half as much where the process may use less than 1 GiB.</summary>
    public static long StoreBytes(long available) => new FasterStoreOptions().MemoryBytes / (available < Enough ? 2 : 1);

    /// <summary>Returns the default number of shards: one per two cores, as long as their stores fit into half of the memory.</summary>
    public static int Shards(int cores, long available) => (int)Math.Clamp(available / 2 / StoreBytes(available), 1, Math.Max(1, cores / 2));

    /// <summary>Returns the size of a part whose full size is <paramref name="bytes"/>.</summary>
    public static long Fit(long bytes, long available) =>
        available < Enough ? Math.Max(1 << 20, (long)(bytes * ((double)available / Enough))) : bytes;

    /// <summary>Returns the reason why a new node cannot start with this memory; null if it can.</summary>
    public static string? Refuse(long available) => available >= Least
        ? null
        : $"this process may use {available >> 20} MiB of memory, and a node needs {Least >> 20} MiB at least: "
            + "raise the limit of the container or of the runtime's heap (DOTNET_GCHeapHardLimit)";
}
