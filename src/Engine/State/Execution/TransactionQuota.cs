using RaftKv.Engine.State.Partitions;
using RaftKv.Engine.State.Transactions;

namespace RaftKv.Engine.State.Execution;

/// <summary>
/// Judges the batches of an entry by their net growth. <see cref="QuotaCheck"/> admits the writes of an all-or-nothing batch and notes an
/// overdraft. Only then does this class compare the usage with the quota. See docs/inside/transactions.md.
/// Invariant: a partition grows beyond its share only if the whole transaction adds neither usage nor excess (<c>NetGrowthTests</c>).
/// Puts within the allowance do not count while the partition ends within it (<c>AllowanceTests</c>).
/// </summary>
internal sealed class TransactionQuota(CommandContext context)
{
    public const int Level = 6;

    private readonly List<Part> _parts = [];
    private PartitionGrowth _before;
    private PartitionGrowth _allowed;
    private PartitionGrowth _beforeCommand;
    private CommandKind _kind;
    private uint? _overdrawnAt;

    /// <summary>True if a write of the entry was admitted beyond a quota.</summary>
    public bool HasOverdraft { get; private set; }

    /// <summary>Begins an entry or a query.</summary>
    public void Begin()
    {
        _parts.Clear();
        HasOverdraft = context.Quota.IsDeferred = context.Quota.HasOverdraft = false;
    }

    /// <summary>Begins a batch in the selected partition. Returns false if the batch needs no <see cref="EndBatch"/>.</summary>
    public bool TryBeginBatch(bool isAllOrNothing)
    {
        if (context.Partition.Quota is { MaxBytes: 0, MaxKeys: 0, MaxElements: 0 } || !context.MayWrite || context.Level < Level)
            return false;
        (_before, _allowed, _overdrawnAt) = (context.Quota.ReadCounters(context.Partition), default, null);
        context.Quota.IsDeferred = isAllOrNothing;
        return true;
    }

    public void BeginCommand(CommandKind kind)
    {
        _kind = kind;
        if (kind is CommandKind.PutBeyondQuota or CommandKind.PutWithinAllowance)
            _beforeCommand = context.Quota.ReadCounters(context.Partition);
    }

    public void EndCommand(uint number)
    {
        // A put that no quota refuses counts as made before the batch, so it cannot fail the other writes.
        if (_kind == CommandKind.PutBeyondQuota)
            _before = AddGrowthOfCommand(_before);
        else if (_kind == CommandKind.PutWithinAllowance)
            _allowed = AddGrowthOfCommand(_allowed);
        if (context.Quota.HasOverdraft)
            _overdrawnAt ??= number;
    }

    public void EndBatch(int number)
    {
        var growth = Subtract(context.Quota.ReadCounters(context.Partition), _before);
        _parts.Add(new Part(context.Partition, growth, _allowed, number, _overdrawnAt));
        HasOverdraft |= _overdrawnAt is not null;
        context.Quota.IsDeferred = context.Quota.HasOverdraft = false;
    }

    /// <summary>Returns the overdraft that fails the entry; null if there is none.</summary>
    /// <param name="limit">The growth that the other groups of the transaction make up for.</param>
    /// <param name="growth">The growth of all batches.</param>
    public Overdraft? Judge(in NetGrowth limit, out NetGrowth growth)
    {
        growth = default;
        Overdraft? refused = null;
        // An entry can have several batches for one partition.
        var partitions = _parts.ToLookup(static part => part.Partition.Number);
        for (var i = 0; i < NetGrowth.Count; i++)
        {
            var (kind, overdraft) = (NetGrowth.Quotas[i], default(Overdraft?));
            foreach (var parts in partitions)
            {
                var first = parts.FirstOrDefault(static part => part.OverdrawnAt is not null, parts.First());
                var (share, added) = (first.Partition.Quota.LimitOf(kind), parts.Sum(part => part.Growth.Of(kind)));
                var allowed = Math.Max(0, parts.Sum(part => part.Allowed.Of(kind)));
                if (share == 0 || (added == 0 && allowed == 0))
                    continue;
                var used = context.Quota.UsageOf(first.Partition, kind);
                growth[i].Excess += ExcessOf(used, share) - ExcessOf(used - added, share);
                if (ExcessOf(used, share) == 0)
                    added -= allowed;
                growth[i].Usage += added;
                if (added > 0 && used > share && first.OverdrawnAt is { } command)
                    overdraft ??= new Overdraft(first.Batch, command, kind, share);
            }

            if (limit[i].Usage == NetGrowth.NoLimit || !growth.Keeps(limit, i))
                refused ??= overdraft;
        }

        return refused;
    }

    private static PartitionGrowth Subtract(PartitionGrowth after, PartitionGrowth before) =>
        new(after.Partition, after.Keys - before.Keys, after.Bytes - before.Bytes, after.Elements - before.Elements);

    private static long ExcessOf(long used, long share) => used <= share ? 0 : Math.Max(0, used - share - share);

    private PartitionGrowth AddGrowthOfCommand(PartitionGrowth sum) =>
        Subtract(context.Quota.ReadCounters(context.Partition), Subtract(_beforeCommand, sum));

    /// <summary>The first command of a batch that exceeded a share, with the quota that is still exceeded at the end.</summary>
    public readonly record struct Overdraft(int Batch, uint Command, QuotaKind Quota, long Share);

    private readonly record struct Part(Partition Partition, PartitionGrowth Growth, PartitionGrowth Allowed, int Batch, uint? OverdrawnAt);
}
