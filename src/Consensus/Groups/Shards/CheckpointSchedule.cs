namespace RaftKv.Consensus.Groups.Shards;

/// <summary>Decides when a shard's next checkpoint is due, by the work that a restart would have to repeat.</summary>
/// <remarks>
/// The cost of a replay is counted in bytes, with a fixed amount for each entry and each access to a record. It is not measured, so a
/// simulation repeats it. The allowed cost grows with the state: a start loads the state anyway, and after each checkpoint the store
/// writes changed records anew instead of overwriting them in memory.
/// </remarks>
/// <param name="maxCost">See <see cref="NodeConfiguration.CheckpointBytes"/>.</param>
/// <param name="minCost">See <see cref="NodeConfiguration.MinCheckpointCost"/>.</param>
internal sealed class CheckpointSchedule(long maxCost, long? minCost)
{
    private const int EntryCost = 128, AccessCost = 128;

    private const int CostWhenShort = 4 << 20;

    /// <summary>Replaying a byte of cost takes about as long as loading three bytes of state. So the replay adds about a tenth to a start.</summary>
    private const int StateBytesPerCost = 32;

    /// <summary>Each checkpoint lists all partitions, also the unchanged ones.</summary>
    private const int PartitionCost = 8 << 10;

    /// <summary>Nanoseconds with hardly any entries after which a shard is idle.</summary>
    private const long IdleAfter = 1_000_000_000;

    /// <summary>The same if no client has to wait for the shard's restart. A checkpoint between two bursts would slow the second one.</summary>
    private const long IdleWithStandInsAfter = 60_000_000_000;

    private long _limit = long.MaxValue;
    private long _idleLimit = long.MaxValue;
    private long _idleAfter = IdleAfter;
    private long _cost;
    private long _costWhenBusy;
    private long _busyAt;

    /// <summary>True if a restart would repeat work.</summary>
    public bool HasReplay => _cost > 0;

    /// <summary>True if a checkpoint is due on a nearly full disk, which has no room for the log of a whole interval.</summary>
    public bool IsDueWhenShort => _cost >= CostWhenShort;

    public bool IsNearlyDue => _cost >= _limit / 4 * 3;

    /// <summary>When a checkpoint is due if no further entry is applied; <see cref="long.MaxValue"/> for never.</summary>
    public long DueAt => _cost >= _limit ? long.MinValue : minCost is not null && _cost > _idleLimit ? _busyAt + _idleAfter : long.MaxValue;

    /// <summary>Counts an applied entry.</summary>
    public void OnApplied(long bytes, int accesses, long now)
    {
        // The empty entry that begins a term is no reason for a checkpoint at a stop.
        _cost += minCost is null || bytes == 0 ? bytes : bytes + EntryCost + ((long)accesses * AccessCost);
        // A few entries, such as renewals of locks, do not make a shard busy.
        if (_cost - _costWhenBusy < _idleLimit / 16)
            return;
        _costWhenBusy = _cost;
        _busyAt = now;
    }

    /// <summary>Adapts the interval to the size of the shard's state.</summary>
    /// <param name="hasStandIns">True if other replicas serve all groups of the shard while it restarts.</param>
    public void SetState(long bytes, long partitions, bool hasStandIns = false)
    {
        var least = minCost ?? maxCost;
        _limit = Math.Min(maxCost, Math.Max(least, (bytes / StateBytesPerCost) + (partitions * PartitionCost)));
        _idleLimit = _limit / 16;
        _idleAfter = hasStandIns ? IdleWithStandInsAfter : IdleAfter;
        if (hasStandIns)
            _limit = maxCost;
    }

    /// <summary>Starts the next interval.</summary>
    public void OnCheckpointBegun()
    {
        _cost = 0;
        _costWhenBusy = 0;
    }
}
