using RaftKv.Consensus.Groups.Status;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Commands.Streams;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.State.Partitions;
using RaftKv.Engine.State.Streams;
using RaftKv.Engine.Store;
using RaftKv.Tests.Harness.State;
using Xunit;
using static RaftKv.Tests.Unit.State.StreamDriver;

namespace RaftKv.Tests.Unit.State;

/// <summary>Commands on a stream. Those with a size run on one record, and on a record for each entry.</summary>
public sealed class StreamCommandTests : IDisposable
{
    /// <summary>At this level a stream removes its elements one by one, as prepared transactions do at all levels.</summary>
    private const int LevelWithoutRanges = 3;

    private CommandDriver _group = new();

    public StreamCommandTests() => StartAt(FeatureLevel.Current);

    public static TheoryData<int> Sizes => [3, 100];

    private long Length => _group.ReadStream("s", StreamRange.None).Collection.Count;

    public void Dispose() => _group.Dispose();

    [Theory]
    [MemberData(nameof(Sizes))]
    public void The_last_id_cannot_be_added_again(int size)
    {
        _group.AddEntries("s", size);
        Assert.Equal(ResultStatus.StreamRefused, _group.Run(Add("s", (ulong)size)).Status);
        Assert.Equal(ResultStatus.Ok, _group.Run(Add("s", (ulong)size + 1)).Status);
    }

    [Fact]
    public void Ids_do_not_go_back_with_the_wall_clocks()
    {
        Assert.Equal(new(500, 0), AddAt(500));
        Assert.Equal(new(500, 1), AddAt(400));
        _group.Run(Trim("s", new() { MaxLength = 0 }));
        Assert.Equal(new(500, 2), AddAt(500));

        StreamId AddAt(long date) => StreamId.Read(_group.Run(into =>
        {
            Add("s", 0)(into);
            CommandTable.ShiftDates(into.WritableSpan, _group.Time - date);
        }).Body);
    }

    [Theory]
    [MemberData(nameof(Sizes))]
    public void A_late_reader_sees_what_was_trimmed_and_deleted(int size)
    {
        _group.AddEntries("s", size);
        _group.Run(Add("s", 1_000, new() { MaxLength = 2 }));
        _group.Run(into => StreamRemoveCommand.EncodeDelete(into, "s"u8, new StreamId(1_000, 0)));
        Assert.Equal(new(new(1_000, 0), new(1_000, 0), new((ulong)size - 1, 0), size + 1), _group.ReadStream("s", StreamRange.All).Head);
        _group.Run(Add("s", 2_000, new() { MaxLength = 0 }));
        Assert.Equal((0, new StreamId(2_000, 0)), (Length, _group.ReadStream("s", StreamRange.All).Head.MaxTrimmedId));
    }

    [Theory]
    [MemberData(nameof(Sizes))]
    public void A_page_ends_at_its_count_or_its_bytes(int size)
    {
        _group.AddEntries("s", size);
        var page = _group.ReadStream("s", StreamRange.After(new(1, 0), 1));
        Assert.Equal((1, true, size), (page.Entries.Count(), page.Collection.HasMore, page.Collection.Count));
        page = _group.ReadStream("s", StreamRange.All, maxBytes: 0);
        Assert.Equal((1, true), (page.Entries.Count(), page.Collection.HasMore));
        page = _group.ReadStream("s", StreamRange.After(new(1, 0)), maxBytes: 10_000);
        Assert.Equal((size - 1, false), (page.Entries.Count(), page.Collection.HasMore));
    }

    [Theory]
    [MemberData(nameof(Sizes))]
    public void A_consumer_that_finds_nothing_does_not_change_the_key(int size)
    {
        _group.AddEntries("s", size);
        _group.Run(Group("s", GroupChange.Create));
        var revision = _group.Run(Deliver("s")).Revision;
        Assert.True(_group.Run(Deliver("s")).Body.IsEmpty);
        Assert.True(_group.Run(Deliver("s", pendingAfter: new(1_000, 0))).Body.IsEmpty);
        Assert.Equal(revision, new CommandResult(_group.Query(Describe("s"))).Revision);
    }

