using System.Buffers.Binary;
using RaftKv.Engine.State.Commands;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Custom;
using RaftKv.Engine.State.Commands.Cuts;
using RaftKv.Engine.State.Commands.Elements;
using RaftKv.Engine.State.Commands.Hashes;
using RaftKv.Engine.State.Commands.HyperLogLogs;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Lists;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Commands.Previews;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Commands.Sets;
using RaftKv.Engine.State.Commands.SortedSets;
using RaftKv.Engine.State.Commands.Streams;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Commands.Transfers;
using RaftKv.Engine.State.Commands.Watches;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Engine.State.Machine;

/// <summary>The definitions of all commands, by kind.</summary>
/// <remarks>
/// Invariant: a command of an unknown kind, or with a malformed body, changes nothing and ends as Malformed. Test:
/// <c>CommandProperties</c>.
/// Invariant: the definition of each kind agrees with what its command reads and writes. Test: <c>CommandDefinitionTests</c>.
/// </remarks>
public static class CommandTable
{
    private static readonly CommandDefinition[] Definitions =
    [
        PutCommand.Definition,
        PutCommand.Definition.BeyondQuota(CommandKind.PutBeyondQuota, CommandKind.PutWithinAllowance),
        PutCommand.Definition.WithinAllowance(CommandKind.PutWithinAllowance),
        PutCommand.Definition.OfRecordSet(CommandKind.PutRecord),
        DeleteCommand.Definition,
        DeleteCommand.Definition.OfRecordSet(CommandKind.DeleteRecord),
        CompareAndSetCommand.Definition,
        IncrementCommand.Definition,
        IncrementFloatCommand.Definition,
        AppendCommand.Definition,
        SetRangeCommand.Definition,
        TakePermitsCommand.Definition,
        ExpireCommand.Definition,
        RenameCommand.Definition,
        GetAnyCommand.Definition,
        PutAnyCommand.Definition,
        ClearCommand.Definition,
        GetDeleteCommand.Definition,
        GetExpireCommand.Definition,
        ElementPutCommand.Definition,
        ElementRemoveCommand.Definition,
        HashIncrementCommand.Definition,
        HashIncrementFloatCommand.Definition,
        SetPopCommand.Definition,
        SetMoveCommand.Definition,
        SetCombineCommand.Definition,
        SetStoreCommand.Definition,
        HyperLogLogAddCommand.Definition,
        HyperLogLogMergeCommand.Definition,
        QueueAddCommand.Definition,
        QueueAddCommand.Definition.BeyondQuota(CommandKind.QueueAddBeyondQuota, CommandKind.QueueAddWithinAllowance),
        QueueAddCommand.Definition.WithinAllowance(CommandKind.QueueAddWithinAllowance),
        QueueTakeCommand.Definition,
        QueueSettleCommand.Definition,
        QueueSettleCommand.DeadLetterDefinition,
        QueueExchangeCommand.Definition,
        QueueExchangeCommand.WorkDefinition,
        QueueCompleteCommand.Definition,
        QueueCompleteCommand.RedeemDefinition,
        QueueClearCommand.Definition,
        QueuePeekCommand.Definition,
        QueuePeekCommand.PollDefinition,
        QueuePostCommand.Definition,
        QueueCancelCommand.Definition,
        QueueImportCommand.Definition,
        QueueListCommand.Definition,
        QueueMeasureCommand.Definition,
        QueueBrowseCommand.Definition,
        QueueRemoveCommand.Definition,
        QueueRemoveCommand.MoveDefinition,
        SortedSetAddCommand.Definition,
        SortedSetRemoveCommand.Definition,
        SortedSetRemoveRangeCommand.Definition,
        SortedSetStoreRangeCommand.Definition,
        SortedSetStoreCombinedCommand.Definition,
        SortedSetGetCommand.Definition,
        SortedSetRangeCommand.Definition,
        SortedSetRandomCommand.Definition,
        SortedSetCombineCommand.Definition,
        SortedSetRequireCommand.Definition,
        ElementGetCommand.Definition,
        ElementScanCommand.Definition,
        ElementRandomCommand.Definition,
        ElementRequireCommand.Definition,
        ElementBrowseCommand.Definition,
        PreviewCommand.Definition,
        CustomCommand.Definition,
        ListPushCommand.Definition,
        ListPopCommand.Definition,
        ListMoveCommand.Definition,
        ListSetCommand.Definition,
        ListInsertCommand.Definition,
        ListRemoveCommand.Definition,
        ListTrimCommand.Definition,
        ListRangeCommand.Definition,
        ListFindCommand.Definition,
        GetCommand.Definition,
        ScanCommand.Definition,
        CountRangeCommand.Definition,
        DeleteListedCommand.Definition,
        CountCommand.Definition,
        KeyAtCommand.Definition,
        SampleKeysCommand.Definition,
        UsageCommand.Definition,
        ReadTenureCommand.Definition,
        ExpireDueCommand.Definition,
        WatchCommand.Definition,
        WatchGroupCommand.Definition,
        BatchCommand.Definition,
        RequiredCommand.Definition,
        ExpectedCommand.Define(Find),
        RehearsalCommand.Define(Find),
        OrderTimeCommand.Definition,
        NumberMessagesCommand.Definition,
        GroupBatchCommand.Definition,
        PrepareTransactionCommand.Definition,
        ReadTransactionCommand.Definition,
        ReserveKeysCommand.Definition,
        EndReservationCommand.Definition,
        RangeRequireCommand.Definition,
        EndTransactionsCommand.Definition,
        SettleTransactionCommand.Definition,
        FenceTransactionCommand.Definition,
        ListTransactionsCommand.Definition,
        AcquireLockCommand.Definition,
        AcquireLockCommand.Definition.BeyondQuota(CommandKind.AcquireLockBeyondQuota, CommandKind.AcquireLockWithinAllowance),
        AcquireLockCommand.Definition.WithinAllowance(CommandKind.AcquireLockWithinAllowance),
        RenewLockCommand.Definition,
        RenewLocksCommand.Definition,
        KeepClaimsCommand.Definition,
        ReleaseLockCommand.Definition,
        WithdrawClaimCommand.Definition,
        AwaitLockCommand.Definition,
        NoteOutageCommand.Definition,
        SetGuardCommand.Definition,
        GuardSetCommand.Definition,
        ListGuardsCommand.Definition,
        OpenSessionCommand.Definition,
        ResolveOutcomeCommand.Definition,
        ConfirmResultsCommand.Definition,
        SetMemoryCeilingCommand.Definition,
        SetWallLeadCommand.Definition,
        RaiseRevisionsCommand.Definition,
        SkipEntryCommand.Definition,
        CompareStatesCommand.Definition,
        SetFeatureLevelCommand.Definition,
        SetPartitionCommand.Definition,
        DropPartitionCommand.Definition,
        BeginExportCommand.Definition,
        ExportCommand.Definition,
        ForgetChangesCommand.Definition,
        ReleaseCommand.Definition,
        ReadHistoryCommand.Definition,
        BeginImportCommand.Definition,
        ImportCommand.Definition,
        RestoreDatesCommand.Definition,
        ActivateCommand.Definition,
        PauseCommand.Definition,
        ReplaceCommand.Definition,
        FindApplicationKeyCommand.Definition,
        CutCommand.Definition,
        ResumeCutCommand.Definition,
        UpdateCutCommand.Definition,
        DescribeCutCommand.Definition,
        SummarizeCutCommand.Definition,
        ReadCutCommand.Definition,
        DigestCommand.Definition,
        StreamAddCommand.Definition,
        StreamTrimCommand.Definition,
        StreamRemoveCommand.Definition,
        StreamSetIdCommand.Definition,
        StreamImportCommand.Definition,
        StreamGroupCommand.Definition,
        StreamGroupCommand.RemovalDefinition,
        StreamDeliverCommand.Definition,
        StreamClaimCommand.Definition,
        StreamRangeCommand.Definition,
        StreamPendingCommand.Definition,
        StreamInfoCommand.Definition,
    ];

