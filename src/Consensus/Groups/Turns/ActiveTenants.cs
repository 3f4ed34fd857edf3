namespace RaftKv.Consensus.Groups.Turns;

/// <summary>The tenants that compete for a shard: those with a request under way, or with a recent one. Used by the shard's thread only.</summary>
/// <remarks>
/// Invariant: a tenant does not become idle by waiting for another one. The time of long commands does not count here (TimeShareTests).
/// </remarks>
internal sealed class ActiveTenants
{
    /// <summary>Nanoseconds between two searches for idle tenants.</summary>
    public const long CheckInterval = 10_000_000;

    /// <summary>A tenant stays active for this many nanoseconds, so that turns stay short between the requests of a tenant that sends few.</summary>
    private const long ActiveTime = 100_000_000;

    private readonly List<PartitionFlow> _flows = [];

    // A clock that stands still during long commands.
    private long _freeTime;
    private long _nextCheck;

    /// <summary>True while several tenants are active. A single tenant may use the whole shard.</summary>
    public bool AreSeveral { get; private set; }

    /// <summary>Nanoseconds so far in which no long command ran.</summary>
    public long FreeTime => _freeTime;

    public bool HasOtherThan(TenantShare share) => AreSeveral || (_flows.Count > 0 && _flows[0].Share != share);

    /// <summary>Notes a request for a partition.</summary>
    public void Add(PartitionFlow flow)
    {
        flow.ActiveUntil = _freeTime + ActiveTime;
        // Every node reads the catalogue now and then. That does not make the shard shared.
        if (flow.IsActive || flow.Group == NodeConfiguration.MetaGroup)
            return;
        flow.IsActive = true;
        _flows.Add(flow);
        AreSeveral |= flow.Share != _flows[0].Share;
    }

    /// <summary>Lets nanoseconds pass in which no long command ran.</summary>
    public void Pass(long freeTime)
    {
        _freeTime += freeTime;
        if (_freeTime < _nextCheck)
            return;
        _nextCheck = _freeTime + CheckInterval;
        AreSeveral = false;
        var kept = 0;
        for (var i = 0; i < _flows.Count; i++)
        {
            var flow = _flows[i];
            flow.IsActive = flow.ActiveUntil > _freeTime || flow.BytesUnderWay > 0 || flow.Waiting.Count > 0;
            if (!flow.IsActive)
                continue;
            _flows[kept++] = flow;
            AreSeveral |= flow.Share != _flows[0].Share;
        }

        _flows.RemoveRange(kept, _flows.Count - kept);
    }

    /// <summary>Returns the greatest weight of an active tenant without a debt; 0 if there is none.</summary>
    public int FindGreatestWeightWithoutDebt()
    {
        var weight = 0;
        foreach (var flow in _flows)
            weight = Math.Max(weight, flow.Share.IsDebtor ? 0 : flow.Share.Weight);
        return weight;
    }
}
