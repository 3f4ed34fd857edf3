using RaftKv.Consensus.Groups.Clock;
using RaftKv.Engine;

namespace RaftKv.Consensus.Groups.Turns;

/// <summary>
/// Holds the long commands of each tenant to its weight's share of the time. Such a command leaves a debt, and the tenant's next long command
/// waits until the debt is paid. Used by the shard's thread only.
/// </summary>
/// <remarks>
/// The time that passes is divided by weight among the debtors and the heaviest active tenant without a debt. That tenant stands for all
/// with short commands, because they use the same pauses. With weights of 100 and 300, a command of 50 ms is paid 200 ms after its start.
/// Invariant: only time pays a debt, however many turns run, and a tenant that is alone has none (TimeShareTests).
/// Invariant: the reads and writes of a tenant's partitions continue in turns, so none of them starves (TimeShareTests).
/// </remarks>
internal sealed class TimeDebts(ShardTime time, ActiveTenants active)
{
    /// <summary>Nanoseconds after which any debt is paid. Otherwise the requests of a tenant with a low weight would miss their deadlines.</summary>
    private const long LongestWait = 2_000_000_000;

    /// <summary>
    /// Nanoseconds after which the first of a line continues in spite of a debt. Work that does not wait here, such as entries from a leader
    /// on another node, can renew the debt for ever.
    /// </summary>
    private const long LongestStandstill = 3_000_000_000;

    /// <summary>
    /// Nanoseconds without any long command for which a tenant that has paid still gets its part of the time, as a credit. Its next command may
    /// be waiting for another tenant's, in the same group.
    /// </summary>
    private const long CreditTime = 20_000_000;

    private readonly List<TenantShare> _debtors = [];

    // Time of the long commands since the last payment.
    private long _charged;
    private long _paidAt = time.Now;

    public bool HasDebtors => _debtors.Count > 0;

    /// <summary>True if a read that has waited for a debt may continue in this round.</summary>
    public bool HasCalledReads { get; private set; }

    /// <summary>When <see cref="Pay"/> is due because a command waits, monotonic nanoseconds.</summary>
    public long NextDeadline { get; private set; } = long.MaxValue;

    public void Charge(TenantShare share, long nanoseconds)
    {
        share.Debt += nanoseconds;
        share.CreditUntil = active.FreeTime + CreditTime;
        _charged += nanoseconds;
        AddDebtor(share);
    }

    /// <summary>True if a long command may begin. Otherwise its partition gets a place in the tenant's line.</summary>
    /// <param name="expected">Its likely nanoseconds. They count like a debt until it ends; a lost command thus blocks nothing for long.</param>
    public bool TryBegin(PartitionFlow flow, WaitKind kind, long expected)
    {
        var share = flow.Share;
        var place = share.Line.IndexOf((flow, kind));
        AddDebtor(share);
        if (share.Line.Count == 0)
            share.LineMovedAt = time.Now;
        // Entries are applied between the call and the reads of a turn, and may have left a new debt.
        if ((place == 0 && share.IsFirstCalled) || (share is { Debt: <= 0, Reserved: 0 } && (place == 0 || share.Line.Count == 0)))
        {
            share.Line.Remove((flow, kind));
            share.IsFirstCalled = false;
            share.Reserved = expected;
            return true;
        }

        if (place < 0)
        {
            Sometimes.Reached(Sometimes.TenantPaysDebt);
            share.Line.Add((flow, kind));
            NextDeadline = time.Now;
        }

        return false;
    }

    /// <summary>A command that was expected to be long has ended, and its real time is charged.</summary>
    public void End(TenantShare share)
    {
        share.Reserved = 0;
        if (share.Line.Count > 0)
            NextDeadline = time.Now;
    }

    /// <summary>Reduces the debts by the time since the last call. Call it when a round begins.</summary>
    public void Pay()
    {
        var passed = time.Now - _paidAt;
        var free = Math.Max(0, passed - _charged);
        active.Pass(free);
        _paidAt = time.Now;
        _charged = 0;
        HasCalledReads = false;
        NextDeadline = long.MaxValue;
        if (_debtors.Count == 0)
            return;
        long weights = active.FindGreatestWeightWithoutDebt();
        foreach (var share in _debtors)
            weights += share.Weight;
        foreach (var share in _debtors)
        {
            var part = (double)share.Weight / weights;
            var paid = (long)Math.Ceiling(passed * part);
            var greatest = share.Weight == weights ? 0 : (long)(LongestWait * part);
            if (share.Debt > 0)
                share.CreditUntil = active.FreeTime - free + (long)Math.Min(free, share.Debt / part) + CreditTime;
            var hasCredit = greatest > 0 && active.FreeTime < share.CreditUntil;
            share.Debt = Math.Clamp(share.Debt - paid, hasCredit ? -greatest : 0, greatest);
            share.Reserved = Math.Clamp(share.Reserved - paid, 0, greatest);
            var owed = Math.Max(share.Debt, share.Reserved);
            if (owed == 0 || time.Now - share.LineMovedAt >= LongestStandstill)
                CallFirst(share);
            if (share.Line.Count > 0)
                NextDeadline = Math.Min(NextDeadline, time.Now + Math.Min((long)(owed / part), ActiveTenants.CheckInterval));
            share.IsDebtor = owed > 0 || hasCredit || share.Line.Count > 0;
        }

        _debtors.RemoveAll(static share => !share.IsDebtor);
    }

    private void CallFirst(TenantShare share)
    {
        // The first one has not used its round, for example because its request has expired.
        if (share.IsFirstCalled)
            share.Line.RemoveAt(0);
        share.IsFirstCalled = share.Line.Count > 0;
        share.LineMovedAt = time.Now;
        HasCalledReads |= share.Line is [{ Kind: not WaitKind.Writes }, ..];
    }

    private void AddDebtor(TenantShare share)
    {
        if (!share.IsDebtor)
            _debtors.Add(share);
        share.IsDebtor = true;
    }
}
