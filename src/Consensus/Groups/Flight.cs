namespace RaftKv.Consensus.Groups;

/// <summary>
/// Counts the unanswered operations that a router has sent in one tenure of a partition, or in one wave after a split. Thread-safe.
/// </summary>
/// <remarks>Invariant: once a closed flight is empty, no further operation is sent in it (TenantRouterTests).</remarks>
/// <param name="onChanged">Called when a closed flight has become empty, and with true when an operation has ended without an answer.</param>
/// <param name="tenure">The tenure that the writes name; 0 for none.</param>
internal sealed class Flight(Action<bool> onChanged, ushort tenure = 0)
{
    private const int Closed = 1 << 30;

    // Number of operations, and the flag Closed.
    private int _state;

    public ushort Tenure => tenure;

    /// <summary>True if the flight is closed, and all its operations have ended or returned to the router.</summary>
    public bool HasEnded => Volatile.Read(ref _state) == Closed;

    /// <summary>Monotonic nanoseconds after which later operations no longer wait for this flight. Under the router's lock.</summary>
    public long AbandonAt { get; private set; }

    /// <summary>
    /// True if later operations have stopped waiting. An operation of this flight must not be sent again then. Under the router's lock.
    /// </summary>
    public bool IsAbandoned { get; set; }

    /// <summary>Counts an operation; false if the flight is closed.</summary>
    public bool TryEnter()
    {
        if (Interlocked.Increment(ref _state) < Closed)
            return true;
        Leave();
        return false;
    }

    public void Leave(bool isUnanswered = false)
    {
        if (Interlocked.Decrement(ref _state) == Closed || isUnanswered)
            onChanged(isUnanswered);
    }

    public void Close(long abandonAt)
    {
        AbandonAt = abandonAt;
        Interlocked.Or(ref _state, Closed);
    }
}
