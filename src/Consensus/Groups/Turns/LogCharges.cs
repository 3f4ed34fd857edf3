using RaftKv.Consensus.Groups.Clock;

namespace RaftKv.Consensus.Groups.Turns;

/// <summary>
/// Charges the time that large writes take from their admission until they are applied. They occupy the log and the connections to the
/// followers meanwhile, which all groups share. Used by the shard's thread.
/// </summary>
internal sealed class LogCharges(ShardTime time, TimeDebts debts)
{
    /// <summary>A shorter write mostly waits for a round trip, which delays no other tenant.</summary>
    private const int LargeBytes = 1 << 20;

    private readonly List<PartitionFlow> _flows = [];
    private long _chargedAt;

    public void OnAdmitted(PartitionFlow flow, int length)
    {
        if (length >= LargeBytes && flow.Group != NodeConfiguration.MetaGroup && !_flows.Contains(flow))
            _flows.Add(flow);
    }

    /// <summary>The slices of an entry are charged by themselves.</summary>
    public void OnSlicesBegun(PartitionFlow flow) => _flows.Remove(flow);

    /// <summary>Divides the time since the last call among the writes. Call it when a round begins.</summary>
    public void Charge()
    {
        _flows.RemoveAll(static flow => flow.BytesUnderWay < LargeBytes);
        foreach (var flow in _flows)
            debts.Charge(flow.Share, (time.Now - _chargedAt) / _flows.Count);
        _chargedAt = time.Now;
    }
}
