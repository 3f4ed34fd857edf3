using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Elements;
using RaftKv.Engine.State.Commands.HyperLogLogs;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Lists;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Commands.Sets;
using RaftKv.Engine.State.Commands.SortedSets;
using RaftKv.Engine.State.Commands.Streams;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Commands.Transfers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Locks;
using RaftKv.Engine.State.Streams;
using RaftKv.Engine.State.Transactions;
using RaftKv.Engine.Store;
using RaftKv.Tests.Harness.State;
using Xunit;
using Encoder = System.Action<RaftKv.Engine.Buffers.PooledBuffer>;
using Setup = System.Action<RaftKv.Tests.Harness.State.CommandDriver>;

namespace RaftKv.Tests.Unit.State;

/// <summary>
/// For each kind, a command at the limit that bounds its work: the ceiling of accesses, the longest value, or the command's own maximum.
/// They run in the group of <see cref="CommandSample.CreateGroup"/>.
/// </summary>
internal static class LargestCommands
{
    /// <summary>The ceiling of accesses, less a few for the keys. A command with several accesses for each element has a fraction of it.</summary>
    public const int Most = CommandLimits.AccessCeiling - 64;

    private const int LongestValue = CommandLimits.ValueCeiling - 64;

    /// <summary>Above the limits of commands that stop early.</summary>
    private const int Many = 12_000;

    // The log index of the first entry behind those of CreateGroup, and the token of its lock.
    private const ulong FirstEntry = 11, LockToken = 10;

    private static readonly VoteId Vote = new(7, CommandSample.Session, 1);

    private static ReadOnlySpan<byte> Key => "k"u8;

    /// <summary>True if a kind accesses a few short records, whatever its operands and the state.</summary>
    public static bool HasFixedWork(CommandKind kind) => kind
        is CommandKind.Increment or CommandKind.IncrementFloat or CommandKind.TakePermits or CommandKind.HashIncrement
        or CommandKind.HashIncrementFloat or CommandKind.HyperLogLogAdd or CommandKind.SetMove or CommandKind.StreamSetId or CommandKind.StreamGroup
        or CommandKind.QueuePeek or CommandKind.QueueClear or CommandKind.Clear or CommandKind.Count or CommandKind.Usage or CommandKind.ReadTenure
        or CommandKind.Watch or CommandKind.ReadHistory or CommandKind.ListTransactions or CommandKind.RenewLock or CommandKind.AwaitLock
        or CommandKind.GuardSet
        or CommandKind.SetGuard or CommandKind.ListGuards or CommandKind.OpenSession or CommandKind.ResolveOutcome or CommandKind.SkipEntry
        or CommandKind.CompareStates or CommandKind.SetFeatureLevel or CommandKind.SetPartition or CommandKind.DropPartition
        or CommandKind.BeginExport or CommandKind.BeginImport or CommandKind.Pause or CommandKind.Replace or CommandKind.SampleKeys
        or CommandKind.WatchGroup or CommandKind.DeleteListed or CommandKind.FenceTransaction
        or CommandKind.QueuePoll or CommandKind.QueueCancel or CommandKind.SetWallLead or CommandKind.StreamImport
        or CommandKind.QueueRemove or CommandKind.QueueComplete or CommandKind.ConfirmResults or CommandKind.SetMemoryCeiling
        or CommandKind.ReserveKeys or CommandKind.EndReservation or CommandKind.QueueMeasure or CommandKind.OrderTime or CommandKind.NumberMessages
        // Its work follows the number of partitions, and no client can send it.
        or CommandKind.RaiseRevisions
        // Other threads read the frozen state of a cut.
        or CommandKind.Cut or CommandKind.ResumeCut or CommandKind.UpdateCut or CommandKind.DescribeCut or CommandKind.SummarizeCut
        or CommandKind.ReadCut;

    /// <summary>Returns null for a kind that is missing here.</summary>
    public static CommandSample? Of(CommandKind kind) => HasFixedWork(kind) ? AmongManyKeys(kind)
        : OfKeys(kind) ?? OfHashesAndSets(kind) ?? OfSortedSets(kind) ?? OfLists(kind) ?? OfStreams(kind) ?? OfQueues(kind) ?? OfBatches(kind)
            ?? OfLocks(kind) ?? OfMoves(kind);

