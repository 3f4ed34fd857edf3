using RaftKv.Engine;

namespace RaftKv.Hosting.Settings;

/// <summary>Derives default sizes from the memory of the process: the limit of the runtime's heap, the container, or the machine.</summary>
internal static class MemoryDefaults
{
    /// <summary>Bytes that a simulated process may use, on any machine.</summary>
    private const long SimulatedBytes = 8L << 30;

    /// <summary>Minimum memory of a process with a new node: the heap that .NET allows in a container of 256 MiB.</summary>
    public const long Least = 192L << 20;

    /// <summary>Minimum budget of a node.</summary>
    public const long LeastBudget = 64L << 20;

    /// <summary>Default memory for changes while no watch has read them.</summary>
    public const long UnwatchedHistoryBytes = 16L << 20;

    private const long Enough = 1L << 30;

    /// <summary>Heap of <c>raftkv serve</c> that no budget counts: the web server, and the youngest generation of the garbage collector.</summary>
    private const long HostBytes = 48L << 20;

    /// <summary>Bytes that this process may use. In a container, .NET allows its heap three quarters of the limit.</summary>
    public static long Available => Ambient.Simulator is null ? HeapLimit.Original : SimulatedBytes;

    /// <summary>Returns the default budget of all nodes of a process. The garbage collector needs a quarter of a node's memory.</summary>
    /// <param name="available">Memory of the process.</param>
    /// <param name="ownsProcess">True if no application needs memory beside the nodes.</param>
    public static long Budget(long available, bool ownsProcess) =>
        Math.Max(LeastBudget, (ownsProcess ? available - HostBytes : available / 2) / 4 * 3);

    /// <summary>Returns the default memory of a store: half as much where the process may use less than 1 GiB.</summary>
    public static long StoreBytes(long available) => available < Enough ? 128L << 20 : 256L << 20;

    public static long HistoryBytes(long available) => Fit(64L << 20, available);

    /// <summary>Returns the default number of shards: one per two cores, as long as their stores fit into half of the memory.</summary>
    public static int Shards(int cores, long available) => (int)Math.Clamp(available / 2 / StoreBytes(available), 1, Math.Max(1, cores / 2));

    /// <summary>Returns the size of a part. From 1 GiB of memory on it is <paramref name="bytes"/>. Below, it shrinks in proportion.</summary>
    public static long Fit(long bytes, long available) =>
        available < Enough ? Math.Max(1 << 20, (long)(bytes * ((double)available / Enough))) : bytes;

    /// <summary>Returns the reason why a new node cannot start with this memory; null if it can.</summary>
    public static string? Refuse(long available) => available >= Least
        ? null
        : $"this process may use {available >> 20} MiB of memory, and a node needs {Least >> 20} MiB at least, as in a container of 256 MiB: "
            + "raise the limit of the container or of the runtime's heap (DOTNET_GCHeapHardLimit)";
}
