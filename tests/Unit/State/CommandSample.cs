using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Cuts;
using RaftKv.Engine.State.Commands.Elements;
using RaftKv.Engine.State.Commands.Hashes;
using RaftKv.Engine.State.Commands.HyperLogLogs;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Lists;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Commands.Streams;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Commands.Transfers;
using RaftKv.Engine.State.Commands.Watches;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Locks;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.State.Partitions;
using RaftKv.Engine.State.Streams;
using RaftKv.Engine.State.Transactions;
using RaftKv.Engine.Store;
using RaftKv.Tests.Harness.State;

namespace RaftKv.Tests.Unit.State;

/// <summary>
/// A command of one kind that ends as Ok in the state that <see cref="CreateGroup"/> returns.
/// <see cref="CommandDefinitionTests"/> applies it and compares the effects with the command's definition.
/// </summary>
/// <param name="Encode">Encodes the command.</param>
internal sealed record CommandSample(Action<PooledBuffer> Encode)
{
    /// <summary>The partition that has all keys of the samples, and another one of the same group.</summary>
    public const uint Partition = 5, OtherPartition = 6;

    private const uint Group = 7, OtherGroup = 8, ImportedPartition = 9;

    // Log indices of entries that CreateGroup and BeginExport apply: they are numbers of a session, a lock token and a transfer.
    public const ulong Session = 2;

    private const ulong SkippedEntry = 3, LockToken = 10, TransferNumber = 11, CutIndex = 11;

    private static readonly VoteId OtherVote = new(Group, Session, 1);

    /// <summary>A value that costs much more than the bytes of the commands.</summary>
    private static readonly byte[] Text = new byte[10_000];

