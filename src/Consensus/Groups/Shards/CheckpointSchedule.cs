namespace RaftKv.Consensus.Groups.Shards;

/// <summary>Decides when a shard's next checkpoint is due: early while the shard has spare time, and at the upper limit while it has none.</summary>
/// <remarks>
/// The work that a restart would repeat is counted in bytes, with a fixed amount for each entry and each access to a record. After a checkpoint
/// the store writes changed records anew instead of overwriting them in memory, which about doubles the time of applying an entry. So spare time
/// is judged by that time. The thread's sleep would not tell: a few clients keep it awake, and a saturated shard also waits for its disk.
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

    /// <summary>A shard has spare time while applying entries takes less than one part in so many of its time.</summary>
    private const int TimePerApplyTime = 10;

    /// <summary>Nanoseconds after the end of any load from which a shard has spare time again.</summary>
    private const long LongestDelay = 1_000_000_000;

    /// <summary>Nanoseconds of applying after which a checkpoint is due, however little the entries have written.</summary>
    private const long LongestReplay = 4_000_000_000;

    /// <summary>A checkpoint is late if it covers this many early intervals.</summary>
    private const int LateIntervals = 4;

    private long _earlyCost = long.MaxValue;
    private long _cost;
    private long _begunCost;
    private long _duration;
    private long _spareFrom = long.MinValue;
    private bool _wasLate;
    private bool _wasAtLimit;

    /// <summary>True if a restart would repeat work.</summary>
    public bool HasReplay => _cost > 0;

    /// <summary>True if the log keeps many entries only so that the checkpoint before the last one stays usable.</summary>
    public bool HasLongFallback => _begunCost >= _earlyCost && _begunCost / LateIntervals >= minCost;

    /// <summary>True if a checkpoint is due on a nearly full disk, which has no room for the log of a whole interval.</summary>
    public bool IsDueWhenShort => _cost >= CostWhenShort;

    /// <summary>When a checkpoint is due if no further entry is applied; <see cref="long.MaxValue"/> for never.</summary>
    public long DueAt => IsAtLimit || (_wasLate && _wasAtLimit) ? long.MinValue
        : _cost >= _earlyCost || _wasLate ? _spareFrom : long.MaxValue;

    private bool IsAtLimit => _cost >= maxCost || _duration >= LongestReplay;

    public bool HasSpareTime(long now) => now >= _spareFrom;

    public bool IsNearlyDue(long now) =>
        _duration >= LongestReplay / 4 * 3 || _cost >= (_spareFrom < now + (LongestDelay / 2) ? _earlyCost : maxCost) / 4 * 3;

    /// <summary>Counts an applied entry, and the nanoseconds that it has taken.</summary>
    public void OnApplied(long bytes, int accesses, long duration, long now)
    {
        // The empty entry that begins a term is no reason for a checkpoint at a stop.
        _cost += minCost is null || bytes == 0 ? bytes : bytes + EntryCost + ((long)accesses * AccessCost);
        _duration += duration;
        _spareFrom = Math.Min(Math.Max(_spareFrom, now) + (duration * TimePerApplyTime), now + LongestDelay);
    }

    /// <summary>Adapts the early interval to the size of the shard's state, which a start loads anyway.</summary>
    public void SetState(long bytes, long partitions) =>
        _earlyCost = Math.Min(maxCost, Math.Max(minCost ?? maxCost, (bytes / StateBytesPerCost) + (partitions * PartitionCost)));

    /// <summary>
    /// Starts the next interval. After a late checkpoint another one is due, because only that frees the space of the interval. After one at
    /// the limit of cost or time it is due at once, while few records have been written anew.
    /// </summary>
    public void OnCheckpointBegun()
    {
        _wasLate = _earlyCost < maxCost && _cost / LateIntervals >= _earlyCost;
        _wasAtLimit = IsAtLimit;
        (_begunCost, _cost, _duration) = (_cost, 0, 0);
    }

    /// <summary>Continues the interval of a checkpoint that could not be written.</summary>
    public void OnCheckpointRefused() => _cost += _begunCost;
}
