namespace RaftKv.Engine.Budgets;

/// <summary>The accounts of the memory that requests take in a node, on all ports. See docs/inside/memory.md. Thread-safe.</summary>
/// <remarks>
/// A request reserves in the order <see cref="Input"/>, <see cref="Replies"/>, <see cref="Reads"/>, and never waits for an earlier account. So a
/// request that holds input gets room for its result.
/// A submitted command is in memory already, so waiting would free nothing. It is refused only if the process cannot hold it.
/// </remarks>
public sealed class RequestMemory
{
    /// <summary>Memory for each byte of a result in <see cref="Replies"/>: the result, and the reply that is made of it.</summary>
    public const long ReplyCopies = 2;

    /// <summary>Memory for each byte in <see cref="Input"/>: a buffer that doubles while it is filled, and the command.</summary>
    public const long InputCopies = 3;

    /// <summary>Results up to this length need no allotment, because the number of requests limits them.</summary>
    public const int ShortResultBytes = 4096;

    /// <summary>A single tenant's commands leave a sixteenth to the others.</summary>
    private const int Ratio = 15;

    /// <summary>Bytes that fit into the smallest budget beside any data.</summary>
    private const long FewBytes = 4 << 20;
    private const long MaxAccountBytes = 1 << 30, SmallBacklog = 256 << 10;

    /// <summary>Up to this size, a heap with an application and full indexes can lack the room for the copies of a long write.</summary>
    private const long SmallHeap = 384 << 20;

    private readonly FairAllowance<string> _commands = new(Ratio);
    private volatile MemoryBudget _budget;

    /// <param name="budget">The budget until the node has started.</param>
    public RequestMemory(MemoryBudget budget)
    {
        _budget = budget;
        Input = new(LimitOfAccount) { Heap = SmallHeapOf(budget) };
        (Replies, Reads) = (new(LimitOfAccount), new(LimitOfAccount));
    }

    /// <summary>Long commands, frames and bodies, from their arrival to their answer.</summary>
    public MemoryAccount Input { get; init; }

    /// <summary>Long results, until their client has received them.</summary>
    public MemoryAccount Replies { get; init; }

    /// <summary>Records from disk, the buffers of queries, and reserved keys. No client can keep this memory for long.</summary>
    public MemoryAccount Reads { get; init; }

    public long Used => _commands.Used + Input.Used + Replies.Used + Reads.Used;

    /// <summary>Bytes that a single request can count on: the heap beside the data and the host's own memory.</summary>
    public long LargestRequest =>
        Math.Max((Math.Min(_budget.Ceiling, long.MaxValue / 2) / 3 * 4) - _budget.HeapCut - _budget.DataBytes, 16 * FewBytes);

    /// <summary>Bytes above which a request cannot fit, even into an idle node.</summary>
    public long HeapBesideData => Math.Max(_budget.HeapLimit - _budget.DataBytes, LargestRequest);

    /// <summary>Makes the requests a part of the running node's budget.</summary>
    public void AttachTo(MemoryBudget running)
    {
        running.Track("requests", MemoryPart.Requests, () => Used);
        running.Requests = this;
        _budget = running;
        // The start may have lowered the heap.
        Input.Heap ??= SmallHeapOf(running);
    }

    /// <summary>True if a submitted command may wait.</summary>
    public bool HasRoom(string tenant, long bytes) => _commands.Used + bytes <= FewBytes || _commands.FindNeeded(tenant, bytes) is not { } needed
        || (needed <= _budget.RequestLimit - _commands.Used && _budget.Heap?.HasRoom(needed) is not false);

    /// <summary>True if so many commands wait that the tenant's clients should keep their next ones.</summary>
    public bool HasBacklog(string tenant) =>
        _commands.Used > FewBytes && _commands.Used > Input.Limit / 2 && _commands.FindNeeded(tenant, 0) > SmallBacklog / Ratio;

    /// <summary>True if a request may give up its <see cref="Input"/>, and count as a submitted command of this size instead.</summary>
    public bool CanLeaveInput(string tenant, long bytes) =>
        !HasBacklog(tenant) && (bytes <= Input.Limit / 8 || _commands.Used <= Math.Max(Input.Limit, FewBytes));

    /// <summary>Counts submitted commands. Negative bytes have ended.</summary>
    public void Add(string tenant, long bytes)
    {
        _commands.Add(tenant, bytes);
        _budget.Heap?.Add(bytes);
    }

    private static FreeHeap? SmallHeapOf(MemoryBudget budget) => budget.HeapLimit <= SmallHeap ? budget.Heap : null;

    private long LimitOfAccount() => Math.Min(Math.Max((_budget.Limit - _budget.DataBytes) / 5, _budget.Limit / 12), MaxAccountBytes);
}