    /// <summary>One sample for each kind. Add yours here. <see cref="FrozenLevelTests"/> has recorded those of released kinds.</summary>
    public static IReadOnlyDictionary<CommandKind, CommandSample> All { get; } = new Dictionary<CommandKind, CommandSample>
    {
        [CommandKind.Put] = new(into => PutCommand.Encode(into, "text"u8, "new"u8)),
        [CommandKind.Delete] = new(EncodeDelete),
        [CommandKind.CompareAndSet] = new(into => CompareAndSetCommand.Encode(into, "text"u8, Expectation.OfValue(Text), "new"u8)),
        [CommandKind.Increment] = new(into => IncrementCommand.Encode(into, "number"u8, 1)),
        [CommandKind.TakePermits] = new(into => TakePermitsCommand.Encode(into, "bucket"u8, 1, 10, new RefillRate(1, TimeSpan.TicksPerHour))),
        [CommandKind.IncrementFloat] = new(into => IncrementFloatCommand.Encode(into, "number"u8, "0.5"u8)),
        [CommandKind.Append] = new(into => AppendCommand.Encode(into, "text"u8, "more"u8)),
        [CommandKind.SetRange] = new(into => SetRangeCommand.Encode(into, "text"u8, 100, "part"u8)),
        [CommandKind.Expire] = new(into => ExpireCommand.Encode(into, "text"u8, Expiry.After(1_000))),
        [CommandKind.Rename] = new(into => RenameCommand.Encode(into, "text"u8, "renamed"u8)),
        [CommandKind.GetAny] = new(into => GetAnyCommand.Encode(into, "text"u8)),
        [CommandKind.PutAny] = new(into => PutAnyCommand.Encode(into, "text"u8, ValueKind.Bytes, "new"u8)),
        [CommandKind.ElementPut] = new(into => ElementPutCommand.Encode(into, ValueKind.Hash, "hash"u8, "long"u8, Text)) { Before = PutHash },
        [CommandKind.ElementRemove] = new(into => ElementRemoveCommand.Encode(into, ValueKind.Hash, "hash"u8, "number"u8)) { Before = PutHash },
        [CommandKind.HashIncrement] = new(into => HashIncrementCommand.Encode(into, "hash"u8, "number"u8, 1)) { Before = PutHash },
        [CommandKind.HashIncrementFloat] = new(into => HashIncrementFloatCommand.Encode(into, "hash"u8, "number"u8, "0.5"u8)) { Before = PutHash },
        [CommandKind.SortedSetAdd] = SortedSetSamples.Add,
        [CommandKind.SortedSetRemove] = SortedSetSamples.Remove,
        [CommandKind.SortedSetRemoveRange] = SortedSetSamples.RemoveRange,
        [CommandKind.SortedSetStoreRange] = SortedSetSamples.StoreRange,
        [CommandKind.SortedSetStoreCombined] = SortedSetSamples.StoreCombined,
        [CommandKind.SortedSetGet] = SortedSetSamples.Get,
        [CommandKind.SortedSetRange] = SortedSetSamples.Range,
        [CommandKind.SortedSetRandom] = SortedSetSamples.Random,
        [CommandKind.SortedSetRequire] = SortedSetSamples.Require,
        [CommandKind.ReserveKeys] = new(into => new ReserveKeysCommand { Id = 1, Reads = KeyCover.Of([]), Writes = KeyCover.Of([]) }.Encode(into)),
        [CommandKind.EndReservation] = new(into => EndReservationCommand.Encode(into, 1)),
        [CommandKind.SortedSetCombine] = SortedSetSamples.Combine,
        [CommandKind.ElementGet] = new(into => ElementGetCommand.Encode(into, ValueKind.Hash, "hash"u8)) { Before = PutHash },
        [CommandKind.ElementScan] = new(into => ElementScanCommand.Encode(into, ValueKind.Hash, "hash"u8, ElementPage.All)) { Before = PutHash },
        [CommandKind.ElementBrowse] = new(into => ElementBrowseCommand.Encode(into, null, "hash"u8, [], null, 9, 999)) { Before = PutHash },
        [CommandKind.ElementRandom] =
            new(into => ElementRandomCommand.Encode(into, ValueKind.Hash, "hash"u8, -2, 1, namesOnly: false)) { Before = PutHash },
        [CommandKind.ElementRequire] =
            new(into => ElementRequireCommand.Encode(into, ValueKind.Hash, "hash"u8, "other"u8, exists: false, [])) { Before = PutHash },
        [CommandKind.Preview] = new(PreviewCommandTests.Preview("list", PreviewCommandTests.Push("a"))),
        [CommandKind.SetPop] = new(SetDriver.Pop("set", 1)) { Before = SetDriver.AddSample },
        [CommandKind.SetMove] = new(SetDriver.Move("set", "other", "a")) { Before = SetDriver.AddSample },
        [CommandKind.SetCombine] = new(SetDriver.Combine(default, "set", "other")) { Before = SetDriver.AddSample },
        [CommandKind.SetStore] = new(SetDriver.CombineInto(default, "text", "set", "set")) { Before = SetDriver.AddSample },
        [CommandKind.HyperLogLogAdd] = new(into => HyperLogLogAddCommand.Encode(into, "visitors"u8)),
        [CommandKind.HyperLogLogMerge] = new(HyperLogLogCommandTests.Merge("visitors", "other")),
        [CommandKind.QueueAdd] = new(QueueDriver.Add("mail", id: "id")),
        [CommandKind.QueueTake] = new(QueueDriver.Take(1)) { Before = QueueDriver.Fill },
        [CommandKind.QueueSettle] = new(QueueDriver.Settle(default, "absent", 1)) { Before = QueueDriver.Fill },
        [CommandKind.QueueDeadLetter] = new(QueueDriver.Settle(Settlement.DeadLetter, "n", 1)) { Before = QueueDriver.FillTaken },
        [CommandKind.QueueExchange] = new(QueueDriver.Exchange(QueueDriver.Take(2), [], [QueueDriver.Add("mail")])) { Before = QueueDriver.Fill },
        [CommandKind.QueueWork] = new(QueueDriver.Exchange(QueueDriver.Take(1), [("absent", 1)], [])) { Before = QueueDriver.Fill },
        [CommandKind.QueuePost] = new(QueueDriver.Post("mail", id: "id")),
        [CommandKind.QueuePoll] = new(QueueDriver.Poll) { Before = QueueDriver.Fill },
        [CommandKind.QueueImport] =
            new(into => QueueImportCommand.Encode(into, "q"u8, new(default(MessageState) with { Id = new byte[1] }, 5, [1]))),
        [CommandKind.QueueCancel] = new(QueueDriver.Cancel("id")) { Before = QueueDriver.Fill },
        [CommandKind.RaiseRevisions] = new(into => RaiseRevisionsCommand.Encode(into, 5_000)) { Address = 0 },
        [CommandKind.SetWallLead] = new(into => SetWallLeadCommand.Encode(into, 5_000)) { Address = 0 },
        [CommandKind.QueueComplete] = new(QueueDriver.Complete(QueueDriver.FilledNumber, 1)) { Before = QueueDriver.Fill },
        [CommandKind.QueueRedeem] = new(QueueDriver.Redeem) { Before = QueueDriver.Fill },
        [CommandKind.QueueClear] = new(QueueDriver.Clear) { Before = QueueDriver.Fill },
        [CommandKind.QueueAddBeyondQuota] = new(As(CommandKind.QueueAddBeyondQuota, QueueDriver.Add("mail", id: "id"))),
        [CommandKind.PutBeyondQuota] = new(As(CommandKind.PutBeyondQuota, into => PutCommand.Encode(into, "text"u8, "new"u8))),
        [CommandKind.AcquireLockBeyondQuota] =
            new(As(CommandKind.AcquireLockBeyondQuota, into => AcquireLockCommand.Encode(into, "lock"u8, "owner"u8, 1_000, wait: false))),
        [CommandKind.QueueAddWithinAllowance] = new(As(CommandKind.QueueAddWithinAllowance, QueueDriver.Add("mail", id: "id"))),
        [CommandKind.PutWithinAllowance] = new(As(CommandKind.PutWithinAllowance, into => PutCommand.Encode(into, "text"u8, "new"u8))),
        [CommandKind.AcquireLockWithinAllowance] =
            new(As(CommandKind.AcquireLockWithinAllowance, into => AcquireLockCommand.Encode(into, "lock"u8, "owner"u8, 1_000, wait: false))),
        [CommandKind.PutRecord] = new(As(CommandKind.PutRecord, into => PutCommand.Encode(into, "text"u8, "new"u8))),
        [CommandKind.DeleteRecord] = new(As(CommandKind.DeleteRecord, EncodeDelete)),
        [CommandKind.GuardSet] = new(into => GuardSetCommand.Encode(into, "guarded/"u8, isGuarded: true)),
        [CommandKind.QueuePeek] = new(QueueDriver.Peek) { Before = QueueDriver.Fill },
        [CommandKind.QueueMeasure] = new(into => QueueMeasureCommand.Encode(into, 0, [])) { Before = group => group.Apply(QueueDriver.Add("m")) },
        [CommandKind.QueueList] = new(into => QueueListCommand.Encode(into, 0, [], false, [])) { Before = QueueDriver.Fill },
        [CommandKind.QueueBrowse] = new(into => QueueBrowseCommand.Encode(into, "q"u8, 9, 9, [])) { Before = QueueDriver.Fill },
        [CommandKind.QueueRemove] = new(into => QueueRemoveCommand.Encode(into, "q"u8, [], "n"u8, 0)) { Before = QueueDriver.FillTaken },
        [CommandKind.QueueMove] = new(into => QueueRemoveCommand.Encode(into, "q"u8, "d"u8, "n"u8, 0)) { Before = QueueDriver.FillTaken },
        [CommandKind.CountRange] = new(into => CountRangeCommand.Encode(into, [], exclusive: false, [], valuesOnly: false)),
        [CommandKind.DeleteListed] = new(into => DeleteListedCommand.Encode(into, "text"u8, valuesOnly: false)),
        [CommandKind.Clear] = new(ClearCommand.Encode),
        [CommandKind.GetDelete] = new(into => GetDeleteCommand.Encode(into, "text"u8)),
        [CommandKind.StreamAdd] = new(StreamDriver.Add("stream", 0)),
        [CommandKind.StreamTrim] = new(StreamDriver.Trim("stream", new() { MaxLength = 1 })) { Before = StreamDriver.Fill },
        [CommandKind.StreamRemove] = new(into => StreamRemoveCommand.EncodeAcknowledge(into, "stream"u8, "g"u8, new StreamId(1, 0)))
        {
            Before = StreamDriver.Fill,
        },
        [CommandKind.StreamImport] =
            new(into => StreamImportCommand.Encode(into, "stream"u8, "g"u8, new(1, 0), default)) { Before = StreamDriver.Fill },
        [CommandKind.StreamSetId] = new(into => StreamSetIdCommand.Encode(into, "stream"u8, StreamId.Max)) { Before = StreamDriver.Fill },
        [CommandKind.StreamGroup] = new(StreamDriver.Group("stream", GroupChange.Move)) { Before = StreamDriver.Fill },
        [CommandKind.StreamGroupRemove] = new(StreamDriver.Group("stream", GroupChange.Destroy)) { Before = StreamDriver.Fill },
        [CommandKind.StreamDeliver] = new(StreamDriver.Deliver("stream")) { Before = StreamDriver.Fill },
        [CommandKind.StreamClaim] = new(StreamDriver.Claim("stream")) { Before = StreamDriver.Fill },
        [CommandKind.StreamRange] = new(into => StreamRangeCommand.Encode(into, "stream"u8, StreamRange.All)) { Before = StreamDriver.Fill },
        [CommandKind.StreamPending] =
            new(into => StreamPendingCommand.Encode(into, "stream"u8, "g"u8, StreamRange.All)) { Before = StreamDriver.Fill },
        [CommandKind.StreamInfo] = new(StreamDriver.Describe("stream")) { Before = StreamDriver.Fill },
        [CommandKind.GetExpire] = new(into => GetExpireCommand.Encode(into, "text"u8, Expiry.After(1_000))),
        [CommandKind.Custom] = new(into => TestCommands.Encode(into, "append", "more", "text", "number")),
        [CommandKind.ListPush] = new(into => ListPushCommand.Encode(into, "list"u8, ListEnd.Last, "new"u8, maxCount: 2)) { Before = PutList },
        [CommandKind.ListPop] = new(into => ListPopCommand.Encode(into, "list"u8, ListEnd.First)) { Before = PutList },
        [CommandKind.ListMove] = new(into => ListMoveCommand.Encode(into, "list"u8, ListEnd.First, "other"u8, ListEnd.Last)) { Before = PutList },
        [CommandKind.ListSet] = new(into => ListSetCommand.Encode(into, "list"u8, 0, "new"u8)) { Before = PutList },
        [CommandKind.ListInsert] = new(into => ListInsertCommand.Encode(into, "list"u8, ListEnd.First, "last"u8, "new"u8)) { Before = PutList },
        [CommandKind.ListRemove] = new(into => ListRemoveCommand.Encode(into, "list"u8, ListEnd.First, 1, "last"u8)) { Before = PutList },
        [CommandKind.ListTrim] = new(into => ListTrimCommand.Encode(into, "list"u8, 1, 1)) { Before = PutList },
        [CommandKind.ListRange] = new(into => ListRangeCommand.Encode(into, "list"u8, 0, -1)) { Before = PutList },
        [CommandKind.ListFind] = new(into => ListFindCommand.Encode(into, "list"u8, ListEnd.First, 0, 1, 9, "last"u8)) { Before = PutList },
        [CommandKind.Get] = new(into => GetCommand.Encode(into, "text"u8)),
        [CommandKind.Scan] = new(into => ScanCommand.Encode(into, [], [], exclusive: false, [], 100, 1 << 20)),
        [CommandKind.Count] = new(CountCommand.Encode),
        [CommandKind.KeyAt] = new(into => KeyAtCommand.Encode(into, 1)),
        [CommandKind.SampleKeys] = new(into => SampleKeysCommand.Encode(into, 1, 3, [([], [0xFF])])),
        [CommandKind.RangeRequire] = new(RangeDriver.Require("t", "u", "text")),
        [CommandKind.Usage] = new(UsageCommand.Encode),
        [CommandKind.ExpireDue] = new(into => ExpireDueCommand.Encode(into, 10)) { Address = 0, Time = 100_000 },
        [CommandKind.WatchGroup] = new(into => WatchGroupCommand.Encode(into, 0, "key"u8)) { Address = 0 },
        [CommandKind.Watch] = new(into => WatchCommand.Encode(into, 0, 1 << 20, isWhole: false, [])),
        [CommandKind.Batch] = new(into => EncodeBatch(into, PutNumber, AppendText)),
        [CommandKind.Expected] = new(RehearsalTests.Expect(AppendText, new Prediction(Time: 1))),
        [CommandKind.OrderTime] = new(into => new OrderTimeCommand { First = 1, Last = 2, Horizon = 9, Key = "text"u8 }.Encode(into)),
        [CommandKind.NumberMessages] = new(into => NumberMessagesCommand.Encode(into, 2, "text"u8)),
        [CommandKind.Rehearsal] = new(RehearsalTests.Rehearse(AppendText)),
        [CommandKind.Required] = new(into => EncodeRequired(into, AppendText)),
        [CommandKind.GroupBatch] = new(into => GroupBatchCommand.Encode(into, BothPartitions(AppendText))),
        [CommandKind.PrepareTransaction] = new(into =>
            PrepareTransactionCommand.Encode(into, new VoteId(OtherGroup, 1, 1), [], mayWait: false, 1_000, BothPartitions(AppendText)))
        {
            HasIdentity = true,
        },
        [CommandKind.ReadTransaction] = new(into => ReadTransactionCommand.Encode(into, 0, 0, BothPartitions(i => GetCommand.Encode(i, "text"u8)))),
        [CommandKind.EndTransactions] = new(EncodeEnd) { Address = 0, Before = PrepareOther },
        [CommandKind.SettleTransaction] = new(into =>
            SettleTransactionCommand.Encode(into, OtherVote, aborts: true))
        { Address = 0, Before = PrepareOther },
        [CommandKind.FenceTransaction] = new(into => FenceTransactionCommand.Encode(into, new VoteId(2, 3, 4), 5)) { Address = 0 },
        [CommandKind.ListTransactions] = new(ListTransactionsCommand.Encode) { Address = 0 },
        [CommandKind.AcquireLock] = new(into => AcquireLockCommand.Encode(into, "lock"u8, "owner"u8, 1_000, wait: false)),
        [CommandKind.RenewLock] = new(into => RenewLockCommand.Encode(into, "lock"u8, "owner"u8, 1_000)),
        [CommandKind.KeepClaims] = new(into => KeepClaimsCommand.Encode(into, [new([.. "lock"u8], [.. "owner"u8], 0, 10_000)])),
        [CommandKind.RenewLocks] = new(EncodeRenewLocks) { Address = 0 },
        [CommandKind.ReleaseLock] = new(into => ReleaseLockCommand.Encode(into, "lock"u8, "owner"u8)),
        [CommandKind.WithdrawClaim] = new(into => WithdrawClaimCommand.Encode(into, "lock"u8, "owner"u8, ulong.MaxValue)),
        [CommandKind.AwaitLock] = new(into => AwaitLockCommand.Encode(into, "lock"u8, "owner"u8)),
        [CommandKind.NoteOutage] = new(into => NoteOutageCommand.Encode(into, 100)) { Address = 0 },
        [CommandKind.SetGuard] = new(into => SetGuardCommand.Encode(into, "guarded/"u8, "lock"u8)),
        [CommandKind.ListGuards] = new(ListGuardsCommand.Encode),
        [CommandKind.OpenSession] = new(OpenSessionCommand.Encode) { Address = 0 },
        [CommandKind.SetMemoryCeiling] = new(into => SetMemoryCeilingCommand.Encode(into, 64 << 20)) { Address = 0 },
        [CommandKind.ConfirmResults] = new(ConfirmResultsCommand.Encode) { Address = 0 },
        [CommandKind.ResolveOutcome] = new(into => ResolveOutcomeCommand.Encode(into, Session, 100)) { Address = 0 },
        [CommandKind.SkipEntry] = new(into => SkipEntryCommand.Encode(into, SkippedEntry)) { Address = 0 },
        [CommandKind.CompareStates] = new(into => CompareStatesCommand.Encode(into, default)) { Address = 0 },
        [CommandKind.SetFeatureLevel] = new(into => SetFeatureLevelCommand.Encode(into, 3)) { Address = 0 },
        [CommandKind.SetPartition] = new(into => SetPartitionCommand.Encode(into, new PartitionQuota(0, 100))),
        [CommandKind.DropPartition] = new(DropPartitionCommand.Encode),
        [CommandKind.BeginExport] = new(into => BeginExportCommand.Encode(into, OtherGroup, 1)),
        [CommandKind.Export] = new(into => ExportCommand.Encode(into, TransferNumber, onlyChanged: false, 1 << 20, behind: null))
        {
            Before = BeginExport,
        },
        [CommandKind.ForgetChanges] = new(into => ForgetChangesCommand.Encode(into, TransferNumber, 1, new([.. "text"u8]))) { Before = BeginExport },
        [CommandKind.Release] = new(into => ReleaseCommand.Encode(into, TransferNumber, 1 << 20)) { Before = BeginExport },
        [CommandKind.ReadHistory] = new(into => ReadHistoryCommand.Encode(into, 1 << 20)) { Before = Release },
        [CommandKind.BeginImport] = new(into => BeginImportCommand.Encode(into, OtherGroup, 1, 1, 1_000)) { Address = ImportedPartition },
        [CommandKind.Import] = new(into => ImportCommand.Encode(into, OtherGroup, 1, 1, [])) { Address = ImportedPartition, Before = BeginImport },
        [CommandKind.Digest] = new(into => DigestCommand.Encode(into, 0, 0, 1 << 20, behind: null)),
        [CommandKind.RestoreDates] = new(into => new RestoreDatesCommand(1, 2, 1 << 20, 1_000, 9_000, 0).Encode(into, "q:due"u8))
        {
            Address = ImportedPartition,
            Before = group => ImportDates(group, 1),
        },
        [CommandKind.Activate] = new(into => ActivateCommand.Encode(into, OtherGroup, 1, 1, [], Released()))
        {
            Address = ImportedPartition,
            Before = BeginImport
        },
        [CommandKind.Pause] = new(into => PauseCommand.Encode(into, OtherPartition, 0)),
        [CommandKind.Replace] = new(into => ReplaceCommand.Encode(into, 0))
        {
            Before = group => group.Apply(into => PauseCommand.Encode(into, OtherPartition, 0)),
        },
        [CommandKind.ReadTenure] = new(ReadTenureCommand.Encode),
        [CommandKind.FindApplicationKey] = new(FindApplicationKeyCommand.Encode),
        [CommandKind.Cut] = new(into => CutCommand.Encode(into, node: 1, holdMilliseconds: 100)) { Address = 0 },
        [CommandKind.ResumeCut] = new(into => ResumeCutCommand.Encode(into, CutIndex)) { Address = 0, Before = Cut },
        [CommandKind.UpdateCut] = new(new UpdateCutCommand(CutIndex, StaysOpen: false, 0, 0).Encode) { Address = 0, Before = Cut },
        [CommandKind.DescribeCut] = new(into => DescribeCutCommand.Encode(into, CutIndex, from: 0)) { Address = 0, Before = Cut },
        [CommandKind.SummarizeCut] = new(into => SummarizeCutCommand.Encode(into, CutIndex, Partition, [new("text"u8.ToArray())]))
        {
            Address = 0, Before = Cut,
        },
        [CommandKind.ReadCut] = new(into =>
            new ReadCutCommand { Index = CutIndex, Space = new Space(Partition, Keyspace.User), MaxBytes = 1 << 20 }.Encode(into))
        { Address = 0, Before = Cut },
    };