    public static IEnumerable<Encoder> Puts(int count, Expiry expiry = default) =>
        Each(count, (into, name) => PutCommand.Encode(into, name, "v"u8, expiry: expiry));

    private static CommandSample AmongManyKeys(CommandKind kind) => Usual(kind, group =>
    {
        // Not by an entry, because the usual samples rely on log indexes.
        for (var i = 0; i < Many; i++)
            group.State.Write(new Space(CommandSample.Partition, Keyspace.User), Name(i), new RecordHeader(1, 0), "v"u8);
        CommandSample.All[kind].Before?.Invoke(group);
    });

    private static CommandSample? OfKeys(CommandKind kind) => kind switch
    {
        CommandKind.Put or CommandKind.PutBeyondQuota or CommandKind.PutWithinAllowance or CommandKind.PutRecord =>
            On(LongText, As(kind, into => PutCommand.Encode(into, "text"u8, new byte[LongestValue], returnOld: true))),
        CommandKind.CompareAndSet =>
            On(LongText, into => CompareAndSetCommand.Encode(into, "text"u8, Expectation.OfValue(new byte[LongestValue]), new byte[LongestValue])),
        CommandKind.Get or CommandKind.Append or CommandKind.SetRange or CommandKind.Expire or CommandKind.GetDelete or CommandKind.GetExpire =>
            Usual(kind, LongText),
        CommandKind.Delete or CommandKind.DeleteRecord =>
            On(Keys(Most / 2), As(kind, With(Most / 2, DeleteCommand.EncodeEmpty, DeleteCommand.AddKey))),
        CommandKind.Rename => On(Hash(CommandLimits.CopiedElementsCeiling), into => RenameCommand.Encode(into, Key, "to"u8, copy: true)),
        CommandKind.GetAny => On(Hash(CommandLimits.CopiedElementsCeiling), into => GetAnyCommand.Encode(into, Key)),
        CommandKind.PutAny => new(into => PutAnyCommand.Encode(into, Key, ValueKind.Hash,
            Bytes(With(Most, whole => whole.WriteByte(CollectionHead.SmallForm), (whole, name) => ElementList.Write(whole, name, "v"u8))))),
        CommandKind.CountRange => On(Keys(Many), into => CountRangeCommand.Encode(into, [], exclusive: false, [], valuesOnly: false)),
        CommandKind.RangeRequire => On(Keys(Many), RangeDriver.ListChanges("a", "b")),
        CommandKind.Scan => On(Keys(Many), into => ScanCommand.Encode(into, [], [], exclusive: false, [], uint.MaxValue, uint.MaxValue)),
        CommandKind.KeyAt => Usual(kind, Keys(1_000, Expiry.At(2_000)) + PassTime),
        CommandKind.ExpireDue =>
            Usual(kind, Keys(Many, Expiry.At(2_000))) with { Encode = into => ExpireDueCommand.Encode(into, uint.MaxValue) },
        CommandKind.HyperLogLogMerge => new(With(Most, into => HyperLogLogMergeCommand.Encode(into, Key), HyperLogLogMergeCommand.AddSource)),
        CommandKind.Custom => new(into => TestCommands.Encode(into, "append", "v", SetDriver.Range(0, Most / 4))),
        _ => null,
    };

