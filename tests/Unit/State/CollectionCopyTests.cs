using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Elements;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Lists;
using RaftKv.Engine.State.Commands.Sets;
using RaftKv.Engine.State.Commands.Streams;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Partitions;
using RaftKv.Engine.State.Streams;
using RaftKv.Engine.Store;
using RaftKv.Tests.Harness.State;
using Xunit;
using static RaftKv.Tests.Unit.State.CollectionCommands;
using static RaftKv.Tests.Unit.State.HashDriver;

namespace RaftKv.Tests.Unit.State;

/// <summary>Commands that copy or move stored elements: when a trim copies the rest, and what quotas allow.</summary>
public sealed class CollectionCopyTests : IDisposable
{
    private CommandDriver _group = new();

    public CollectionCopyTests() => StartAt(FeatureLevel.Current);

    public void Dispose() => _group.Dispose();

    [Fact]
    public void A_trim_of_many_short_elements_does_not_copy_a_few_long_ones()
    {
        Succeed(PushValues("l", 2_000, 1), PushValues("l", 2, 1 << 20), into => ListTrimCommand.Encode(into, "l"u8, -2, -1));
        Assert.InRange(_group.Machine.TouchedBytes, 1, 100_000);
        Succeed(AddMembers(0, 21), AddMembers(21, 20, 60_000), RemoveMembers(21));
        Assert.InRange(_group.Machine.TouchedBytes, 1, 200_000);
        Assert.Equal(2 + 40, _group.CountElements());
    }

    /// <summary>A copy has a new id, and leaves the old elements as garbage. From level 4, a stream removes a range instead.</summary>
    [Theory]
    [InlineData(3, 990, true)]
    [InlineData(3, 1_010, false)]
    [InlineData(4, 990, true)]
    [InlineData(4, 1_010, false)]
    public void A_trim_copies_only_few_values_by_choice(int level, int kept, bool isCopied)
    {
        StartAt(level);
        Succeed(PushValues("l", 3_000, 1));
        var id = IdOfList();
        Succeed(into => ListTrimCommand.Encode(into, "l"u8, -kept, -1));
        Assert.Equal(isCopied, IdOfList() != id);
        _group.CollectGarbage();
        _group.AddEntries("s", 11_100);
        Succeed(StreamDriver.Trim("s", new() { MaxLength = kept }));
        Assert.Equal(isCopied && level == 3, _group.CountElements() > (2 * kept) + 1);

        ulong IdOfList() => CollectionHead.TryReadStored(_group.State, new(_group.Partition, Keyspace.User), "l"u8, out var head) ? head.Id : 0;
    }

    [Fact]
    public void A_removal_whose_names_exceed_the_ceiling_copies_the_rest()
    {
        Succeed(AddMembers(0, 130, 65_000), AddMembers(130, 130, 65_000), AddMembers(260, 300));
        Assert.Equal(260, new CommandResult(_group.Apply(RemoveMembers(260))).Number);
        _group.CollectGarbage();
        Assert.Equal(600, _group.CountElements());
    }

    [Fact]
    public void The_removal_of_a_group_with_very_long_names_copies_the_stream_at_level_3()
    {
        StartAt(3);
        var name = new byte[1_024];
        _group.AddEntries("s", 5_500);
        Succeed(into => StreamGroupCommand.Encode(into, "s"u8, name, GroupChange.Create, default(StreamId)), Deliver, Deliver,
            into => StreamGroupCommand.Encode(into, "s"u8, name, GroupChange.Destroy, default(StreamId)));
        Assert.InRange(_group.CountElements(), 11_000, 25_000);

        void Deliver(PooledBuffer into) => StreamDeliverCommand.Encode(into, "s"u8, name, name, 2_750, uint.MaxValue, null);
    }

    [Fact]
    public void A_lowered_quota_for_values_refuses_new_elements_but_no_stored_ones()
    {
        Succeed(PushValues("l", 2_000, 100), AddMembers(0, 100));
        _group.AddEntries("s", 10_010, bytes: 100);
        SetQuota(new PartitionQuota(0, 0, MaxValueBytes: 4));
        Assert.Equal(QuotaKind.ValueBytes, _group.Run(PushValues("l", 1, 5)).Quota);
        Succeed(into => ListTrimCommand.Encode(into, "l"u8, 0, 9), MoveValue("l", "m"), MoveValue("l", "l"), RemoveMembers(99));
        // So many insertions at one place move the neighbours.
        Succeed(PushValues("m", 1, 1), MoveValue("l", "m"));
        for (var i = 0; i < 25; i++)
            Succeed(into => ListInsertCommand.Encode(into, "m"u8, ListEnd.First, [1], "x"u8));
        SetQuota(new PartitionQuota(0, 0, MaxValueBytes: 90));
        Succeed(StreamDriver.Trim("s", new() { MaxLength = 2 }));
    }