    /// <summary>The partition to which the command is addressed.</summary>
    public uint Address { get; init; } = Partition;

    /// <summary>Log time of the command.</summary>
    public long Time { get; init; } = 1_000;

    /// <summary>True if the command needs a session and a sequence number.</summary>
    public bool HasIdentity { get; init; }

    /// <summary>Prepares the group for the command.</summary>
    public Action<CommandDriver>? Before { get; init; }

    /// <summary>
    /// Returns a group with two partitions, a session, a long text, a number, a key that expires, a lock and a skipped entry.
    /// </summary>
    public static CommandDriver CreateGroup(Func<IGroupState, IGroupState>? interpose = null, int level = FeatureLevel.Current)
    {
        var group = new CommandDriver(Group, interpose);
        group.Apply(into => SetFeatureLevelCommand.Encode(into, level));
        group.OpenSession();
        using (var result = new PooledBuffer())
            group.Machine.ApplySkipped(new AppliedPosition(SkippedEntry, 1, 0), group.Time, result);
        foreach (var partition in new[] { OtherPartition, Partition })
        {
            group.Partition = partition;
            group.Apply(into => SetPartitionCommand.Encode(into, default));
            group.Apply(into => PutCommand.Encode(into, "text"u8, Text));
        }

        group.Apply(into => PutCommand.Encode(into, "number"u8, "7"u8));
        group.Apply(into => PutCommand.Encode(into, "expires"u8, "soon"u8, expiry: Expiry.At(50_000)));
        group.Apply(into => AcquireLockCommand.Encode(into, "lock"u8, "owner"u8, 60_000, wait: false));
        return group;
    }

