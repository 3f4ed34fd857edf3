using RaftKv.Consensus.Groups.Status;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Elements;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Sets;
using RaftKv.Engine.State.Commands.Streams;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Commands.Transfers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Partitions;
using RaftKv.Engine.State.Streams;
using RaftKv.Engine.State.Transactions;
using RaftKv.Engine.Store;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.State;
using Xunit;
using static RaftKv.Tests.Unit.State.HashDriver;

namespace RaftKv.Tests.Unit.State;

/// <summary>Elements with records of their own, when their key is replaced, rolled back, prepared or moved.</summary>
public sealed class LargeCollectionTests : IDisposable
{
    private const uint Partition = 5;

    private readonly CommandDriver _group = new(1);
    private readonly CommandDriver _other = new(2);
    private readonly ulong _session;
    private ulong _sequence;
    private ulong _transfer;
    private ulong _parts;

    public LargeCollectionTests()
    {
        foreach (var group in new[] { _group, _other })
        {
            group.Apply(into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));
            group.Partition = Partition;
        }

        _group.Apply(into => SetPartitionCommand.Encode(into, default));
        _session = _group.OpenSession();
        _group.Run(Put("h", Numbered(100)));
    }

    public void Dispose()
    {
        _group.Dispose();
        _other.Dispose();
    }

    [Theory]
    [InlineData("delete")]
    [InlineData("set")]
    [InlineData("expire")]
    [InlineData("rename")]
    [InlineData("clear")]
    public void The_elements_end_with_their_key(string how)
    {
        _group.Run(into => PutCommand.Encode(into, "text"u8, new byte[25]));
        _group.Run(how switch
        {
            "delete" => Delete("h"),
            "set" => into => PutCommand.Encode(into, "h"u8, "x"u8),
            "expire" => into => ExpireCommand.Encode(into, "h"u8, Expiry.After(5)),
            "rename" => Rename("text", "h"),
            _ => ClearCommand.Encode,
        });
        _group.Time += 10;
        _group.MoveBySnapshot();
        _group.CollectGarbage();
        Assert.Equal((0, long.MaxValue), (_group.CountElements(), _group.Machine.EarliestExpiry));
    }

    [Fact]
    public void Garbage_is_removed_in_steps_that_delay_no_expiry()
    {
        _group.Run(Put("h", Numbered(28_000)));
        _group.Run(Delete("h"));
        _group.Run(into => PutCommand.Encode(into, "soon"u8, "x"u8, expiry: Expiry.After(1)));
        Assert.Equal(28_000, _group.CountElements());
        Assert.True(_group.ExpireDue() && _group.ExpireDue() && _group.ExpireDue());
        Assert.Equal((4_000, 0), (_group.CountElements(), _group.Run(CountCommand.Encode).Number));
    }

    [Fact]
    public void A_client_that_fills_and_deletes_cannot_pile_up_garbage()
    {
        for (var i = 0; i < 50; i++)
        {
            _group.Run(Delete("h"));
            _group.Run(Put("h", Numbered(100)));
        }

        Assert.Equal(100, _group.CountElements());
    }

    [Fact]
    public void Nor_can_one_with_long_values()
    {
        string[] fields = [.. Enumerable.Range(0, 8).Select(i => $"{i}={new string('v', 1 << 20)}")];
        for (var i = 0; i < 4; i++)
        {
            _group.Apply(Delete("long"));
            _group.Apply(Put("long", fields));
        }

        Assert.Equal(108, _group.CountElements());
    }

    [Fact]
    public void Nor_can_one_that_makes_short_values_long()
    {
        string[] fields = [.. Numbered(65).Select(f => f.PadRight(100_000, 'v'))];
        for (var i = 0; i < 4; i++)
        {
            _group.Apply(Delete("h"));
            _group.Apply(Put("h", Numbered(65)));
            _group.Apply(Put("h", fields));
        }

        Assert.Equal(65, _group.CountElements());
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Nor_can_transactions_over_several_groups(bool isSaved)
    {
        for (var i = 0; i < 5; i++)
        {
            var (vote, _) = Prepare(Delete("h"), Put("h", Numbered(100)));
            if (isSaved)
                _group.MoveBySnapshot();
            End(vote, isCommitted: true);
        }

        Assert.Equal(100, _group.CountElements());
        Assert.Equal(Numbered(100), _group.ReadHash("h"));
    }

    [Fact]
    public void A_batch_of_short_writes_removes_one_long_element()
    {
        _group.Run(Put("long", [.. Enumerable.Range(0, 8).Select(i => $"{i}={new string('v', 100_000)}")]));
        _group.Run(Delete("long"));
        _group.Run(into => CommandSample.EncodeBatch(into, [.. Enumerable.Range(0, 8).Select(i => Put("h", $"{i}=x"))]));
        Assert.Equal(108 + 7, _group.CountElements());
    }

    [Fact]
    public void A_batch_of_long_values_removes_one_step_of_short_elements()
    {
        _group.Run(Put("short", Numbered(11_000)));
        _group.Run(Delete("short"));
        var value = new string('v', 3_000_000);
        _group.Apply(into => CommandSample.EncodeBatch(into, Put("h", $"a={value}"), Put("h", $"b={value}")));
        Assert.InRange(_group.CountElements(), 3_090, 3_110);
    }

    [Fact]
    public void A_failed_batch_leaves_elements_and_garbage_as_they_were()
    {
        _group.Run(Put("dead", Numbered(70)));
        _group.Run(Delete("dead"));
        var failed = _group.Run(into => CommandSample.EncodeBatch(
            into, Put("h", "f00000=x", "new=1"), Delete("h"), Put("g", Numbered(200)), ClearCommand.Encode, Put("h", Numbered(65)),
            Rename("absent", "x")));
        Assert.Equal(ResultStatus.NotFound, failed.Status);
        Assert.Equal(170, _group.CountElements());
        _group.CollectGarbage();
        Assert.Equal(Numbered(100), _group.ReadHash("h"));
    }

    [Theory]
    [InlineData(true, true)]
    [InlineData(true, false)]
    [InlineData(false, true)]
    public void A_prepared_transaction_alone_sees_its_elements(bool isCommitted, bool isSaved)
    {
        string[] changed = ["a=1", "f00000=x", .. Numbered(99)[2..], "z=2"];
        // The commit removes h before it writes z.
        var (vote, result) = Prepare(
            Put("h", "z=2", "a=1", "f00000=x"), Remove("h", "f00001", "f00099"), Rename("h", "z"), Put("temporary", Numbered(70)),
            Delete("temporary"), All("z"), into => ElementRandomCommand.Encode(into, ValueKind.Hash, "z"u8, 99, 1, namesOnly: false));
        var pages = new List<string[]>();
        var results = new CommandResult(PartitionBatches.ReadResults(new CommandResult(result).Body)[0]).Batch;
        for (var i = 0; results.MoveNext(); i++)
        {
            if (i >= 5)
                pages.Add(Fields(results.Current));
        }

        Assert.Equal(changed, pages[0]);
        Assert.Equal(99, pages[1].Intersect(changed).Count());
        Assert.Equal(Numbered(100), _group.ReadHash("h"));
        if (isSaved)
            _group.MoveBySnapshot();
        End(vote, isCommitted);
        _group.CollectGarbage();
        Assert.Equal(isCommitted ? changed : Numbered(100), _group.ReadHash(isCommitted ? "z" : "h"));
        Assert.Equal(100, _group.CountElements());
    }

    [Fact]
    public void Random_fields_of_a_changed_hash_stay_within_the_ceilings()
    {
        _group.Run(Put("h", Numbered(5_000)));
        var (_, result) = Prepare(Put("h", "a=1"), into => ElementRandomCommand.Encode(into, ValueKind.Hash, "h"u8, 500, 1, namesOnly: false));
        Assert.Equal(ResultStatus.Ok, new CommandResult(result).Status);
    }

    [Fact]
    public void Prepared_elements_count_against_the_quota()
    {
        var used = _group.Run(UsageCommand.Encode).UsedBytes;
        _group.Apply(into => SetPartitionCommand.Encode(into, new PartitionQuota(used + 100, 0)));
        var value = new string('v', 59);
        Assert.Equal(ResultStatus.QuotaExceeded, new CommandResult(Prepare(Put("h", $"a={value}"), Put("h", $"b={value}")).Result).Status);
        var (vote, _) = Prepare(Put("h", $"a={value}"));
        Assert.Equal(ResultStatus.QuotaExceeded, _group.Run(Put("g", $"a={value}")).Status);
        End(vote, isCommitted: false);
        Assert.Equal(ResultStatus.Ok, _group.Run(Put("g", $"a={value}")).Status);
    }

    [Fact]
    public void The_quota_of_elements_is_exact_and_ignores_garbage()
    {
        LimitElements(102);
        _group.Restart();
        var refused = _group.Run(Put("h", "a=1", "b=1", "c=1"));
        Assert.Equal((ResultStatus.QuotaExceeded, QuotaKind.Elements, 102), (refused.Status, refused.Quota, refused.QuotaLimit));
        Assert.Equal(ResultStatus.Ok, _group.Run(Put("h", "a=1", "b=1")).Status);
        Assert.Equal(ResultStatus.Ok, _group.Run(Put("small", Numbered(64))).Status);
        Assert.Equal(ResultStatus.QuotaExceeded, _group.Run(Put("small", "a=1")).Status);
        Assert.Equal(ResultStatus.QuotaExceeded, _group.Run(Rename("h", "copy", copy: true)).Status);
        Assert.Equal(102, _group.Run(UsageCommand.Encode).UsedElements);
        _group.Run(Delete("h"));
        Assert.Equal((0, 102), (_group.Run(UsageCommand.Encode).UsedElements, _group.CountElements()));
        Assert.Equal(ResultStatus.Ok, _group.Run(Put("g", Numbered(102))).Status);
    }

    [Fact]
    public void Beyond_the_quota_elements_can_still_be_changed_moved_and_removed()
    {
        _group.Run(SetDriver.Add("from", SetDriver.Range(0, 70)));
        _group.Run(SetDriver.Add("to", SetDriver.Range(100, 70)));
        _group.Run(SetDriver.Add("small", "x"));
        LimitElements(1);
        Assert.All([Put("h", "f00000=longer"), Remove("h", "f00001"), Rename("h", "g"), SetDriver.Move("from", "to", "m000001")],
            command => Assert.Equal(ResultStatus.Ok, _group.Run(command).Status));
        Assert.Equal(ResultStatus.QuotaExceeded, _group.Run(SetDriver.Move("small", "to", "x")).Status);
    }

    [Fact]
    public void At_a_full_quota_a_moved_element_can_make_its_target_large()
    {
        _group.Run(SetDriver.Add("from", SetDriver.Range(0, 70)));
        _group.Run(SetDriver.Add("to", SetDriver.Range(100, 64)));
        LimitElements(170);
        Assert.Equal(ResultStatus.Ok, _group.Run(SetDriver.Move("from", "to", "m000001")).Status);
        Assert.Equal(234, _group.Run(UsageCommand.Encode).UsedElements);
        Assert.Equal(ResultStatus.QuotaExceeded, _group.Run(SetDriver.Add("from", "x")).Status);
    }

    [Fact]
    public void Level_3_keeps_its_steps_of_garbage_until_the_level_rises()
    {
        using var group = new CommandDriver(1);
        group.Apply(into => SetFeatureLevelCommand.Encode(into, 3));
        group.Run(Put("h", Numbered(9_000)));
        group.Run(Delete("h"));
        group.ExpireDue();
        Assert.Equal(7_000, group.CountElements());
        group.Run(Put("long", $"a={new string('v', 700_000)}"));
        Assert.Equal(4_999, group.CountElements());
        group.Apply(into => SetFeatureLevelCommand.Encode(into, 4));
        group.MoveBySnapshot();
        group.ExpireDue();
        Assert.Equal(1, group.CountElements());
    }

    [Fact]
    public void A_prepared_transaction_reserves_its_number_of_elements()
    {
        LimitElements(200);
        Assert.Equal(ResultStatus.QuotaExceeded, new CommandResult(Prepare(Put("a", Numbered(70)), Put("b", Numbered(70))).Result).Status);
        var (vote, _) = Prepare(Put("a", Numbered(100)));
        _group.MoveBySnapshot();
        Assert.Equal(ResultStatus.QuotaExceeded, _group.Run(Put("h", "a=1")).Status);
        End(vote, isCommitted: false);
        Assert.Equal(ResultStatus.Ok, _group.Run(Put("h", "a=1")).Status);
    }

    [Fact]
    public void The_quota_of_elements_moves_with_its_partition()
    {
        LimitElements(100);
        BeginMove();
        EndMove();
        Assert.Equal(ResultStatus.QuotaExceeded, _other.Run(Put("h", "a=1")).Status);
    }

    [Theory]
    [InlineData(0, ResultStatus.Ok)]
    [InlineData(CommandLimits.AccessCeiling - 150, ResultStatus.ConditionFailed)]
    public void A_trim_restarts_a_move_only_if_it_cannot_list_its_entries(int spentAccesses, ResultStatus release)
    {
        _group.AddEntries("s", 300, bytes: 100);
        BeginMove();
        _group.Run(StreamDriver.Batch([StreamDriver.Spend(spentAccesses + 1), StreamDriver.Trim("s", new() { MaxLength = 100 })]));
        Assert.Equal(100, _group.ReadStream("s", StreamRange.None).Collection.Count);
        Assert.Equal(release, _group.Run(into => ReleaseCommand.Encode(into, _transfer, 1 << 20)).Status);
    }

    [Fact]
    public void A_rollback_repeats_the_mark_of_a_rename_for_a_split()
    {
        Assert.True(BeginExportCommand.TryReadResult(_group.Run(into => BeginExportCommand.Encode(into, 0, 1)), out _, out var split));
        _group.Run(into => CommandSample.EncodeBatch(into, Delete("h"), Rename("absent", "x")));
        Assert.Equal(ResultStatus.ConditionFailed, _group.Run(into => ReleaseCommand.Encode(into, split.Number, 999, refusesRenames: true)).Status);
        Assert.Equal(ResultStatus.Ok, _group.Run(into => ReleaseCommand.Encode(into, split.Number, 999)).Status);
    }

    [Fact]
    public void A_move_sends_changed_elements_and_leaves_garbage_behind()
    {
        _group.Run(Put("dead", Numbered(80)));
        _group.Run(Put("large", Numbered(3_000)));
        BeginMove();
        _group.Run(Put("large", "f00000=x"));
        _group.Run(Remove("large", "f00001"));
        _group.Run(Rename("h", "z"));
        _group.Run(Delete("dead"));
        _group.CollectGarbage();
        Assert.Equal(6, Send(onlyChanged: true));
        _group.Run(Rename("z", "a"));
        _group.Run(Put("large", "last=1"));
        EndMove();
        _other.CollectGarbage();
        Assert.Equal(Numbered(100), _other.ReadHash("a"));
        Assert.Equal(["f00000=x", .. Numbered(3_000)[2..], "last=1"], _other.ReadHash("large"));
        Assert.Equal(3_100, _other.CountElements());
    }

    [Fact]
    public void A_move_sends_only_the_last_of_many_replacements()
    {
        _group.Run(SetDriver.Add("source", SetDriver.Range(0, 500)));
        BeginMove();
        for (var i = 0; i < 10; i++)
            _group.Run(SetDriver.CombineInto(SetOperator.Union, "union", "source"));
        Assert.Equal(1 + 500, Send(onlyChanged: true, changedBytes: 1 << 20));
        EndMove();
        _other.CollectGarbage();
        Assert.Equal(SetDriver.Range(0, 500), _other.ReadSet("union"));
    }

    [Fact]
    public void A_stream_that_is_trimmed_by_copying_during_a_move_arrives_whole()
    {
        _group.AddEntries("s", 10_200);
        _group.Apply(StreamDriver.Group("s", GroupChange.Create));
        _group.Apply(StreamDriver.Deliver("s", 3));
        BeginMove();
        _group.Apply(StreamDriver.Add("s", 20_000));
        _group.Apply(StreamDriver.Add("s", 20_001, new() { MaxLength = 100 }));
        Assert.InRange(Send(onlyChanged: true, changedBytes: 1 << 20), 12, 20);
        _group.Apply(StreamDriver.Add("s", 20_002));
        var before = Describe(_group);
        EndMove();
        _other.CollectGarbage();
        Assert.Equal(101, _other.ReadStream("s", StreamRange.None).Collection.Count);
        Assert.Equal(before, Describe(_other));
        Assert.InRange(_other.CountElements(), 201, 220);

        static byte[] Describe(CommandDriver group) =>
            new CommandResult(group.Query(into => GetAnyCommand.Encode(into, "s"u8))).Body.ToArray();
    }

    [Fact]
    public void A_key_that_expires_in_the_new_group_first_can_still_be_renewed()
    {
        _group.Run(into => ExpireCommand.Encode(into, "h"u8, Expiry.After(100)));
        BeginMove();
        _other.Time += 200;
        _other.CollectGarbage();
        _group.Run(into => ExpireCommand.Encode(into, "h"u8, Expiry.None));
        EndMove();
        _other.CollectGarbage();
        Assert.Equal(Numbered(100), _other.ReadHash("h"));
    }

    [Fact]
    public void Elements_that_were_sent_before_a_rollback_are_sent_again()
    {
        BeginMove();
        _group.Run(into => CommandSample.EncodeBatch(into, Put("h", "f00000=x"), Rename("absent", "x")));
        Assert.Equal(2, Send(onlyChanged: true));
    }

    [Fact]
    public void Metrics_count_a_moving_hash_once()
    {
        BeginMove();
        Assert.Equal((1, 100), Count());
        EndMove();
        Assert.Equal((1, 100), Count());

        (long Hashes, long Elements) Count()
        {
            var counts = new KeyCounts();
            counts.Add(_group.Machine);
            counts.Add(_other.Machine);
            return (counts.Keys.Single(k => k.Kind == "hash").Count, counts.Elements);
        }
    }

    [Fact]
    public void A_group_that_has_not_risen_yet_refuses_the_key_of_a_large_collection()
    {
        using var earlier = new CommandDriver(3);
        earlier.Apply(into => SetFeatureLevelCommand.Encode(into, 2));
        earlier.Partition = Partition;
        BeginMove();
        var page = _group.Query(into => ExportCommand.Encode(into, _transfer, onlyChanged: false, 1, behind: null));
        var key = ExportPage.Read(new CommandResult(page)).Records.ToArray();
        earlier.Run(into => BeginImportCommand.Encode(into, 1, _transfer, 1, 1_000));
        Assert.Equal(ResultStatus.Malformed, earlier.Run(into => ImportCommand.Encode(into, 1, _transfer, 1, key)).Status);
    }

    [Fact]
    [Trait(Tier.Name, Tier.Gate)]
    public void Work_that_a_command_does_not_name_counts_against_the_ceiling()
    {
        _group.Run(Put("small", Numbered(64)));
        Action<PooledBuffer>[] makeLarge = [Rename("small", "copy", copy: true), Put("copy", "x=1")];
        var batch = _group.Run(into => CommandSample.EncodeBatch(into, [.. Enumerable.Repeat(makeLarge, 4_000).SelectMany(c => c)]));
        Assert.Equal(ResultStatus.LimitExceeded, batch.Status);

        // Each page begins with the elements that the transaction has removed.
        Action<PooledBuffer> first = into => ElementScanCommand.Encode(into, ValueKind.Hash, "h"u8, ElementPage.All with { MaxCount = 1 });
        Action<PooledBuffer>[] commands = [Remove("h", [.. Numbered(99).Select(f => f[..6])]), .. Enumerable.Repeat(first, 3_000)];
        Assert.Equal(ResultStatus.Ok, new CommandResult(Prepare(commands).Result).Status);

        // Level 3 counts those elements, so its votes have a lower limit than its batches.
        using var earlier = new CommandDriver(3);
        earlier.Apply(into => SetFeatureLevelCommand.Encode(into, 3));
        earlier.Run(Put("h", Numbered(100)));
        var voted = CommandSample.BothPartitions(commands)[0].Batch;
        var result = earlier.Apply(
            into => PrepareTransactionCommand.Encode(into, new VoteId(8, 3, 4), [], mayWait: false, 1_000, [(0, voted)]), earlier.OpenSession(), 1);
        Assert.Equal(ResultStatus.LimitExceeded, new CommandResult(result).Status);
    }

    [Fact]
    public void The_estimate_of_a_read_includes_the_elements()
    {
        _group.Run(Put("h", $"long={new string('v', 100_000)}"));
        Assert.InRange(Estimate(All("h")), 100_000, 110_000);
        Assert.InRange(Estimate(into => ElementRandomCommand.Encode(into, ValueKind.Hash, "h"u8, 101, 1, namesOnly: false)), 100_000, 110_000);
        Assert.InRange(Estimate(Get("long")), 100_000, 110_000);
        Assert.InRange(Estimate(Get("f00001")), 1, 200);

        static Action<PooledBuffer> Get(string field) => into =>
        {
            ElementGetCommand.Encode(into, ValueKind.Hash, "h"u8);
            ElementGetCommand.AddElement(into, Bytes(field));
        };

        long Estimate(Action<PooledBuffer> encode) => _group.Machine.EstimateResult(new CommandSample(encode).Encoded(), new FetchedRecords());
    }

    private void LimitElements(long elements) =>
        _group.Apply(into => SetPartitionCommand.Encode(into, new PartitionQuota { MaxElements = elements }));

    private (VoteId Vote, byte[] Result) Prepare(params Action<PooledBuffer>[] commands)
    {
        var batch = CommandSample.BothPartitions(commands)[0].Batch;
        var result = _group.Apply(
            into => PrepareTransactionCommand.Encode(into, new VoteId(8, 3, 4), [], mayWait: false, 1_000, [(Partition, batch)]),
            _session, ++_sequence);
        return (new VoteId(1, _session, _sequence), result);
    }

    private void End(VoteId vote, bool isCommitted) => _group.Run(into =>
    {
        EndTransactionsCommand.Encode(into);
        EndTransactionsCommand.Add(into, vote, isCommitted ? TransactionEnding.Committed : TransactionEnding.Aborted);
    });

    private void BeginMove()
    {
        Assert.True(BeginExportCommand.TryReadResult(_group.Run(into => BeginExportCommand.Encode(into, 2, 1)), out var time, out var transfer));
        _transfer = transfer.Number;
        _other.Run(into => BeginImportCommand.Encode(into, 1, _transfer, 1, time));
        Send(onlyChanged: false);
    }

    /// <summary>Sends all pages, and returns the number of their records.</summary>
    private int Send(bool onlyChanged, uint changedBytes = 1)
    {
        var (count, last) = (0, default(RecordName?));
        for (var hasMore = true; hasMore;)
        {
            var maxBytes = onlyChanged ? changedBytes : 1 << 20;
            var page = ExportPage.Read(new CommandResult(_group.Query(into => ExportCommand.Encode(into, _transfer, onlyChanged, maxBytes, last))));
            var (records, index, sent) = (page.Records.ToArray(), page.Index, page.Last);
            (hasMore, last) = (page.HasMore, onlyChanged ? null : sent);
            Assert.Equal(ResultStatus.Ok, _other.Run(into => ImportCommand.Encode(into, 1, _transfer, ++_parts, records)).Status);
            if (onlyChanged)
                _group.Run(into => ForgetChangesCommand.Encode(into, _transfer, index, sent));
            for (var read = new TransferredRecords(records); read.MoveNext();)
                count++;
            Assert.InRange(count, 0, 20_000);
        }

        return count;
    }

    private void EndMove()
    {
        var released = _group.Run(into => ReleaseCommand.Encode(into, _transfer, 1 << 20));
        var (revision, body) = (released.Revision, released.Body.ToArray());
        Assert.Equal(ResultStatus.Ok, _other.Run(into => ActivateCommand.Encode(into, 1, _transfer, revision, [], body)).Status);
    }
}