    [Theory]
    [MemberData(nameof(Sizes))]
    public void A_quota_or_a_guard_refuses_the_whole_command(int size)
    {
        _group.AddEntries("s", size);
        _group.Run(Group("s", GroupChange.Create));
        var before = _group.Query(Describe("s"));
        SetQuota(new(_group.Run(UsageCommand.Encode).UsedBytes + 10, 0));
        Assert.Equal(QuotaKind.Bytes, _group.Run(Add("s", 0, new() { MaxLength = size }, bytes: 100)).Quota);
        Assert.Equal(before, _group.Query(Describe("s")));
        Assert.Equal(ResultStatus.Ok, _group.Run(Add("s", 0, new() { MaxLength = size })).Status);

        SetQuota(default);
        _group.Run(into => SetGuardCommand.Encode(into, "s"u8, "lock"u8));
        before = _group.Query(Describe("s"));
        foreach (var write in new[] { Add("s", 0), Trim("s", new() { MaxLength = 0 }), Deliver("s"), Group("s", GroupChange.Destroy) })
            Assert.Equal(ResultStatus.StaleToken, _group.Run(write).Status);
        Assert.Equal(before, _group.Query(Describe("s")));
    }

    [Theory]
    [InlineData(10)]
    [InlineData(100)]
    public void A_full_tenant_can_deliver_and_claim_up_to_twice_its_quota(int size)
    {
        _group.AddEntries("s", size);
        _group.Run(Group("s", GroupChange.Create));
        var quota = _group.Run(UsageCommand.Encode).UsedBytes;
        SetQuota(new(quota, 0));
        Assert.Equal(ResultStatus.Ok, _group.Run(Deliver("s")).Status);
        Assert.Equal(ResultStatus.Ok, _group.Run(Claim("s")).Status);
        Assert.Equal(QuotaKind.Bytes, _group.Run(Add("s", 0)).Quota);

        // The consumer acknowledges nothing.
        for (var i = 0; i < size && _group.Run(Deliver("s")).Status == ResultStatus.Ok;)
            i++;
        var before = _group.Query(Describe("s"));
        Assert.Equal(ResultStatus.QuotaExceeded, _group.Run(Deliver("s")).Status);
        Assert.Equal(before, _group.Query(Describe("s")));
        Assert.InRange(_group.Run(UsageCommand.Encode).UsedBytes, (2 * quota) - 80, 2 * quota);
    }

    [Theory]
    [InlineData(20)]
    [InlineData(100)]
    public void A_delivery_is_shortened_to_fit_twice_the_quota_of_elements(int size)
    {
        _group.AddEntries("s", size);
        _group.Run(Group("s", GroupChange.Create));
        SetQuota(new() { MaxElements = size + 2 });
        Assert.Equal(ResultStatus.Ok, _group.Run(Deliver("s")).Status);
        Assert.Equal(ResultStatus.Ok, _group.Run(Claim("s")).Status);
        for (var i = 0; i < 6; i++)
            _group.Run(Deliver("s"));
        Assert.Equal(QuotaKind.Elements, _group.Run(Deliver("s")).Quota);
        Assert.Equal(2 * (size + 2), _group.Run(UsageCommand.Encode).UsedElements);
    }

    [Fact]
    public void A_search_that_claims_nothing_ends_before_the_ceiling_of_its_batch()
    {
        _group.AddEntries("s", 2_000);
        _group.Apply(Group("s", GroupChange.Create));
        _group.Apply(Deliver("s"));
        var claim = new StreamClaim { MinIdle = 3_600_000, Search = StreamRange.All };
        var batch = Batch([Spend(CommandLimits.AccessCeiling - 500), into => StreamClaimCommand.Encode(into, "s"u8, "g"u8, "other"u8, claim)]);
        Assert.Equal(ResultStatus.Ok, _group.Run(batch).Status);
    }