    /// <summary>Applies the command, or runs it as a query if it only reads, and returns its result.</summary>
    public byte[] Run(CommandDriver group)
    {
        Before?.Invoke(group);
        return RunCommand(group);
    }

    /// <summary>Like <see cref="Run"/>, without preparing the group.</summary>
    public byte[] RunCommand(CommandDriver group)
    {
        (group.Partition, group.Time) = (Address, Time);
        var isQuery = CommandEnvelope.Kind(Encoded()).IsReadOnly();
        return isQuery ? group.Query(Encode) : HasIdentity ? group.Apply(Encode, Session, 9) : group.Apply(Encode);
    }

    private static void PutList(CommandDriver group) => group.Apply(into =>
    {
        ListPushCommand.Encode(into, "list"u8, ListEnd.Last, Text);
        ListPushCommand.AddValue(into, Text);
        ListPushCommand.AddValue(into, "last"u8);
    });

    private static void PutHash(CommandDriver group) =>
        group.Apply(into => ElementPutCommand.Encode(into, ValueKind.Hash, "hash"u8, "number"u8, "7"u8));

    /// <summary>The encoded command.</summary>
    public byte[] Encoded()
    {
        using var command = new PooledBuffer();
        Encode(command);
        CommandEnvelope.SetPartition(command.WritableSpan, Address);
        return command.Span.ToArray();
    }

