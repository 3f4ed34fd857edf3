namespace RaftKv.Consensus.Groups;

/// <summary>Kinds of long commands of a partition that wait separately.</summary>
internal enum WaitKind
{
    Writes,
    Reads,
    SlicedReads,
}

/// <summary>
/// A tenant's account of the time of one shard, in nanoseconds. Short commands count against the present round, as in deficit round robin.
/// Long commands leave a debt, which <c>TimeDebts</c> manages. The shard's <c>FairQueue</c> owns the account.
/// </summary>
/// <param name="key">Identifies the tenant.</param>
/// <param name="defaultQuantum">Time for each round at the default weight.</param>
internal sealed class TenantShare(ulong key, long defaultQuantum)
{
    private long _deficit;
    private long _round;

    public ulong Key => key;

    public int Weight { get; set; }

    public CommandTimes Times { get; } = new();

    /// <summary>Time of long commands that the tenant has used beyond its share. Negative for a credit.</summary>
    public long Debt { get; set; }

    /// <summary>When a credit ends, by the clock of <c>ActiveTenants</c>.</summary>
    public long CreditUntil { get; set; }

    /// <summary>True while <c>TimeDebts</c> lists the tenant.</summary>
    public bool IsDebtor { get; set; }

    /// <summary>Expected time of the long command that is admitted and has not ended.</summary>
    public long Reserved { get; set; }

    /// <summary>The partitions whose long reads or writes wait for the debt, in the order in which they may continue.</summary>
    public List<(PartitionFlow Flow, WaitKind Kind)> Line { get; } = [];

    /// <summary>True if the first of <see cref="Line"/> could continue when this round began.</summary>
    public bool IsFirstCalled { get; set; }

    /// <summary>When <see cref="Line"/> began, or its first one was last called; monotonic nanoseconds.</summary>
    public long LineMovedAt { get; set; }

    /// <summary>
    /// True if the tenant has time left in a round. Time that earlier rounds left unused is lost. An excess is reduced by one quantum for
    /// each round.
    /// </summary>
    /// <param name="scale">Number of rounds that the current turn counts as.</param>
    public bool HasTimeLeft(long round, long scale)
    {
        if (round != _round)
        {
            var quantum = Math.Max(1, defaultQuantum * Weight / TenantWeights.Default);
            _deficit = Math.Min(quantum * scale, _deficit + (Math.Min(round - _round, int.MaxValue) * quantum));
            _round = round;
        }

        return _deficit > 0;
    }

    public void ChargeRound(long nanoseconds) => _deficit -= nanoseconds;
}
