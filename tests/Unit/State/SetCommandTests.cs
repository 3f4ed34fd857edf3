using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Commands.Sets;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.State.Partitions;
using RaftKv.Tests.Harness.State;
using Xunit;
using static RaftKv.Tests.Unit.State.SetDriver;

namespace RaftKv.Tests.Unit.State;

/// <summary>Commands on sets. Those with a size run on one record, and on a record for each member.</summary>
public sealed class SetCommandTests : IDisposable
{
    private readonly CommandDriver _group = new();

    public SetCommandTests()
    {
        _group.Apply(into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));
        _group.Partition = 5;
        SetQuota(default);
    }

    public static TheoryData<int> Sizes => [3, 100];

    public void Dispose() => _group.Dispose();

    [Theory]
    [MemberData(nameof(Sizes))]
    public void A_member_that_the_set_already_has_does_not_change_the_key(int size)
    {
        var revision = _group.Run(Add("s", Range(0, size))).Revision;
        _group.Run(Add("other", Range(0, 1)));
        Assert.Equal(0, _group.Run(Add("s", Range(0, 2))).Number);
        Assert.Equal(1, _group.Run(Move("other", "s", "m000000")).Number);
        Assert.Equal(revision, _group.Run(into => GetAnyCommand.Encode(into, "s"u8)).Revision);
    }

    [Theory]
    [MemberData(nameof(Sizes))]
    public void Pops_return_each_member_once_and_depend_on_the_seed(int size)
    {
        _group.Run(Add("s", Range(0, size)));
        var popped = Members(_group.Run(Pop("s", 2)));
        Assert.Equal(2, popped.Length);
        Assert.Equal(Range(0, size).Except(popped), Members(_group.Run(Pop("s", long.MaxValue))));
        Assert.Equal(0, _group.Run(CountCommand.Encode).Number);
        Assert.InRange(Enumerable.Range(0, 20).Select(PopOne).Distinct().Count(), 3, 20);

        string PopOne(int seed)
        {
            _group.Apply(Add("s", Range(0, size)));
            return Members(_group.Run(Pop("s", 1, seed))).Single();
        }
    }

    [Theory]
    [MemberData(nameof(Sizes))]
    public void A_full_partition_moves_members_but_does_not_grow(int size)
    {
        _group.Run(Add("from", Range(0, size)));
        _group.Run(Add("to", Range(size, size)));
        _group.Run(Add("one", "x"));
        SetQuota(new PartitionQuota(MaxBytes: _group.Run(UsageCommand.Encode).UsedBytes, MaxKeys: 3));
        Assert.Equal(1, _group.Run(Move("from", "to", "m000000")).Number);
        Assert.Equal(1, _group.Run(Move("one", "two", "x")).Number);
        Assert.Equal(QuotaKind.Bytes, _group.Run(Move("from", "new", "m000001")).Quota);
        Assert.Equal(QuotaKind.Bytes, _group.Run(CombineInto(SetOperator.Union, "to", "to", "from")).Quota);
        SetQuota(new PartitionQuota(MaxBytes: 0, MaxKeys: 3));
        Assert.Equal(QuotaKind.Keys, _group.Run(Move("from", "new", "m000001")).Quota);
        Assert.Equal(Range(1, size - 1), _group.ReadSet("from"));
        Assert.Equal(["m000000", .. Range(size, size)], _group.ReadSet("to"));
    }

    /// <summary>A batch that is not all-or-nothing does not undo a refused command.</summary>
    [Theory]
    [MemberData(nameof(Sizes))]
    public void A_command_that_a_guard_or_a_lock_refuses_changes_no_key(int size)
    {
        _group.Run(Add("guarded", Range(0, size)));
        _group.Run(Add("free", "x"));
        _group.Run(into => AcquireLockCommand.Encode(into, "lock"u8, "owner"u8, 60_000, wait: false));
        _group.Run(into => SetGuardCommand.Encode(into, "guarded"u8, "lock"u8));
        foreach (var command in new[] { Move("guarded", "free", "m000000"), Move("free", "guarded", "x"), Pop("guarded", 1),
            CombineInto(SetOperator.Union, "guarded", "free"), CombineInto(SetOperator.Union, "guarded", "absent") })
            Assert.Equal(ResultStatus.StaleToken, RunInBatch(command));
        foreach (var command in new[]
            { Move("free", "lock", "x"), CombineInto(SetOperator.Union, "lock", "free"), CombineInto(SetOperator.Union, "lock", "absent") })
            Assert.Equal(ResultStatus.WrongKind, RunInBatch(command));
        Assert.Equal(Range(0, size), _group.ReadSet("guarded"));
        Assert.Equal(["x"], _group.ReadSet("free"));
    }

    [Fact]
    public void The_work_of_a_combination_follows_its_smaller_sets()
    {
        _group.Apply(Add("huge", Range(0, 20_000)));
        _group.Apply(Add("other", Range(1_000, 5_000)));
        _group.Apply(Add("small", "m000007", "z"));
        Assert.Equal(["m000007"], Members(RunWithin(1_000, Combine(SetOperator.Intersection, "huge", "small", "huge"))));
        Assert.Equal(["z"], Members(RunWithin(1_000, Combine(SetOperator.Difference, "small", "huge"))));
        Assert.Equal(5, RunWithin(30_000, Count(SetOperator.Intersection, 5, "huge", "other")).Number);
        Assert.Equal(Range(1_000, 5_000), Members(RunWithin(150_000, Combine(SetOperator.Intersection, "huge", "other"))));

        // A search for each member in each set would exceed the ceiling.
        Assert.Equal(19_999, RunWithin(350_000, Count(SetOperator.Difference, long.MaxValue, ["huge", .. Enumerable.Repeat("small", 20)])).Number);
        Assert.Equal(2, RunWithin(1_000, CombineInto(SetOperator.Union, "huge", "small")).Number);
    }

    [Fact]
    public void A_combination_above_the_ceiling_is_refused_before_it_reads_members()
    {
        _group.Apply(Add("s", Range(0, 3_000)));
        var result = new CommandResult(_group.Apply(CombineInto(SetOperator.Union, "s", [.. Enumerable.Repeat("s", 100)])));
        Assert.Equal(CeilingKind.CombinedMembers, result.Ceiling);
        Assert.InRange(_group.Machine.TouchedBytes, 0, 3_000);
        Assert.Equal(3_000, _group.ReadSet("s").Length);
    }

    /// <summary>Also checks that the estimate covers the work.</summary>
    private CommandResult RunWithin(long bytes, Action<PooledBuffer> encode)
    {
        var cost = CommandCost.Of(new CommandSample(encode).Encoded(), _group.State);
        var result = new CommandResult(_group.Apply(encode));
        Assert.InRange(_group.Machine.TouchedBytes, 1, Math.Min(bytes, cost));
        return result;
    }

    private ResultStatus RunInBatch(Action<PooledBuffer> encode)
    {
        var command = new CommandSample(encode).Encoded();
        var results = _group.Run(into => new BatchBuilder(into, allOrNothing: false).Add(command)).Batch;
        Assert.True(results.MoveNext());
        return results.Current.Status;
    }

    private void SetQuota(PartitionQuota quota) => _group.Apply(into => SetPartitionCommand.Encode(into, quota));
}