    /// <summary>Encodes a batch of commands.</summary>
    public static void EncodeBatch(PooledBuffer into, params ReadOnlySpan<Action<PooledBuffer>> commands)
    {
        var batch = new BatchBuilder(into, allOrNothing: true);
        using var command = new PooledBuffer();
        foreach (var encode in commands)
        {
            command.Clear();
            encode(command);
            batch.Add(command.Span);
        }
    }

    /// <summary>Returns a batch with the same commands for each of the two partitions.</summary>
    public static IReadOnlyList<(uint Partition, ReadOnlyMemory<byte> Batch)> BothPartitions(params ReadOnlySpan<Action<PooledBuffer>> commands)
    {
        using var batch = new PooledBuffer();
        EncodeBatch(batch, commands);
        var body = batch.Span[CommandEnvelope.Size..].ToArray();
        return [(Partition, body), (OtherPartition, body)];
    }

    private static void PutNumber(PooledBuffer into) => PutCommand.Encode(into, "number"u8, "8"u8);

    private static void AppendText(PooledBuffer into) => AppendCommand.Encode(into, "text"u8, "more"u8);

    private static void EncodeDelete(PooledBuffer into)
    {
        DeleteCommand.Encode(into, "text"u8);
        DeleteCommand.AddKey(into, "number"u8);
    }