    private static readonly CommandDefinition?[] ByKind = Index();

    // For the meaning of these properties, see CommandTraits.
    public static bool IsReadOnly(this CommandKind kind) => kind.Has(CommandTraits.ReadOnly);

    /// <summary>True if a single command only reads or removes. Neither a nearly full disk nor a shortage of memory refuses it.</summary>
    internal static bool NeedsNoSpace(CommandKind kind, ReadOnlySpan<byte> body) =>
        kind.Has(CommandTraits.NeedsNoSpace | CommandTraits.ReadOnly) || Find(kind)?.IsRemoval?.Invoke(body) is true;

    /// <summary>True if an encoded command needs no space. For a batch or a transaction, each of its commands must read or need none.</summary>
    public static bool NeedsNoSpace(ReadOnlySpan<byte> command) => !HasCommand(command, static (kind, body) => !NeedsNoSpace(kind, body));

    /// <summary>True if a single command matches, or any command of a batch or a transaction.</summary>
    public static bool HasCommand(ReadOnlySpan<byte> command, Func<CommandKind, ReadOnlySpan<byte>, bool> matches)
    {
        if (!CommandBatches.TryRead(command, out var batches))
            return matches(CommandEnvelope.Kind(command), command[CommandEnvelope.Size..]);
        while (batches.TryReadNext(out _, out var batch))
        {
            foreach (var (kind, body) in batch)
            {
                if (matches(kind, body))
                    return true;
            }
        }

        return false;
    }

