using RaftKv.Engine.Budgets;

namespace RaftKv.Hosting.Remote;

/// <summary>
/// Counts long frames and unsent answers in the node's memory of requests. A client decides how long these stay, so they get only half of it.
/// Thread-safe.
/// </summary>
internal sealed class FrameMemory(RequestMemory requests, MemoryBudget budget)
{
    private readonly FairAllowance<string> _allowance = new(ratio: 3);

    public bool HasRoom(string account, long bytes) =>
        _allowance.HasRoom(account, bytes, budget.RequestLimit / 2) && requests.HasRoom(account, bytes);

    /// <summary>Takes bytes, also beyond the limit. A negative number gives them back.</summary>
    public void Add(string account, long bytes)
    {
        _allowance.Add(account, bytes);
        requests.Add(account, bytes);
    }
}
