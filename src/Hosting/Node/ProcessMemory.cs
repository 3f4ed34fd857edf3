using RaftKv.Engine.Budgets;
using RaftKv.Hosting.Settings;

namespace RaftKv.Hosting.Node;

/// <summary>Gives the nodes of a process their memory budgets. Nodes without a budget in their options share the default. Thread-safe.</summary>
/// <param name="available">Bytes that the process may use.</param>
internal sealed class ProcessMemory(long available)
{
    /// <summary>Heap that a node needs to work off a burst.</summary>
    private const long WorkingBytes = 144L << 20;

    private int _sharingNodes;

    public static ProcessMemory Current { get; } = new(MemoryDefaults.Available);

    /// <summary>Returns the budget that a node has while it is the only one of its process.</summary>
    public long BudgetOf(RaftKvOptions options, int shards = 1)
    {
        if (options.MemoryBytes > 0)
            return options.MemoryBytes;
        // Caches that the options make larger than their defaults get that memory in addition.
        var enlarged = (shards * Math.Max(0, options.StoreMemoryBytes - MemoryDefaults.StoreBytes(available)))
            + Math.Clamp(options.ChangeHistoryBytes - MemoryDefaults.HistoryBytes(available), 0, available);
        return Math.Min(MemoryDefaults.Budget(available, options.OwnsProcess) + enlarged, MemoryDefaults.Budget(available, ownsProcess: true));
    }

    /// <summary>Creates the budget of a node.</summary>
    /// <param name="options">Options of the node.</param>
    /// <param name="shards">Number of its shards.</param>
    /// <param name="takesAll">True to make all memory of the process the default.</param>
    public MemoryBudget CreateBudget(RaftKvOptions options, int shards, bool takesAll = false)
    {
        var isShared = options.MemoryBytes == 0;
        var bytes = isShared && takesAll ? available : BudgetOf(options, shards);
        return new MemoryBudget(Limit, shards)
        {
            Ceiling = MemoryDefaults.Budget(available, ownsProcess: true),
            BurstCeiling = available - WorkingBytes,
        };

        long Limit() => isShared ? Math.Max(MemoryDefaults.LeastBudget, bytes / Math.Max(1, Volatile.Read(ref _sharingNodes))) : bytes;
    }

    public void OnNodeStarted(RaftKvOptions options) => Interlocked.Add(ref _sharingNodes, options.MemoryBytes == 0 ? 1 : 0);

    public void OnNodeStopped(RaftKvOptions options) => Interlocked.Add(ref _sharingNodes, options.MemoryBytes == 0 ? -1 : 0);
}
