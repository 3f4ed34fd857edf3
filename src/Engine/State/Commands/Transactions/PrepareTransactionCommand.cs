using System.Buffers.Binary;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Transactions;

namespace RaftKv.Engine.State.Commands.Transactions;

/// <summary>
/// Asks the group to vote on a transaction over several groups. The group applies its part to a staged state and stores the changes. If the
/// part ends as Ok, the group votes for the transaction, and holds its keys until <see cref="EndTransactionsCommand"/> brings the outcome.
/// Every other result is a vote against it and changes nothing: Conflict if another transaction holds one of the keys
/// (<see cref="KeyConflict"/>). Session and sequence number of the command identify the vote. The group removes its records of committed
/// transactions that the session has acknowledged, because all their groups know the outcome.
/// Result: <see cref="PartitionBatches"/>, with the revisions that the records have after the commit.
/// Body: flags (1; bit 0: may wait for other transactions before it is proposed), timeout of the vote in milliseconds (4), the
/// transaction (20), votes of the other groups, if this group is the home (number, 20 each), [from level 6, with bit 1 of the flags:
/// <see cref="GrowthLimit"/>], then <see cref="PartitionBatches"/>.
/// </summary>
public readonly ref struct PrepareTransactionCommand
{
    internal static CommandDefinition Definition { get; } = new(
        CommandKind.PrepareTransaction,
        CommandTraits.ForAnyPartition | CommandTraits.ChangesSeveral | CommandTraits.ChangesTransactions | CommandTraits.Unordered,
        TryApply)
    {
        ReadBatches = static body => TryRead(body, out var command) ? command.Batches : default,
    };

    public const int GrowthLimitLevel = TransactionQuota.Level;

    private const byte CanWaitFlag = 1, GrowthLimitFlag = 2;

    private const int TimeoutOffset = CommandEnvelope.Size + 1;

    public VoteId Transaction { get; private init; }

    /// <summary>Votes of the other groups, if this group is the home; else empty.</summary>
    public IReadOnlyList<VoteId> Others { get; private init; }

    /// <summary>The growth above which the group votes no. The other groups make up for it, so partitions may exceed their shares.</summary>
    public NetGrowth? GrowthLimit { get; private init; }

    /// <summary>The group's part: encoded <see cref="PartitionBatches"/>.</summary>
    public ReadOnlySpan<byte> Batches { get; private init; }

    public static void Encode(PooledBuffer into, VoteId transaction, IReadOnlyList<VoteId> others, bool mayWait, uint timeout,
        IReadOnlyList<(uint Partition, ReadOnlyMemory<byte> Batch)> batches, NetGrowth? growthLimit = null)
    {
        var envelope = into.Length;
        into.WriteEnvelope(CommandKind.PrepareTransaction);
        into.WriteByte((byte)((mayWait ? CanWaitFlag : 0) | (growthLimit is null ? 0 : GrowthLimitFlag)));
        into.WriteUInt32(timeout);
        transaction.Write(into);
        VoteId.WriteAll(into, others);
        if (growthLimit is { } limit)
        {
            limit.Write(into);
            CommandEnvelope.RequireLevel(into.WritableSpan[envelope..], GrowthLimitLevel);
        }

        PartitionBatches.Write(into, envelope, batches);
    }

    /// <summary>
    /// Milliseconds for which the coordinator waits for the vote. A vote after that would hold keys for nothing.
    /// </summary>
    public static uint TimeoutOf(ReadOnlySpan<byte> command) =>
        command.Length < TimeoutOffset + sizeof(uint) ? 0 : BinaryPrimitives.ReadUInt32LittleEndian(command[TimeoutOffset..]);

    /// <summary>Sets <see cref="TimeoutOf"/> of an encoded command to the nanoseconds that are left.</summary>
    public static void SetTimeout(Span<byte> command, long left)
    {
        if (command.Length >= TimeoutOffset + sizeof(uint))
            BinaryPrimitives.WriteUInt32LittleEndian(command[TimeoutOffset..], (uint)Math.Clamp(left / 1_000_000, 0, uint.MaxValue));
    }

    /// <summary>True if an encoded command may wait for other transactions; false if a conflict refuses it at once.</summary>
    public static bool CanWait(ReadOnlySpan<byte> command) =>
        command.Length > CommandEnvelope.Size && (command[CommandEnvelope.Size] & CanWaitFlag) != 0;

    public static bool TryRead(ReadOnlySpan<byte> body, out PrepareTransactionCommand command)
    {
        command = default;
        var reader = new ByteReader(body);
        if (!reader.TryReadByte(out var flags) || flags > (CanWaitFlag | GrowthLimitFlag) || !reader.TryReadUInt32(out _)
            || !VoteId.TryRead(ref reader, out var transaction) || !VoteId.TryReadAll(ref reader, out var others))
            return false;
        var (hasLimit, limit) = ((flags & GrowthLimitFlag) != 0, default(NetGrowth));
        if (hasLimit && !NetGrowth.TryRead(ref reader, out limit))
            return false;
        command = new() { Transaction = transaction, Others = others, GrowthLimit = hasLimit ? limit : null, Batches = reader.Rest };
        return true;
    }

    private static bool TryApply(CommandContext context, ReadOnlySpan<byte> body)
    {
        // Without a session the transaction could be prepared twice.
        if (!TryRead(body, out var command) || !PartitionBatches.TryRead(command.Batches, out var batches) || context.Request.Session == 0
            || (command.GrowthLimit is not null && context.Level < GrowthLimitLevel))
            return false;
        context.Tracker.Begin();
        context.Staged.Begin(context.Prepared);
        var hasSucceeded = batches.TryRun(context, command.GrowthLimit);
        context.Tracker.End();
        var (changes, growth) = context.Staged.End();
        if (hasSucceeded)
            context.Prepared.NoteRangeConflict(changes);
        if (context.Tracker.Ranges is not null)
            context.Tracker.NoteHash(context.Request.HashOfRanges, isExclusive: false);
        var isRefused = context.Tracker.ConflictingKey is not null || context.Tracker.IsPartitionWide;
        if (isRefused && changes.Exists(c => c.SavedLength is not null))
            context.Records.RollBack();
        // Must follow the batches: a batch that fails undoes all earlier changes of the entry.
        context.Prepared.ForgetBelow(context.Request.Session, context.AcknowledgedBelow);
        // The names of the locks are part of the transaction's record, which must fit a page of the store.
        if (context.Level >= 3 && context.Tracker.LockBytes > CommandLimits.ValueCeiling)
            context.Meter.Exceed(CeilingKind.LockNames);
        if (context.Meter.IsExceeded)
            return true;
        if (isRefused)
        {
            context.Reply.Buffer.Clear();
            if (context.Tracker.ConflictingKey is { } key)
                new KeyConflict(key, context.Prepared.FindHolder(key)).Write(context.Reply.Buffer);
            else
                context.Reply.Write(ResultStatus.DifferentPartitions);
            return true;
        }

        if (!hasSucceeded)
            return true;
        // The transaction also holds partitions that it only reads.
        for (var reader = batches.Batches; !reader.AtEnd && PartitionBatches.TryReadNext(ref reader, out var partition, out _);)
        {
            if (!growth.Exists(g => g.Partition == partition))
                growth.Add(new PartitionGrowth(partition, 0, 0));
        }

        var transaction = new PreparedTransaction(context.Request, command.Transaction)
        {
            Since = context.Time,
            Others = command.Others,
            Keys = context.Tracker.Keys(),
            Ranges = context.Tracker.Ranges,
            Locks = context.Level >= 3 ? context.Tracker.Locks() : [],
            Queues = context.Tracker.Queues(),
            LeaseTime = context.Locks.Now,
            Growth = [.. growth.Select(g => new PartitionGrowth(g.Partition, Math.Max(0, g.Keys), Math.Max(0, g.Bytes),
                QuotaCheck.CountsElements(context.Level) ? Math.Max(0, g.Elements) : 0))],
        };
        context.Prepared.Prepare(transaction, changes);
        return true;
    }
}