    /// <summary>
    /// For a command that needs no space: true if it removes clients' records one by one, so that it takes space before compaction frees any.
    /// </summary>
    public static bool WritesTombstones(ReadOnlySpan<byte> command) =>
        HasCommand(command, static (kind, _) =>
            kind == CommandKind.QueueClear || (kind != CommandKind.Clear && kind.Has(CommandTraits.InBatch) && !kind.Has(CommandTraits.ReadOnly)));

    public static bool IsInternal(this CommandKind kind) => kind.Has(CommandTraits.Internal);

    /// <summary>True if a client's writes of this kind are applied in the order in which the client sends them.</summary>
    public static bool IsOrdered(this CommandKind kind) => !kind.Has(CommandTraits.Internal | CommandTraits.Unordered);

    /// <summary>True if a command can have a <see cref="CommandLink"/>. Like the commands of a batch, it can be undone.</summary>
    public static bool CanBeLinked(this CommandKind kind) => kind == CommandKind.Batch || kind.Has(CommandTraits.InBatch);

    public static bool IsUrgent(this CommandKind kind) => kind.Has(CommandTraits.Urgent);

    /// <inheritdoc cref="CommandDefinition.PassesRanges"/>
    public static bool PassesRanges(this CommandKind kind) => Find(kind) is { PassesRanges: true };

    /// <summary>True if clients send the command to work on their keys. False for moves, backups, expiry and other work of the nodes.</summary>
    public static bool IsClientWork(this CommandKind kind) =>
        !kind.Has(CommandTraits.IgnoresTransactions | CommandTraits.Internal | CommandTraits.Urgent);

    /// <summary>
    /// True for the commands of clients that can change many records. Commits, moves, expiry and the consumers of queues must go on, and limit
    /// their own steps.
    /// </summary>
    public static bool HasMemoryCeiling(this CommandKind kind) =>
        kind.Has(CommandTraits.ChangesSeveral) && !kind.Has(CommandTraits.NeedsNoMemory)
        && (kind.IsClientWork() || kind is CommandKind.PrepareTransaction or CommandKind.GroupBatch);

    /// <summary>True if a write waits behind one of its partition that a full session has cancelled.</summary>
    public static bool IsOrderedClientWork(this CommandKind kind) => kind.IsOrdered() && kind.IsClientWork();

    public static bool KeepsData(this CommandKind kind) => kind.Has(CommandTraits.KeepsData);

    public static bool RunsAtOnce(this CommandKind kind) => kind.Has(CommandTraits.RunsAtOnce);

    public static bool ChangesTransactions(this CommandKind kind) => kind.Has(CommandTraits.ChangesTransactions);

    /// <summary>
    /// Returns the user keys that a command names, locks included; none if it concerns no single keys or its body is malformed.
    /// </summary>
    public static CommandKeys ReadKeys(CommandKind kind, ReadOnlySpan<byte> body)
    {
        RequiredCommand.Unwrap(ref kind, ref body);
        return Find(kind)?.ReadKeys is { } read ? read(body) : default;
    }