    /// <summary>GetAny and PutAny are the halves of a move to another partition.</summary>
    [Theory]
    [InlineData(ValueKind.Stream, 1)]
    [InlineData(ValueKind.Stream, 100)]
    [InlineData(ValueKind.SortedSet, 1)]
    [InlineData(ValueKind.SortedSet, 100)]
    [InlineData(ValueKind.List, 1)]
    [InlineData(ValueKind.List, 100)]
    public void A_collection_that_the_quota_for_values_admits_can_be_copied_and_moved(ValueKind kind, int count)
    {
        SetQuota(new PartitionQuota(0, 0, MaxValueBytes: 7));
        for (var i = 0; i < count; i++)
            Succeed(kind switch { ValueKind.Stream => StreamDriver.Add("z", 0), ValueKind.List => PushValues("z", 1, 7), _ => AddMembers(i, 1) });
        if (kind == ValueKind.Stream)
            Succeed(StreamDriver.Group("z", GroupChange.Create), StreamDriver.Deliver("z"));
        var whole = _group.Run(into => GetAnyCommand.Encode(into, "z"u8)).Value.ToArray();
        Succeed(into => RenameCommand.Encode(into, "z"u8, "copy"u8, copy: true), Arrive);
        Assert.Equal(whole, _group.Run(into => GetAnyCommand.Encode(into, "copy"u8)).Value.ToArray());
        Assert.Equal(whole, _group.Run(into => GetAnyCommand.Encode(into, "moved"u8)).Value.ToArray());

        // Entries and the values of a list are still held to the quota.
        SetQuota(new PartitionQuota(0, 0, MaxValueBytes: 1));
        Assert.Equal(kind == ValueKind.SortedSet ? ResultStatus.Ok : ResultStatus.QuotaExceeded, _group.Run(Arrive).Status);

        void Arrive(PooledBuffer into) => PutAnyCommand.Encode(into, "moved"u8, kind, whole);
    }

    [Theory]
    [InlineData(2, 200, 1)]
    [InlineData(1, 2_000, 0)]
    [InlineData(1, 2_000, 1)]
    [InlineData(100, 200, 1)]
    [InlineData(2, 200, 64)]
    public void An_element_moves_at_a_full_quota(int count, int length, int inTarget)
    {
        Succeed(PushValues("l", count, length));
        for (var i = 0; i < count; i++)
            Succeed(into => ElementPutCommand.Encode(into, ValueKind.Set, "s"u8, Bytes($"{i}".PadRight(length)), []));
        for (var i = 0; i < inTarget; i++)
            Succeed(PushValues("m", 1, 1), into => ElementPutCommand.Encode(into, ValueKind.Set, "t"u8, [(byte)i], []));
        var member = Bytes("0".PadRight(length));
        foreach (var move in new[] { MoveValue("l", "m"), into => SetMoveCommand.Encode(into, "s"u8, "t"u8, member) })
        {
            FillQuota();
            Succeed(move);
        }

        FillQuota();
        Assert.Equal(QuotaKind.Bytes, _group.Run(MoveValue("m", "a key that is much longer")).Quota);

        void FillQuota() => SetQuota(new PartitionQuota(_group.Run(UsageCommand.Encode).UsedBytes, 0));
    }

    [Fact]
    public void The_refusal_of_a_copy_says_how_members_are_counted() =>
        Assert.Contains("sorted set counts as two", CommandLimits.Describe(CeilingKind.CopiedElements), StringComparison.Ordinal);

    private void Succeed(params Action<PooledBuffer>[] commands) =>
        Assert.All(commands, command => Assert.Equal(ResultStatus.Ok, new CommandResult(_group.Apply(command)).Status));

    private void StartAt(int level)
    {
        _group.Dispose();
        _group = new CommandDriver();
        _group.Apply(into => SetFeatureLevelCommand.Encode(into, level));
        _group.Partition = 5;
        SetQuota(default);
    }

    private void SetQuota(PartitionQuota quota) => _group.Apply(into => SetPartitionCommand.Encode(into, quota));
}