    private static void EncodeRequired(PooledBuffer into, Action<PooledBuffer> encode)
    {
        using var command = new PooledBuffer();
        encode(command);
        into.WriteEnvelope(CommandKind.Required);
        into.WriteByte((byte)CommandEnvelope.Kind(command.Span));
        into.Write(command.Span[CommandEnvelope.Size..]);
    }

    private static void EncodeEnd(PooledBuffer into)
    {
        EndTransactionsCommand.Encode(into);
        EndTransactionsCommand.Add(into, OtherVote, TransactionEnding.Committed);
    }

    private static void EncodeRenewLocks(PooledBuffer into)
    {
        RenewLocksCommand.EncodeEmpty(into);
        RenewLocksCommand.Add(into, Partition, "lock"u8, "owner"u8, LockToken, 1_000);
    }

    private static void PrepareOther(CommandDriver group) =>
        group.Apply(into => PrepareTransactionCommand.Encode(into, OtherVote, [], mayWait: false, 1_000, BothPartitions(AppendText)),
            OtherVote.Session,
            OtherVote.Sequence);

    private static void Cut(CommandDriver group)
    {
        group.Partition = 0;
        group.Apply(into => CutCommand.Encode(into, node: 1, holdMilliseconds: 100));
        group.Machine.Cuts.Begin();
    }