    private static CommandSample? OfHashesAndSets(CommandKind kind) => kind switch
    {
        CommandKind.ElementPut => new(PutElements(ValueKind.Hash, Most)),
        CommandKind.ElementRemove =>
            On(Hash(Most), With(Most - 1, into => ElementRemoveCommand.Encode(into, ValueKind.Hash, Key, Name(0)), ElementRemoveCommand.AddElement)),
        CommandKind.ElementGet => On(Hash(Most), With(Most, into => ElementGetCommand.Encode(into, null, Key), ElementGetCommand.AddElement)),
        CommandKind.ElementScan => On(Hash(Most), into => ElementScanCommand.Encode(into, null, Key, ElementPage.All)),
        CommandKind.ElementBrowse => On(Hash(Most / 2), into => ElementBrowseCommand.Encode(into, null, Key, [], null, Most, 16 << 20)),
        CommandKind.ElementRandom => On(Hash(Many), into => ElementRandomCommand.Encode(into, ValueKind.Hash, Key, -Most / 2, 1, namesOnly: false)),
        CommandKind.ElementRequire => On(Apply(into => ElementPutCommand.Encode(into, ValueKind.Hash, Key, "f"u8, new byte[LongestValue])),
            into => ElementRequireCommand.Encode(into, ValueKind.Hash, Key, "f"u8, exists: true, new byte[LongestValue])),
        CommandKind.Expected => new(RehearsalTests.Expect(Push(Most), new(Time: 1))),
        CommandKind.Rehearsal => new(RehearsalTests.Rehearse(Push(Most))),
        CommandKind.Preview => new(PreviewCommandTests.Preview("k", Push(Most))),
        CommandKind.SetPop => On(Set((Most / 2) + 1), SetDriver.Pop("k", Most / 2)),
        CommandKind.SetCombine => On(Set(Most), SetDriver.Combine(SetOperator.Union, "k")),
        CommandKind.SetStore => On(Set(Most / 2), SetDriver.CombineInto(SetOperator.Union, "k", "k")),
        _ => null,
    };

    private static CommandSample? OfSortedSets(CommandKind kind) => kind switch
    {
        CommandKind.SortedSetAdd => new(AddMembers(0, Most / 3)),
        CommandKind.SortedSetRemove =>
            On(Scores((Most / 3) + 1), With(Most / 3, into => SortedSetRemoveCommand.Encode(into, Key, Name(0)), SortedSetRemoveCommand.AddMember)),
        CommandKind.SortedSetRemoveRange => On(Scores((Most / 3) + 2_000),
            into => SortedSetRemoveRangeCommand.Encode(into, Key, MemberRange.All with { Start = 2_000 }, returnsMembers: true)),
        CommandKind.SortedSetStoreRange => On(Scores(Most / 3), into => SortedSetStoreRangeCommand.Encode(into, Key, Key, MemberRange.All)),
        CommandKind.SortedSetStoreCombined =>
            On(Scores(Most / 3), Combining(into => SortedSetStoreCombinedCommand.Encode(into, Key, CombineOperation.Union))),
        CommandKind.SortedSetCombine => On(Set(Most), Combining(into => SortedSetCombineCommand.Encode(into, CombineOperation.Union))),
        CommandKind.SortedSetGet => On(Scores(Many), With(Most, into => SortedSetGetCommand.Encode(into, Key), SortedSetGetCommand.AddMember)),
        CommandKind.SortedSetRange => On(Scores(Most), into => SortedSetRangeCommand.Encode(into, Key, MemberRange.All)),
        CommandKind.SortedSetRequire =>
            On(Scores(50_000), SortedSetSamples.Requiring([.. Key], [.. Enumerable.Range(0, 50_000).Select(i => (Name(i), (double)i))])),
        CommandKind.SortedSetRandom => On(Scores(Many), into => SortedSetRandomCommand.Encode(into, Key, -Most, 1)),
        _ => null,
    };

    private static CommandSample? OfLists(CommandKind kind) => kind switch
    {
        CommandKind.ListPush => new(Push(Most)),
        CommandKind.ListPop => On(Apply(Push(Most / 2)), into => ListPopCommand.Encode(into, Key, ListEnd.First, Most / 2)),
        CommandKind.ListMove or CommandKind.ListSet =>
            Usual(kind, Apply(into => ListPushCommand.Encode(into, "list"u8, ListEnd.Last, new byte[LongestValue]))),
        CommandKind.ListInsert => On(Apply(Push(Most)), into => ListInsertCommand.Encode(into, Key, ListEnd.Last, Name(Most - 1), "v"u8)),
        CommandKind.ListRemove => On(Apply(Push(Most)), into => ListRemoveCommand.Encode(into, Key, ListEnd.First, 1, Name(Most - 1))),
        CommandKind.ListTrim => On(Apply(Push(Most)), into => ListTrimCommand.Encode(into, Key, Most / 2, -1)),
        CommandKind.ListRange => On(Apply(Push(Most)), into => ListRangeCommand.Encode(into, Key, 0, -1)),
        CommandKind.ListFind => On(Apply(Push(Most)), into => ListFindCommand.Encode(into, Key, ListEnd.First, 0, 1, long.MaxValue, Name(Most - 1))),
        _ => null,
    };