    [Theory]
    [InlineData(GroupChange.Destroy, true)]
    [InlineData(GroupChange.RemoveConsumer, true)]
    [InlineData(GroupChange.Create, false)]
    [InlineData(GroupChange.AddConsumer, false)]
    public void A_nearly_full_disk_accepts_the_removal_of_a_group_or_consumer(GroupChange change, bool isAccepted)
    {
        using var command = new PooledBuffer();
        Group("s", change)(command);
        Assert.Equal(isAccepted, DiskHealth.NeedsNoSpace(1, command.Span));
    }

    [Fact]
    public void A_stream_beyond_the_ceilings_is_trimmed_in_steps_or_rebuilt()
    {
        StartAt(LevelWithoutRanges);
        const int Count = 21_000;
        _group.AddEntries("s", Count);
        _group.Apply(into => ExpireCommand.Encode(into, "s"u8, Expiry.At(5_000)));
        _group.Apply(Group("s", GroupChange.Create));
        AssertRefusedAtOnce(Trim("s", new() { MaxLength = 10_500 }), "XTRIM with ~");
        AssertRefusedAtOnce(Add("s", 0, new() { MaxLength = 10_500 }), "XTRIM with ~");

        // With a limit, trimming stops at half of a ceiling.
        var adds = Enumerable.Repeat(Add("s", 0, new() { MaxLength = 10_500, Limit = 10_000 }), 20);
        Assert.Equal(ResultStatus.Ok, new CommandResult(_group.Apply(Batch(adds.Prepend(Spend(125_000))))).Status);
        Assert.InRange(Length, Count - 4_000, Count - 2_000);

        // The few entries that stay are written again, and the others are garbage.
        var length = Length;
        Assert.Equal(length - 100, new CommandResult(_group.Apply(Trim("s", new() { MaxLength = 100 }))).Number);
        Assert.InRange(_group.Machine.TouchedBytes, 0, 20_000);
        var page = _group.ReadStream("s", StreamRange.All);
        Assert.Equal((100, 5_000, Count + 20), (page.Entries.Count(), page.Collection.ExpireAt, page.Head.EntriesAdded));
        Assert.Equal(1, new StreamInfo(new(_group.Query(Describe("s")))).GroupCount);
    }

    [Fact]
    public void A_long_delivery_ends_before_a_ceiling_and_its_group_is_destroyed_cheaply()
    {
        StartAt(LevelWithoutRanges);
        _group.AddEntries("s", 9_000);
        _group.Apply(Group("s", GroupChange.Create));
        // The value leaves 1 MiB until half of the ceiling for writes.
        var results = new CommandResult(_group.Apply(Batch([into => PutCommand.Encode(into, "big"u8, new byte[15 << 20]),
            into => StreamDeliverCommand.Encode(into, "s"u8, "g"u8, new byte[1_024], long.MaxValue, uint.MaxValue)]))).Batch;
        Assert.True(results.MoveNext() && results.MoveNext());
        Assert.InRange(new StreamEntries(results.Current.Body).Count(), 400, 550);
        _group.Apply(Deliver("s"));
        AssertRefusedAtOnce(Group("s", GroupChange.Destroy), "XACK");
        AssertRefusedAtOnce(Group("s", GroupChange.RemoveConsumer), "XACK");
        _group.Apply(Trim("s", new() { MaxLength = 100 }));
        Assert.Equal(ResultStatus.Ok, new CommandResult(_group.Apply(Group("s", GroupChange.Destroy))).Status);
        Assert.InRange(_group.Machine.TouchedBytes, 0, 20_000);
        Assert.Equal((100, 0), (Length, new StreamInfo(new(_group.Query(Describe("s")))).GroupCount));
    }

    [Fact]
    public void An_entry_that_is_added_while_its_stream_is_rebuilt_stays()
    {
        StartAt(LevelWithoutRanges);
        _group.AddEntries("s", 10_100);
        _group.Run(Add("s", 20_000, new() { MaxLength = 2 }));
        var page = _group.ReadStream("s", StreamRange.All);
        Assert.Equal((2, false, new StreamId(10_099, 0)), (page.Entries.Count(), page.Collection.IsLarge, page.Head.MaxTrimmedId));
    }

