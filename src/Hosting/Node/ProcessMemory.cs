using RaftKv.Engine;
using RaftKv.Engine.Budgets;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Io;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Settings;

namespace RaftKv.Hosting.Node;

/// <summary>Gives the nodes of a process their memory budgets. Nodes without a budget in their options share the default. Thread-safe.</summary>
/// <param name="available">Bytes that the process may use.</param>
/// <param name="measureHeap">Returns the bytes in the heap; with true, after a collection.</param>
internal sealed class ProcessMemory(long available, Func<bool, long> measureHeap)
{
    /// <summary>Heap that a node needs to work off a burst.</summary>
    private const long WorkingBytes = 144L << 20;

    /// <summary>Heap that a burst leaves free for each node, beside the buffers and caches that it has already.</summary>
    private const long SpareBytes = 64L << 20;

    /// <summary>Memory of the runtime outside its heap, and the heap's growth until pages are released.</summary>
    private const long OutsideHeapBytes = 96L << 20;

    /// <summary>Minimum milliseconds between two calls of <see cref="TrimNativeHeap"/>.</summary>
    private const long TrimInterval = 250;

    /// <summary>Minimum milliseconds between two measurements of the container.</summary>
    private const long ContainerInterval = 50;

    private const long NoContainer = long.MaxValue / 2;

    private static readonly Lazy<ProcessMemory> Shared = new(static () => new(MemoryDefaults.Available, ManagedHeap.Measure));

    private FreeHeap? _heap;
    private ContainerMemory? _container;
    private long _nextTrim;
    private long _nextMeasurement;
    private long _socketBytes;
    private long _containerRoom = NoContainer;
    private int _nodes;
    private int _sharingNodes;

    /// <summary>Returns the bytes that the heap has taken from the system.</summary>
    public Func<long> CommittedHeap { get; init; } = static () => Math.Max(GC.GetGCMemoryInfo().TotalCommittedBytes, GC.GetTotalMemory(false));

    /// <inheritdoc cref="HeapLimit.FitInto"/>
    public Action<long, bool> LowerHeap { get; init; } = HeapLimit.FitInto;

    /// <inheritdoc cref="HeapLimit.Lowered"/>
    public Func<long?> LoweredHeap { get; init; } = static () => HeapLimit.Lowered;

    /// <inheritdoc cref="NativeHeap.TryTrim"/>
    public Func<bool> TrimNativeHeap { get; init; } = NativeHeap.TryTrim;

    /// <inheritdoc cref="MachineMemory.Measure"/>
    public Func<MachineMemory?> MeasureMachine { get; init; } = MachineMemory.Measure;

    /// <summary>Finds the limits around the process. Called at the first measurement.</summary>
    public Func<ContainerMemory> FindContainer { get; init; } = static () => new();

    /// <inheritdoc cref="MachineMemory.AreAddressesFree"/>
    public Func<bool> AreAddressesFree { get; init; } = MachineMemory.AreAddressesFree;

    /// <summary>False to ignore the free memory of the heap and the machine.</summary>
    public bool IsMeasured { get; init; } = true;

    /// <summary>A monotonic clock.</summary>
    public Func<long> Milliseconds { get; init; } = static () => (long)Ambient.Time.GetElapsedTime(0).TotalMilliseconds;

    /// <summary>Returns the memory for a new node. A simulated node has a process of its own, and measures nothing of the real one.</summary>
    public static ProcessMemory For(RaftKvOptions options) => Ambient.Simulator is not null
        ? new(MemoryDefaults.Available, static _ => 0) { CommittedHeap = static () => 0, AreAddressesFree = static () => false, IsMeasured = false }
        : options.HasOwnMemory ? new(MemoryDefaults.Available, ManagedHeap.Measure) : Shared.Value;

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

    /// <summary>Returns the most memory that the pages of each store of a node can get.</summary>
    public long MaxPageBytesOf(RaftKvOptions options, int shards)
    {
        var grown = options.FixedStoreMemoryBytes is null && AreAddressesFree() ? BudgetOf(options, shards) : 0;
        // A budget can be set far above the memory.
        return Math.Max(options.StoreMemoryBytes, MemoryBudget.MaxPageBytes(Math.Min(grown, Math.Min(available, 1L << 40)), shards));
    }

    /// <summary>Fits the heap into a small container before a node opens its stores, unless its budget needs the whole heap.</summary>
    /// <param name="options">Options of the node.</param>
    /// <param name="mayTakeAll">Returns true if all memory of the process can become the node's default.</param>
    public void FitHeap(RaftKvOptions options, Func<bool> mayTakeAll)
    {
        // A heap below the minimum has nothing to spare.
        if (!IsMeasured || available < MemoryDefaults.Least || FindContainer().Limit is not { } container)
            return;
        if (options.MemoryBytes > 0 ? options.MemoryBytes <= MemoryDefaults.Budget(available, ownsProcess: true) : !mayTakeAll())
            LowerHeap(container, !options.OwnsProcess);
    }