    private static CommandSample? OfStreams(CommandKind kind) => kind switch
    {
        CommandKind.StreamAdd => On(Entries(Most), StreamDriver.Add("k", 0, new() { MaxLength = 1 })),
        CommandKind.StreamTrim => On(Entries(Most), StreamDriver.Trim("k", new() { MaxLength = 1 })),
        CommandKind.StreamRemove => On(Entries(Most / 2),
            into => StreamRemoveCommand.EncodeDelete(into, Key, [.. Enumerable.Range(1, Most / 2).Select(i => new StreamId((ulong)i, 0))])),
        CommandKind.StreamRange => On(Entries(Most), into => StreamRangeCommand.Encode(into, Key, StreamRange.All)),
        CommandKind.StreamDeliver => On(Entries(Most / 4) + Apply(StreamDriver.Group("k", GroupChange.Create)), StreamDriver.Deliver("k")),
        CommandKind.StreamGroupRemove => On(Pending(Most / 4), StreamDriver.Group("k", GroupChange.Destroy)),
        CommandKind.StreamClaim => On(Pending(Most / 4), StreamDriver.Claim("k")),
        CommandKind.StreamPending => On(Pending(Most / 2), into => StreamPendingCommand.Encode(into, Key, "g"u8, StreamRange.All)),
        CommandKind.StreamInfo => On(Pending(Most / 8), into => StreamInfoCommand.Encode(into, Key, StreamDetail.Full, [], Most)),
        _ => null,
    };

    private static CommandSample? OfQueues(CommandKind kind) => kind switch
    {
        CommandKind.QueueImport => new(into => QueueImportCommand.Encode(into, "q"u8, new(default, null, new byte[LongestValue]))),
        CommandKind.QueuePost => new(QueueDriver.Post(new string('v', LongestValue), mode: PostMode.Plain)),
        CommandKind.QueueAdd or CommandKind.QueueAddBeyondQuota or CommandKind.QueueAddWithinAllowance =>
            new(As(kind, QueueDriver.Add(new string('v', LongestValue)))),
        CommandKind.QueueTake => On(Messages, QueueDriver.Take(QueueTakeCommand.MaxSteps, attempts: 0)),
        CommandKind.QueueBrowse => On(Messages, into => QueueBrowseCommand.Encode(into, "q"u8, QueueBrowseCommand.MaxCount, 1_000, [])),
        CommandKind.QueueExchange or CommandKind.QueueWork => On(Messages, QueueDriver.Exchange(
            QueueDriver.Take(QueueTakeCommand.MaxSteps, attempts: 0),
            Enumerable.Range(0, QueueExchangeCommand.MaxItems).Select(i => ($"{99:x16}{i * 64:x5}", 1UL)),
            Enumerable.Repeat(QueueDriver.Add(new string('v', 100_000)), kind == CommandKind.QueueWork ? 0 : QueueExchangeCommand.MaxItems))),
        CommandKind.QueueRedeem => On(Receipts, QueueDriver.Redeem),
        CommandKind.QueueList => Usual(kind, Keys(Many)),
        CommandKind.QueueSettle => On(TakenMessages, into =>
        {
            QueueDriver.Settle(Settlement.Renew, "0", 1)(into);
            for (var i = 1; i < QueueSettleCommand.MaxRenewals; i++)
                QueueSettleCommand.AddDelivery(into, HashDriver.Bytes($"{i}"), 1);
        }),
        CommandKind.QueueDeadLetter or CommandKind.QueueMove => Usual(kind, LongMessage),
        _ => null,
    };

