using RaftKv.Engine.State;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Transactions;

namespace RaftKv.Consensus.Groups.Transactions;

/// <summary>
/// Lets a transaction pass a full partition if its other groups shrink by as much. After the refusal, one attempt measures the growth in all
/// groups, and the next one gives each vote a limit.
/// Invariant: the limits of one attempt for a quota add up to at most 0, or are all <see cref="NetGrowth.NoLimit"/> (<c>NetGrowthTests</c>).
/// </summary>
internal sealed class GrowthLimits
{
    /// <summary>Other writes can change the growth of a batch between two attempts.</summary>
    private const int MaxMeasurements = 8;

    private readonly int _refusedQuota;
    private Dictionary<uint, NetGrowth> _limits = [];
    private int _measurements;

    private GrowthLimits(byte[] refusal, int quota) => (Refusal, _refusedQuota) = (refusal, quota);

    /// <summary>The result for the caller if the transaction does not fit.</summary>
    public byte[] Refusal { get; }

    /// <summary>True if every group of the present attempt votes no.</summary>
    public bool IsMeasuring => _limits.Count == 0;

    /// <summary>Returns null unless a command has failed the batch at the quota of keys, bytes or elements.</summary>
    public static GrowthLimits? After(ReadOnlySpan<byte> failure) =>
        new CommandResult(failure) is { Status: ResultStatus.QuotaExceeded } result
        && NetGrowth.Quotas.IndexOf(result.FailedResult.Quota) is >= 0 and var quota ? new(failure.ToArray(), quota) : null;

    /// <summary>Begins an attempt. After a move, it can lack a group on whose removals the others rely.</summary>
    public void Begin(IEnumerable<uint> groups)
    {
        if (!groups.ToHashSet().SetEquals(_limits.Keys))
            _limits.Clear();
    }

    public NetGrowth Of(uint group) => IsMeasuring ? NetGrowth.Measurement : _limits[group];

    /// <summary>Ends an attempt in which a group has exceeded its limit. Returns false if another attempt would not help.</summary>
    public bool TryUpdate(List<Participant> groups)
    {
        if (!IsMeasuring)
        {
            _limits.Clear();
            return ++_measurements < MaxMeasurements;
        }

        var limits = groups.Select(static group => group.ReportedGrowth!.Value).ToArray();
        for (var quota = 0; quota < NetGrowth.Count; quota++)
        {
            var (usage, excess) = (limits.Sum(growth => growth[quota].Usage), limits.Sum(growth => growth[quota].Excess));
            // The groups share the room that the transaction frees.
            foreach (ref var limit in limits.AsSpan())
            {
                limit[quota] = usage > 0 || excess > 0 ? (NetGrowth.NoLimit, NetGrowth.NoLimit)
                    : (limit[quota].Usage - (usage / limits.Length), limit[quota].Excess - (excess / limits.Length));
            }
        }

        _limits = groups.Select(static group => group.Vote.Group).Zip(limits).ToDictionary();
        return limits[0][_refusedQuota].Usage != NetGrowth.NoLimit;
    }
}
