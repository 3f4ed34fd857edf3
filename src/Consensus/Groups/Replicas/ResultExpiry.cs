using System.Runtime.InteropServices;
using RaftKv.Consensus.Groups.Proposing;
using RaftKv.Consensus.Raft;
using RaftKv.Engine.Budgets;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Sessions;

namespace RaftKv.Consensus.Groups.Replicas;

/// <summary>
/// Counts the results in a group's sessions among those of the node. While they are too many, the leader proposes to drop the results that
/// their callers no longer ask for. So followers and replays drop them too. Used by the shard's thread only.
/// </summary>
/// <remarks>
/// Invariant: the outcome of a request stays. A repetition without its result is answered as forgotten, and never applied (ResultExpiryTests).
/// Invariant: a result's time depends on its tenant's load, see <see cref="TenantHoldings.Measure"/>. So the tenant with the excess pays
/// (ResultExpiryTests).
/// Invariant: each leader gives a caller the whole time to ask again.
/// </remarks>
internal sealed class ResultExpiry(Replica replica, ReplicaContext context) : IProposer
{
    /// <summary>Nanoseconds of silence after which a caller is taken to be gone.</summary>
    private const long LongSilence = 10_000_000_000;

    /// <summary>The same for a client while writes wait for the room. A client needs two seconds to give up a silent node.</summary>
    private const long ClientSilence = 3_000_000_000;

    /// <summary>The same for a client while the results endanger the node.</summary>
    private const long ShortSilence = 200_000_000;

    /// <summary>Nanoseconds after which a caller that keeps sending loses its old results. Other callers wait for their room.</summary>
    private const long LongestStay = 30_000_000_000;

    /// <summary>Nanoseconds for which a follower expects its leader to drop results. It is shorter than a request's default timeout.</summary>
    private const long LeaderPatience = 4_000_000_000;

    /// <summary>A group with fewer bytes of results does not report their tenants, which takes a lock.</summary>
    private const long FewBytes = 16 << 10;

    /// <summary>Length of an entry from which further drops wait for the next one.</summary>
    private const int MaxCommandBytes = 256 << 10;

    private readonly NodeMemory _memory = context.Configuration.Memory;
    private readonly CoarseShare _share = new(context.Configuration.Memory.Results);
    private readonly CoarseShare _lastingShare = new(context.Configuration.Memory.LastingResults);
    private Dictionary<ulong, Mark>? _marks;
    private bool _isUnderWay;

    // The group's part of NodeMemory.TenantResults, and the version of ResultSizes that it shows.
    private readonly List<(uint Tenant, long Bytes)> _holdings = [];
    private long _holdingsVersion;

    // On a follower: the fewest bytes of results in the present period of LeaderPatience, and since the previous one began.
    private long _fewestBytes, _lastingBytes;
    private long _periodEnd = long.MinValue;

    private bool CanDrop => replica is { Leader: not 0, Halt: null, IsRemoved: false, Machine.Level: >= NoRoomResult.Level };

    /// <summary>Results that no leader can drop do not count, because writes to other groups would wait for them in vain.</summary>
    public void Report() => SetShares(CanDrop ? replica.Machine.RetainedResultBytes : 0);

    public void Close() => SetShares(0);

    /// <summary>Call it regularly.</summary>
    public void Update()
    {
        var isNeeded = _memory.AreResultsScarce && CanDrop && replica.Machine.RetainedResultBytes > 0;
        // Also on a follower, which then confirms the results that it has received.
        if (isNeeded)
            replica.Schedule();
        FindLasting(isNeeded && replica.Core.Role != RaftRole.Leader);
        if (!isNeeded || replica.Core.Role != RaftRole.Leader)
            _marks = null;
        else if (!_isUnderWay && !replica.IsBusy)
            ProposeDrops();
    }

    void IProposer.OnApplied(in ProposalTag tag, ReadOnlySpan<byte> result) => _isUnderWay = false;

    void IProposer.OnLost(in ProposalTag tag) => _isUnderWay = false;

    private void SetShares(long bytes)
    {
        _fewestBytes = Math.Min(_fewestBytes, bytes);
        _lastingBytes = Math.Min(_lastingBytes, bytes);
        _lastingShare.Set(_lastingBytes);
        _share.Set(bytes);
        ReportTenants(isCounted: bytes >= FewBytes);
    }