    /// <summary>
    /// Adds milliseconds to the dates (<see cref="ExpiryMode.At"/>) in an encoded command, or in the commands of its batches.
    /// </summary>
    public static void ShiftDates(Span<byte> command, long milliseconds)
    {
        if (!CommandBatches.TryRead(command, out var batches))
        {
            ShiftDate(CommandEnvelope.Kind(command), command[CommandEnvelope.Size..], milliseconds);
            return;
        }

        while (batches.TryReadNext(out _, out var batch))
        {
            foreach (var (kind, body) in batch)
            {
                if (((ReadOnlySpan<byte>)command).Overlaps(body, out var start))
                    ShiftDate(kind, command.Slice(start, body.Length), milliseconds);
            }
        }
    }

    /// <summary>Returns a copy of a single encoded command with a date in place of its time to live; null if it sets no time to live.</summary>
    /// <param name="now">The date at which the time to live begins.</param>
    public static byte[]? WithExpiryAsDate(ReadOnlySpan<byte> command, long now)
    {
        var kind = CommandEnvelope.Kind(command);
        var body = command[CommandEnvelope.Size..];
        if (Find(kind)?.FindExpiry is not { } find || body[find(body)..] is not [(byte)ExpiryMode.After, .. var time]
            || BinaryPrimitives.ReadInt64LittleEndian(time) <= 0)
            return null;
        var copy = command.ToArray();
        copy[CommandEnvelope.Size + find(body)] = (byte)ExpiryMode.At;
        ShiftDates(copy, now);
        return copy;
    }

    /// <summary>Returns the check of a client's operands; null if clients cannot send this kind.</summary>
    /// <param name="kind">Any byte.</param>
    public static CheckOperands? FindClientCheck(CommandKind kind) => Find(kind)?.ForClients;

    /// <summary>Returns the kind under which the command of a tenant's access token runs at a feature level. A quota bounds each of these.</summary>
    public static CommandKind Limit(CommandKind kind, int level) => Find(kind) is { KindWithAllowance: { } allowed } definition
        ? level >= FeatureLevel.Of(allowed) ? allowed : definition.PlainKind
        : kind;

    /// <inheritdoc cref="CommandDefinition.PlainKind"/>
    public static CommandKind ToPlain(this CommandKind kind) => Find(kind)?.PlainKind ?? kind;

    internal static CommandDefinition? Find(CommandKind kind) => ByKind[(byte)kind];

    /// <summary>True if commands of this kind have at least one of these traits.</summary>
    internal static bool Has(this CommandKind kind, CommandTraits traits) => Find(kind) is { } definition && (definition.Traits & traits) != 0;

    /// <summary>Applies a command, or runs a query. Commands on sessions are not applied here.</summary>
    internal static void Apply(CommandContext context, CommandKind kind, ReadOnlySpan<byte> body) => Apply(context, Find(kind), body);

    /// <summary>Applies a command of a batch.</summary>
    internal static void ApplyInBatch(CommandContext context, CommandKind kind, ReadOnlySpan<byte> body) =>
        Apply(context, kind.Has(CommandTraits.InBatch) ? Find(kind) : null, body);

    private static void ShiftDate(CommandKind kind, Span<byte> body, long milliseconds)
    {
        if (Find(kind)?.FindExpiry is not { } find || body[find(body)..] is not [(byte)ExpiryMode.At, .. var time])
            return;
        var shifted = (Int128)BinaryPrimitives.ReadInt64LittleEndian(time) + milliseconds;
        BinaryPrimitives.WriteInt64LittleEndian(time, long.CreateSaturating(shifted));
    }

    private static void Apply(CommandContext context, CommandDefinition? definition, ReadOnlySpan<byte> body)
    {
        var start = context.Reply.BeginCommand();
        context.Cause.Set(KeyEvent.Write);
        var isAllowed = definition is not null
            && (context.MayWrite ? definition.Level <= context.Level : (definition.Traits & CommandTraits.Query) != 0);
        if (!isAllowed || definition!.Apply is not { } apply || !apply(context, body))
            context.Reply.Write(ResultStatus.Malformed);
        context.Reply.EndCommand(start);
    }

    private static CommandDefinition?[] Index()
    {
        var definitions = new CommandDefinition?[byte.MaxValue + 1];
        foreach (var definition in Definitions)
        {
            Invariant.That(definitions[(byte)definition.Kind] is null, $"{definition.Kind} has two definitions");
            definitions[(byte)definition.Kind] = definition;
        }

        return definitions;
    }
}