    private static Action<PooledBuffer> As(CommandKind kind, Action<PooledBuffer> encode) => into =>
    {
        var start = into.Length;
        encode(into);
        CommandEnvelope.SetKind(into.WritableSpan[start..], kind);
    };

    private static void BeginExport(CommandDriver group) => group.Apply(into => BeginExportCommand.Encode(into, OtherGroup, 1));

    private static void Release(CommandDriver group)
    {
        BeginExport(group);
        group.Apply(into => ReleaseCommand.Encode(into, TransferNumber, 1 << 20));
    }

    internal static void ImportDates(CommandDriver group, int count)
    {
        for (var i = 0; i < count; i++)
            group.Apply(QueueDriver.Post("mail", QueuePostCommand.DelayUntil(5_000), $"{i}".PadRight(Math.Min(count, MessageState.IdCeiling))));
        RestoredDateTests.Import(group, ImportedPartition, 1_000);
        group.Partition = Partition;
        group.Apply(QueueDriver.Clear);
        group.Partition = ImportedPartition;
    }

    private static void BeginImport(CommandDriver group)
    {
        group.Partition = ImportedPartition;
        group.Apply(into => BeginImportCommand.Encode(into, OtherGroup, 1, 1, 1_000));
    }

    /// <summary>The part of an activation that another group's release returns: quota, guards and no records.</summary>
    private static byte[] Released()
    {
        using var released = new PooledBuffer();
        using var guards = new PooledBuffer();
        PartitionGuards.None.Write(guards);
        default(PartitionQuota).Write(released);
        released.WriteBytes(guards.Span);
        return released.Span.ToArray();
    }
}