    private void ReportTenants(bool isCounted)
    {
        var version = isCounted ? replica.Machine.ResultSizes.Version : 0;
        if (version == _holdingsVersion)
            return;
        _holdingsVersion = version;
        var before = _holdings.Count;
        if (isCounted)
        {
            foreach (var (partition, bytes) in replica.Machine.ResultSizes)
                _holdings.Add((context.Host.Weights.Of(partition).Tenant, bytes));
        }

        var both = CollectionsMarshal.AsSpan(_holdings);
        if (!both.IsEmpty)
            _memory.TenantResults.Replace(both[..before], both[before..]);
        _holdings.RemoveRange(0, before);
    }

    /// <summary>A leader with more memory, with other groups or of an earlier version sees no reason to drop results.</summary>
    private void FindLasting(bool awaitsLeader)
    {
        if (!awaitsLeader)
            (_lastingBytes, _fewestBytes, _periodEnd) = (0, 0, long.MinValue);
        else if (context.Now >= _periodEnd)
            (_lastingBytes, _fewestBytes, _periodEnd) = (_fewestBytes, replica.Machine.RetainedResultBytes, context.Now + LeaderPatience);
        _lastingShare.Set(_lastingBytes);
    }

    private void ProposeDrops()
    {
        using var command = new PooledBuffer();
        ConfirmResultsCommand.Encode(command);
        var emptyLength = command.Length;
        var marks = new Dictionary<ulong, Mark>();
        var loads = new Dictionary<long, long>();
        var now = context.Now;
        // Smaller sessions together take at most a quarter of the limit.
        var leastBytes = _memory.ResultLimit / 4 / Math.Max(1, _memory.Backlogs.All.Length * replica.Machine.SessionCount);
        foreach (var kept in replica.Machine.ListKeptResults(leastBytes))
        {
            if (_marks is null || !_marks.TryGetValue(kept.Session, out var mark))
                mark = new Mark(kept.Highest, now, kept.LastIndex, now);
            if (mark.LastIndex != kept.LastIndex)
                mark = mark with { LastIndex = kept.LastIndex, UsedAt = now };
            if (!AddDrops(command, kept.Session, mark, loads) && now - mark.Since >= LongestStay)
                mark = mark with { Highest = kept.Highest, Since = now };
            marks.Add(kept.Session, mark);
        }

        _isUnderWay = command.Length > emptyLength && replica.Proposals.TryPropose(command.Span, this, default);
        _marks = marks;
    }

    /// <summary>Returns true if a session has overdue results. Each is named alone: a range could cover another tenant's write under way.</summary>
    /// <param name="loads">The loads that were measured so far, by partition; -1 stands for an unknown one.</param>
    private bool AddDrops(PooledBuffer command, ulong session, in Mark mark, Dictionary<long, long> loads)
    {
        var total = _memory.Results.Bytes;
        if (!IsOverdue(session, 0, mark, total))
            return false;
        var before = command.Length;
        foreach (var (sequence, partition) in replica.Machine.ListDroppableResults(session))
        {
            if (command.Length >= Math.Min(MaxCommandBytes, context.Outbox.LargestCommand / 2))
                return true;
            ref var load = ref CollectionsMarshal.GetValueRefOrAddDefault(loads, partition ?? -1L, out var isMeasured);
            if (!isMeasured)
                load = _memory.TenantResults.Measure(partition is { } number ? replica.Weights.Of(number).Tenant : null, total).Load;
            if (IsOverdue(session, sequence, mark, load))
                ConfirmResultsCommand.AddRange(command, session, sequence, sequence);
        }

        return command.Length > before;
    }

    private bool IsOverdue(ulong session, ulong sequence, in Mark mark, long load) => load > _memory.ResultLimit / 2
        && (context.Now - mark.UsedAt >= SilenceOf(session, load) || (sequence <= mark.Highest && context.Now - mark.Since >= LongestStay));

    private long SilenceOf(ulong session, long load) =>
        !OwnedSession.IsOwned(session) || load <= _memory.ResultLimit ? LongSilence : load > _memory.Budget.Limit / 2 ? ShortSilence : ClientSilence;

    /// <summary>A session's highest sequence number when this leader first saw its results, and its last request.</summary>
    private readonly record struct Mark(ulong Highest, long Since, ulong LastIndex, long UsedAt);
}