    private static CommandSample? OfBatches(CommandKind kind) => kind switch
    {
        CommandKind.Batch => new(StreamDriver.Batch(Puts(Most / 2))),
        CommandKind.Required => new(into =>
        {
            into.WriteEnvelope(kind);
            into.WriteByte((byte)CommandKind.ListPush);
            into.Write(Bytes(Push(Most)).AsSpan(CommandEnvelope.Size));
        }),
        CommandKind.GroupBatch => new(into => GroupBatchCommand.Encode(into, CommandSample.BothPartitions([.. Puts(Most / 4)]))),
        CommandKind.PrepareTransaction => new(Prepare) { HasIdentity = true },
        CommandKind.ReadTransaction => new(into => ReadTransactionCommand.Encode(
            into, 0, 0, CommandSample.BothPartitions([.. Each(Most / 4, (get, name) => GetCommand.Encode(get, name))]))),
        CommandKind.EndTransactions or CommandKind.SettleTransaction => Usual(kind, group =>
        {
            group.Apply(Prepare, Vote.Session, Vote.Sequence);
            group.Machine.Save();
        }),
        _ => null,
    };

    private static CommandSample? OfLocks(CommandKind kind) => kind switch
    {
        CommandKind.ReleaseLock or CommandKind.WithdrawClaim => Usual(kind, LeasedKeys),
        CommandKind.AcquireLock or CommandKind.AcquireLockBeyondQuota or CommandKind.AcquireLockWithinAllowance =>
            Usual(kind, LeasedKeys) with { Time = 100_000 },
        CommandKind.RenewLocks => Usual(kind, Locks(RenewLocksCommand.MaxLocks)) with
        {
            Encode = With(RenewLocksCommand.MaxLocks, RenewLocksCommand.EncodeEmpty,
                (into, name) => RenewLocksCommand.Add(into, CommandSample.Partition, name, "owner"u8, FirstEntry + NumberOf(name), 60_000)),
        },
        CommandKind.KeepClaims => Usual(kind, Locks(RenewLocksCommand.MaxLocks)) with
        {
            Time = 2_000,
            Encode = into =>
            {
                var claims = new List<KeptClaim>();
                With(RenewLocksCommand.MaxLocks, static _ => { }, (_, name) => claims.Add(new([.. name], [.. "owner"u8], 0, 60_000)))(into);
                KeepClaimsCommand.Encode(into, claims);
            },
        },
        CommandKind.NoteOutage => Usual(kind, Locks(Many) + BeginExport) with { Time = 2_000 },
        _ => null,
    };

    private static CommandSample? OfMoves(CommandKind kind) => kind switch
    {
        CommandKind.Export or CommandKind.Digest => Usual(kind, BeginExport + Keys(Many)),
        CommandKind.Release => Usual(kind, BeginExport + Keys(RecordTransfer.MaxKeys - 1)),
        CommandKind.ForgetChanges =>
            On(BeginExport + Keys(Most / 2), into => ForgetChangesCommand.Encode(into, FirstEntry, ulong.MaxValue, new(Name(Most)))),
        CommandKind.Import => CommandSample.All[kind] with { Encode = WithRecords(kind) },
        CommandKind.RestoreDates => Usual(kind, group => CommandSample.ImportDates(group, MessageState.IdCeiling)),
        CommandKind.Activate => CommandSample.All[kind] with { Encode = WithRecords(kind) },
        CommandKind.FindApplicationKey => Usual(kind, Apply(into => PutCommand.Encode(into, "a"u8, new byte[LongestValue - 1_024]))),
        _ => null,
    };

    private static CommandSample On(Setup before, Encoder encode) => new(encode) { Before = before };

    /// <summary>The command of <see cref="CommandSample.All"/>, on other data.</summary>
    private static CommandSample Usual(CommandKind kind, Setup before) => CommandSample.All[kind] with { Before = before };

    private static Setup Apply(Encoder encode) => group => Assert.Equal(ResultStatus.Ok, new CommandResult(group.Apply(encode)).Status);

    private static Setup LongText => Apply(into => PutCommand.Encode(into, "text"u8, new byte[LongestValue]));

    private static Setup BeginExport => Apply(CommandSample.All[CommandKind.BeginExport].Encode);

    private static Setup LongMessage =>
        QueueDriver.FillTaken + Apply(into => ElementPutCommand.Encode(into, ValueKind.Hash, "q:messages"u8, "value:n"u8, new byte[LongestValue]));

    private static Setup TakenMessages => group =>
    {
        for (var i = 0; i < QueueSettleCommand.MaxRenewals; i++)
            QueueDriver.FillTaken(group, $"{i}");
    };

    private static Setup Receipts => group =>
    {
        for (var i = 0; i < 10_000; i++)
            group.Apply(into => PutCommand.Encode(into, HashDriver.Bytes($"q:due:done:{i:x21}"), []));
    };

