using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Transactions;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Queues;

/// <summary>
/// Completes a message in a transaction. A vote only writes the message's receipt (<see cref="QueueReceipts"/>).
/// No quota refuses the command.
/// Result: Ok, or MessageLost.
/// Body: the three <see cref="QueueKeys"/> and the receipt as one field (length, bytes), token (8).
/// </summary>
public readonly ref struct QueueCompleteCommand : ICommand<QueueCompleteCommand>
{
    internal static CommandDefinition Definition { get; } = CommandDefinition.For<QueueCompleteCommand>(
        CommandKind.QueueComplete, CommandTraits.InBatch | CommandTraits.ChangesSeveral | CommandTraits.NeedsNoSpace) with
    {
        ForClients = static (ref _, body) => TryRead(body, out var command) && QueueKeys.TargetOf(command.Keys) == QueueTarget.None,
        PassesCompletions = true,
        ReadKeys = static body => TryRead(body, out var command) ? new CommandKeys(new ByteReader(command.AllKeys)) : default,
        ReadVoteKeys = static body => TryRead(body, out var command) ? new CommandKeys(command.Receipt) : default,
        EstimateCost = static (records, body) => TryRead(body, out var command) ? QueueKeys.EstimateCost(records, command.Keys, 1, 0) : 0,
    };

    /// <summary>
    /// The end of a transaction runs this kind for each of its queues and new messages.
    /// Result: Ok. Body: <see cref="QueueKeys"/>, [from level 5: a <see cref="QueueParcel"/> (length, bytes)].
    /// </summary>
    internal static CommandDefinition RedeemDefinition { get; } =
        new(CommandKind.QueueRedeem, CommandTraits.InBatch | CommandTraits.ChangesSeveral | CommandTraits.NeedsNoSpace, TryRedeem);

    public ReadOnlySpan<byte> Keys { get; private init; }

    private ReadOnlySpan<byte> AllKeys { get; init; }

    private ReadOnlySpan<byte> Receipt { get; init; }

    private ReadOnlySpan<byte> Number => Receipt[^QueueNames.NumberDigits..];

    private ulong Token { get; init; }

    /// <summary>True if the receipt of a message is a valid key.</summary>
    public static bool CanEncode(ReadOnlySpan<byte> due, ReadOnlySpan<byte> number, int maxKeyBytes) =>
        QueueNames.IsNumber(number) && QueueReceipts.KeyOf(due, number).Length <= maxKeyBytes;

    public static void Encode(PooledBuffer into, ReadOnlySpan<byte> keys, ReadOnlySpan<byte> number, ulong token)
    {
        using var all = new PooledBuffer();
        new ByteReader(keys).TryReadBytes(out var due);
        all.Write(keys);
        all.WriteBytes(QueueReceipts.KeyOf(due, number));
        into.WriteEnvelope(CommandKind.QueueComplete);
        into.WriteBytes(all.Span);
        into.WriteUInt64(token);
    }

    public static bool TryRead(ReadOnlySpan<byte> body, out QueueCompleteCommand command)
    {
        command = default;
        var reader = new ByteReader(body);
        if (!reader.TryReadBytes(out var all) || !reader.TryReadUInt64(out var token) || token == 0 || !reader.AtEnd)
            return false;
        var list = new ByteReader(all);
        if (!list.TryReadBytes(out var due) || !list.TryReadBytes(out _) || !list.TryReadBytes(out _))
            return false;
        var keys = all[..^list.Rest.Length];
        if (!list.TryReadBytes(out var receipt) || !list.AtEnd || receipt.Length is < QueueNames.NumberDigits or > CommandLimits.KeyCeiling)
            return false;
        command = new QueueCompleteCommand { AllKeys = all, Keys = keys, Receipt = receipt, Token = token };
        return QueueNames.IsNumber(command.Number) && receipt.SequenceEqual(QueueReceipts.KeyOf(due, command.Number));
    }

    void ICommand<QueueCompleteCommand>.Apply(CommandContext context)
    {
        var isVote = context.Tracker.IsActive;
        if (isVote)
            context.Tracker.NoteKey(context.PartitionNumber, Receipt, isExclusive: true);
        if (context.Keys.TryGetHeader(Receipt, out _))
        {
            context.Reply.Write(ResultStatus.MessageLost);
        }
        else if (isVote)
        {
            WriteReceipt(context);
        }
        else
        {
            using var queue = WorkQueue.TryOpen(context, Keys);
            if (queue?.Complete(Number, Token) is { } isValid && (!isValid || queue.Save()))
                context.Reply.Write(isValid ? ResultStatus.Ok : ResultStatus.MessageLost);
        }
    }

    private static bool TryRedeem(CommandContext context, ReadOnlySpan<byte> body)
    {
        var reader = new ByteReader(body);
        if (!QueueKeys.TryRead(ref reader, out var keys, out _))
            return false;
        var parcel = ReadOnlySpan<byte>.Empty;
        var hasParcel = !reader.AtEnd;
        if (hasParcel && (context.Level < FeatureLevel.Of(CommandKind.QueuePost) || !reader.TryReadBytes(out parcel) || !reader.AtEnd))
            return false;
        context.Reply.Write(ResultStatus.Ok);
        context.Tracker.NoteAll();
        if (context.Staged.IsActive)
            return true;
        if (hasParcel)
            QueueParcel.Deliver(context, keys, parcel);
        else
            QueueReceipts.Redeem(context, keys);
        return true;
    }

    private void WriteReceipt(CommandContext context)
    {
        // The vote need not hold what it reads here: from now on the receipt keeps the message from other workers.
        context.Tracker.End();
        using var queue = WorkQueue.TryOpen(context, Keys);
        var room = queue?.MeasureCompletion(Number, Token);
        context.Tracker.Resume();
        if (queue is null || !context.Reply.Write(room is null ? ResultStatus.MessageLost : ResultStatus.Ok) || room is not { } freed)
            return;
        QueueReceipts.RedeemAfterVote(context, Keys);
        context.Tracker.NoteHash(UsedQueue.CompletionsOf(HeldKey.HashOf(context.PartitionNumber, queue.Elements.Key)), isExclusive: false);
        // The commit removes the receipt and the message, so the other writes of the transaction get their room.
        context.Staged.WillRemove(context.PartitionNumber, freed.Keys + 1, freed.Bytes + Receipt.Length, freed.Elements);
        context.Quota.Waive();
        context.Cause.Set(KeyEvent.Set);
        context.Keys.Write(Receipt, ValueKind.Bytes, Expiry.None, default, []);
    }
}
