using RaftKv.Engine.State;

namespace RaftKv.Consensus.Groups.Turns;

/// <summary>
/// Brings about a moment without a long command, which a checkpoint needs. A new command is held only if its tenant has already delayed this
/// checkpoint by one of the same kind, and only while no running command is more than twice as old as that one became.
/// </summary>
/// <remarks>
/// Take tenants that repeat commands of a minute, a second and a millisecond. The last two continue during the minute. Then the first one is
/// held for the rest of a second, and the first two for the rest of a millisecond.
/// Invariant: no command is held for a much slower one, and commands that overlap do not prevent a checkpoint (LongCommandTests).
/// </remarks>
internal sealed class CheckpointPause
{
    // The greatest nanoseconds of the commands that have ended since the checkpoint is wanted.
    private readonly Dictionary<(uint Tenant, CommandKind Kind), long> _durations = [];

    public bool IsWanted
    {
        get;
        set
        {
            field = value;
            if (!value)
                _durations.Clear();
        }
    }

    public void OnEnded(uint tenant, CommandKind kind, long duration)
    {
        if (IsWanted)
            _durations[(tenant, kind)] = Math.Max(duration, _durations.GetValueOrDefault((tenant, kind)));
    }

    /// <summary>Returns the time from which a command may begin.</summary>
    /// <param name="oldestBegan">When the oldest running command began; the present time if none runs.</param>
    public long FindStart(uint tenant, CommandKind kind, long oldestBegan) =>
        _durations.TryGetValue((tenant, kind), out var duration) ? oldestBegan + (2 * duration) + 1 : long.MinValue;
}