    [Fact]
    public void Polling_a_long_stream_is_estimated_as_cheap()
    {
        _group.AddEntries("s", 1_000, bytes: 100);
        _group.Run(Group("s", GroupChange.Create));
        Assert.InRange(CostOf(Deliver("s")), 100_000, 1_000_000);
        _group.Run(Deliver("s"));
        Assert.InRange(CostOf(Deliver("s")), 0, 2_000);
        Assert.InRange(CostOf(Add("s", 0, new() { MinId = new(2, 0) })), 0, 2_000);
        Assert.InRange(CostOf(into => StreamRangeCommand.Encode(into, "s"u8, StreamRange.After(new(1_000, 0)))), 0, 2_000);
    }

    [Fact]
    public void Malformed_elements_halt_no_command()
    {
        var random = new Random(1);
        for (var step = 0; step < 1_500; step++)
        {
            if (step % 20 == 0)
                Assert.Equal(ResultStatus.Ok, _group.Run(into => StreamGenerator.EncodeMalformed(into, random, [.. "s"u8])).Status);
            var status = new CommandResult(_group.Apply(into => StreamGenerator.Encode(into, random, [.. "s"u8], []))).Status;
            Assert.True(status is ResultStatus.Ok or ResultStatus.StreamRefused, $"step {step}: {status}");
        }

        Assert.Equal(ValueKind.Stream, _group.ReadStream("s", StreamRange.All).Collection.Kind);
    }

    /// <summary>Applies a command that has only 15,000 accesses left.</summary>
    private void AssertRefusedAtOnce(Action<PooledBuffer> command, string advice)
    {
        var result = new CommandResult(_group.Apply(Batch([Spend(CommandLimits.AccessCeiling - 15_000), command])));
        Assert.Equal(ResultStatus.LimitExceeded, result.Status);
        Assert.Contains(advice, CommandLimits.Describe(result.Ceiling), StringComparison.Ordinal);
        Assert.InRange(_group.Machine.TouchedBytes, 0, 2_000);
    }

    private void StartAt(int level)
    {
        _group.Dispose();
        _group = new CommandDriver();
        _group.Apply(into => SetFeatureLevelCommand.Encode(into, level));
        _group.Partition = 5;
        SetQuota(default);
    }

    private long CostOf(Action<PooledBuffer> encode)
    {
        using var command = new PooledBuffer();
        encode(command);
        CommandEnvelope.SetPartition(command.WritableSpan, _group.Partition);
        return CommandCost.Of(command.Span, _group.State);
    }

    [Fact]
    public void Each_new_stream_has_its_own_identity()
    {
        _group.Run(Batch([Add("a", 1), HashDriver.Rename("a", "b"), Add("a", 1)]));
        List<long> identities = [IdentityOf("a"), IdentityOf("b")];
        // A hash of three bytes with the revision as its seed repeats itself.
        for (var i = 0; i < 10; i++)
        {
            _group.Run(Add($"s-{i}", 1));
            identities.Add(IdentityOf($"s-{i}"));
        }

        Assert.Distinct(identities);
        _group.Run(Add("a", 2));
        Assert.Equal(identities[0], IdentityOf("a"));

        long IdentityOf(string key) => _group.ReadStream(key, StreamRange.None).Head.Identity;
    }

    [Fact]
    public void The_quota_for_values_concerns_entries_only()
    {
        SetQuota(new(0, 0, MaxValueBytes: 10));
        Assert.Equal(ResultStatus.Ok, _group.Run(Add("s", 0)).Status);
        Assert.Equal(ResultStatus.Ok, _group.Run(Group("s", GroupChange.Create)).Status);
        Assert.Equal(ResultStatus.Ok, _group.Run(Deliver("s")).Status);
        Assert.Equal(ResultStatus.QuotaExceeded, _group.Run(Add("s", 0, bytes: 11)).Status);
    }

    private void SetQuota(PartitionQuota quota) => _group.Apply(into => SetPartitionCommand.Encode(into, quota));
}
