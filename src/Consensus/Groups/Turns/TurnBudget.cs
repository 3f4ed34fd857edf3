namespace RaftKv.Consensus.Groups.Turns;

/// <summary>
/// Limits the work of one turn. Heartbeats leave at the end of a turn: if it applied a whole backlog or served
/// thousands of large reads, the followers would elect another leader.
/// </summary>
/// <remarks>
/// Invariant: a turn receives, applies and serves a limited amount, so heartbeats leave in time, also with a backlog
/// after a restart (ShardBacklogTests).
/// </remarks>
internal sealed class TurnBudget(IClock clock)
{
    /// <summary>
    /// Maximum time for one phase of a turn, nanoseconds. It limits work that the counters miss, such as keys that a
    /// scan skips.
    /// </summary>
    private const long LongestPhase = 5_000_000;

    /// <summary>Nanoseconds beyond the time of a phase after which the remaining groups apply very little, and nothing.</summary>
    private const long OverdueExcess = 20_000_000, LongestExcess = 45_000_000;

    /// <summary>Entries applied in one turn. Each 4 KiB of an entry count as one more. Takes some tens of milliseconds.</summary>
    private const int MaxApplied = 2048;

    /// <summary>
    /// Reads served in one turn. Each 256 bytes of command and result count as one more, so a page of keys counts as
    /// about 300. Takes some tens of milliseconds.
    /// </summary>
    private const int MaxServed = 8192;

    private int _applied;
    private int _applyingGroups;
    private int _served;
    private long _phaseEnd;

    /// <summary>True if the remaining entries should be applied in the next turn.</summary>
    public bool HasAppliedEnough => _applied >= MaxApplied || clock.Now >= _phaseEnd;

    /// <summary>True if the remaining reads should be served in the next turn.</summary>
    public bool HasServedEnough => _served >= MaxServed || clock.Now >= _phaseEnd;

    /// <summary>True if the remaining events should be processed in the next turn.</summary>
    public bool HasReceivedEnough => clock.Now >= _phaseEnd;

    /// <summary>True if the phase has taken so long that the remaining groups should do very little.</summary>
    public bool IsOverdue(long now) => now - _phaseEnd >= OverdueExcess;

    /// <summary>Returns false if a group must leave all its entries to a later turn. The first group of a turn never has to.</summary>
    public bool TryBeginApplying() => _applyingGroups++ == 0 || clock.Now - _phaseEnd < LongestExcess;

    /// <summary>Begins a turn with its first phase, in which the shard receives events.</summary>
    public void BeginTurn()
    {
        _applied = _applyingGroups = _served = 0;
        BeginPhase();
    }

    /// <summary>Begins the next phase of the turn.</summary>
    public void BeginPhase() => _phaseEnd = clock.Now + LongestPhase;

    /// <summary>
    /// Counts an entry that was applied, and the bytes that it read and wrote: a short command may copy megabytes.
    /// </summary>
    public void OnApplied(int payloadBytes, long touchedBytes) =>
        _applied += 1 + (payloadBytes >> 12) + (int)Math.Min(touchedBytes >> 12, MaxApplied);

    public void OnServed(int commandBytes, int resultBytes) => _served += 1 + (commandBytes >> 8) + (resultBytes >> 8);
}
