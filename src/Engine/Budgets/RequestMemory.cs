namespace RaftKv.Engine.Budgets;

/// <summary>Counts and limits the commands that a node holds for its callers, by tenant. Thread-safe.</summary>
/// <remarks>A command is in memory already, so waiting would free nothing. It is refused only if the process cannot hold it.</remarks>
/// <param name="budget">The budget until the node has started.</param>
public sealed class RequestMemory(MemoryBudget budget)
{
    /// <summary>A single tenant leaves a sixteenth to the others.</summary>
    private const int Ratio = 15;

    /// <summary>Bytes that fit into the smallest budget beside any data.</summary>
    private const long FewBytes = 4 << 20;

    private readonly FairAllowance<string> _allowance = new(Ratio);
    private readonly FreeHeap? _heap = budget.Heap;
    private volatile MemoryBudget _budget = budget;

    public long Used => _allowance.Used;

    /// <summary>Makes the requests a part of the running node's budget.</summary>
    public void AttachTo(MemoryBudget running)
    {
        running.Track("commands", MemoryPart.Requests, () => Used);
        _budget = running;
    }

    public bool HasRoom(string tenant, long bytes) => Used + bytes <= FewBytes || _allowance.FindNeeded(tenant, bytes) is not { } needed
        || (needed <= _budget.RequestLimit - Used && _heap?.HasRoom(needed) is not false);

    /// <inheritdoc cref="FairAllowance{TOwner}.Add"/>
    public void Add(string tenant, long bytes)
    {
        _allowance.Add(tenant, bytes);
        _heap?.Add(bytes);
    }
}