    /// <summary>Creates the budget of a node.</summary>
    /// <param name="options">Options of the node.</param>
    /// <param name="shards">Number of its shards.</param>
    /// <param name="takesAll">True to make all memory of the process the default.</param>
    public MemoryBudget CreateBudget(RaftKvOptions options, int shards, bool takesAll = false)
    {
        var isShared = options.MemoryBytes == 0;
        var heap = (IsMeasured ? LoweredHeap() : null) ?? available;
        // A server's budget leaves the room for its requests only in a heap of the original size.
        var watchesHeap = IsMeasured && (!options.OwnsProcess || heap < available);
        var bytes = isShared && takesAll ? available : BudgetOf(options, shards);
        MemoryBudget budget = null!;
        return budget = new MemoryBudget(Limit, shards)
        {
            Ceiling = MemoryDefaults.Budget(available, ownsProcess: true),
            BurstCeiling = available - WorkingBytes,
            HeapLimit = heap,
            HeapCut = available - heap,
            RoomForPages = () => MakeRoomForPages(budget.BytesOf(MemoryPart.Pages), shards),
            SpareOnMachine = IsMeasured && options.FixedStoreMemoryBytes is null ? MeasureSpare : null,
            Heap = watchesHeap ? LazyInitializer.EnsureInitialized(ref _heap, CreateHeap) : null,
        };

        long Limit() => isShared ? Math.Max(MemoryDefaults.LeastBudget, bytes / Math.Max(1, Volatile.Read(ref _sharingNodes))) : bytes;
    }

    public void OnNodeStarted(RaftKvOptions options) => CountNodes(options, 1);

    public void OnNodeStopped(RaftKvOptions options) => CountNodes(options, -1);

    /// <summary>Without a measurement, the pages keep their size.</summary>
    private long MeasureSpare()
    {
        try
        {
            return LazyInitializer.EnsureInitialized(ref _container, FindContainer).MeasureTightest(MeasureMachine())?.SpareBytes ?? 0;
        }
        catch (OutOfMemoryException)
        {
            // The application has filled the heap. A measurement must not end the shard.
            return 0;
        }
    }

    /// <summary>Returns the bytes that the kernel takes from the container for the buffers of sockets, and those that are free.</summary>
    private (long Sockets, long Room) MeasureContainer()
    {
        try
        {
            if (IsMeasured && Milliseconds() is var now && now >= Volatile.Read(ref _nextMeasurement))
            {
                Volatile.Write(ref _nextMeasurement, now + ContainerInterval);
                var container = LazyInitializer.EnsureInitialized(ref _container, FindContainer);
                // A group that is larger than this process may also have the sockets of others.
                var ofOthers = Math.Max(0, (container.LimitWithSockets ?? 0) - (available / 3 * 4));
                Volatile.Write(ref _socketBytes, Math.Max(0, container.MeasureSockets() - ofOthers));
                Volatile.Write(ref _containerRoom, container.MeasureRoom() ?? NoContainer);
            }
        }
        catch (OutOfMemoryException)
        {
            // The last measurement stays.
        }

        return (Volatile.Read(ref _socketBytes), Volatile.Read(ref _containerRoom));
    }

    /// <summary>Returns the room for pages. If the heap leaves none, they need the memory that the runtime's compiler has freed.</summary>
    private long MakeRoomForPages(long pages, int shards)
    {
        var (sockets, free) = MeasureContainer();
        // The pages go before a client loses its connection.
        var forSockets = sockets > ClientSockets.FewBytes ? sockets + ClientSockets.ReserveBytes : sockets;
        var estimated = (available / 3 * 4) - OutsideHeapBytes - CommittedHeap() - forSockets;
        // Threads and compiled code can exceed the estimate. The kernel would then evict the program's code, and read it again all the time.
        var measured = pages + free - ClientSockets.ReserveBytes;
        // The caches go below their smallest sizes only without any room.
        var room = Math.Min(estimated, measured < shards * CacheSizes.Smallest.Pages ? 0 : measured);
        if (room <= 0 && Milliseconds() is var now && now >= Volatile.Read(ref _nextTrim))
        {
            Volatile.Write(ref _nextTrim, now + TrimInterval);
            // With musl, each attempt would allocate an exception in the full heap.
            if (!TrimNativeHeap())
                Volatile.Write(ref _nextTrim, long.MaxValue);
        }

        return room;
    }

    /// <summary>An eighth stays free at least. Close to its limit, the runtime compacts the heap in blocking collections.</summary>
    private FreeHeap CreateHeap() => new(
        () => available - Math.Clamp(SpareBytes * Math.Max(1, Volatile.Read(ref _nodes)), available / 8, available / 3),
        measureHeap,
        Milliseconds);

    private void CountNodes(RaftKvOptions options, int change)
    {
        Interlocked.Add(ref _nodes, change);
        Interlocked.Add(ref _sharingNodes, options.MemoryBytes == 0 ? change : 0);
    }
}
