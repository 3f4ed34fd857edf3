using RaftKv.Engine.Budgets;

namespace RaftKv.Hosting.Remote;

/// <summary>The requests of one connection that wait for the memory of their results. Thread-safe.</summary>
/// <remarks>Invariant: each wait ends once: at its grant, at its deadline, or with the connection (<c>ClientPortTests</c>).</remarks>
internal sealed class MemoryWaits
{
    private readonly Lock _gate = new();
    private readonly HashSet<Wait> _waits = [];
    private bool _isClosed;

    /// <summary>Grows an allotment, and calls <paramref name="resume"/> when the wait ends. The caller ends a wait without a grant.</summary>
    public void Begin(MemoryAccount.Allotment memory, long bytes, long deadline, Action resume)
    {
        var wait = new Wait(deadline, resume);
        bool isClosed;
        lock (_gate)
        {
            _waits.Add(wait);
            isClosed = _isClosed;
        }

        if (isClosed || memory.GrowOrWait(bytes, () => End(wait)))
            End(wait);
    }

    /// <summary>Ends the waits whose deadline has come.</summary>
    public void Expire(long now)
    {
        List<Wait>? due;
        lock (_gate)
            due = _waits.Count == 0 ? null : [.. _waits.Where(wait => wait.Deadline <= now)];
        due?.ForEach(End);
    }

    /// <summary>Ends all waits, and later ones at once.</summary>
    public void Close()
    {
        lock (_gate)
            _isClosed = true;
        Expire(long.MaxValue);
    }

    private void End(Wait wait)
    {
        lock (_gate)
        {
            if (!_waits.Remove(wait))
                return;
        }

        wait.Resume();
    }

    private sealed class Wait(long deadline, Action resume)
    {
        public long Deadline => deadline;

        public Action Resume => resume;
    }
}