    private static Setup LeasedKeys => Apply(into =>
    {
        var batch = new BatchBuilder(into);
        batch.AddCondition("lock"u8, LockToken | BatchCommand.LockFlag);
        foreach (var put in Puts(Many, Expiry.WithLease(LeaseMark.Of("lock"u8, LockToken))))
            batch.Add(Bytes(put));
    });

    private static Setup Keys(int count, Expiry expiry = default) => group =>
    {
        foreach (var puts in Puts(count, expiry).Chunk(Many))
            Apply(StreamDriver.Batch(puts))(group);
    };

    private static Setup Locks(int count) => group =>
    {
        foreach (var acquire in Each(count, (into, name) => AcquireLockCommand.Encode(into, name, "owner"u8, 60_000, wait: false)))
            Apply(acquire)(group);
    };

    private static Setup Hash(int count) => Apply(PutElements(ValueKind.Hash, count));

    private static Setup Set(int count) => Apply(PutElements(ValueKind.Set, count));

    private static Setup Scores(int count) => group =>
    {
        for (var first = 0; first < count; first += Many)
            Apply(AddMembers(first, Math.Min(Many, count - first)))(group);
    };

    private static Setup Entries(int count) => group => group.AddEntries("k", count);

    private static Setup Pending(int count) => Entries(count) + Apply(StreamDriver.Group("k", GroupChange.Create)) + (group =>
    {
        for (var delivered = 0; delivered < count; delivered += Many)
            Apply(StreamDriver.Deliver("k", Many))(group);
    });

    private static void Messages(CommandDriver group)
    {
        for (var i = 0; i < QueueBrowseCommand.MaxCount; i++)
            Apply(QueueDriver.Add("v"))(group);
    }

    private static void PassTime(CommandDriver group) => group.Machine.ApplyEmpty(new AppliedPosition(group.Index + 1, group.Term, 0), 3_000);

    private static void Prepare(PooledBuffer into) =>
        PrepareTransactionCommand.Encode(into, Vote, [], mayWait: false, 1_000, CommandSample.BothPartitions([.. Puts(Most / 4)]));

    private static Encoder WithRecords(CommandKind kind) =>
        With(Most, CommandSample.All[kind].Encode, (into, name) => TransferredRecords.Write(into, name, new RecordHeader(1, 0), "v"u8));

    private static Encoder PutElements(ValueKind kind, int count) =>
        With(count, into => ElementPutCommand.Encode(into, kind, Key, Name(0), []), (into, name) => ElementPutCommand.AddElement(into, name, []));

    private static Encoder Push(int count) => With(count, into => ListPushCommand.Encode(into, Key, ListEnd.Last, "v"u8), ListPushCommand.AddValue);

    private static Encoder AddMembers(int first, int count) => into =>
    {
        SortedSetAddCommand.Encode(into, Key, Name(first), first);
        for (var i = first + 1; i < first + count; i++)
            MemberList.Write(into, Name(i), i);
    };

    private static Encoder Combining(Encoder head) => head + (into => SortedSetCombineCommand.AddSource(into, Key));

    private static Encoder As(CommandKind kind, Encoder encode) => encode + (into => CommandEnvelope.SetKind(into.WritableSpan, kind));

    private static Encoder With(int count, Encoder head, Action<PooledBuffer, ReadOnlySpan<byte>> add) => into =>
    {
        head(into);
        for (var i = 0; i < count; i++)
            add(into, Name(i));
    };

    private static IEnumerable<Encoder> Each(int count, Action<PooledBuffer, ReadOnlySpan<byte>> encode) =>
        Enumerable.Range(0, count).Select<int, Encoder>(i => into => encode(into, Name(i)));

    private static byte[] Name(int number) => [(byte)'a', (byte)(number >> 16), (byte)(number >> 8), (byte)number];

    private static ulong NumberOf(ReadOnlySpan<byte> name) => (ulong)((name[1] << 16) | (name[2] << 8) | name[3]);

    private static byte[] Bytes(Encoder encode)
    {
        using var buffer = new PooledBuffer();
        encode(buffer);
        return buffer.Span.ToArray();
    }
}
