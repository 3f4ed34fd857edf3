using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Lists;
using RaftKv.Engine.State.Commands.Sets;
using RaftKv.Engine.State.Commands.SortedSets;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.Store;
using RaftKv.Tests.Harness.State;
using RaftKv.Tests.Unit.State;
using Xunit;
using static RaftKv.Tests.Unit.State.CollectionCommands;

namespace RaftKv.Tests.Unit.Store;

/// <summary>Estimates and searches for collections, above all for those on disk.</summary>
public sealed class ColdCollectionTests : IDisposable
{
    private readonly StoreFixture _fixture = new();
    private readonly CommandDriver _group;

    public ColdCollectionTests()
    {
        _group = new CommandDriver(interpose: _ => _fixture.Group);
        _group.Apply(into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));
    }

    public void Dispose()
    {
        _group.Dispose();
        _fixture.Dispose();
    }

    [Theory]
    [InlineData(1_000, 200_000, 1_000_000)]
    [InlineData(5_000, CommandLimits.ReadCeiling, CommandLimits.ReadCeiling + 100_000)]
    public void Each_absent_key_has_a_cost_and_very_many_have_the_greatest(int keys, long least, long most)
    {
        Action<PooledBuffer>[] commands =
        [
            into => SortedSetRemoveRangeCommand.Encode(into, "z"u8, MemberRange.All), into => ListPopCommand.Encode(into, "l"u8, ListEnd.First),
            into => SortedSetCombineCommand.Encode(into, CombineOperation.Union), into => SetCombineCommand.Encode(into, SetOperator.Intersection),
            into => SortedSetCombineCommand.Encode(into, CombineOperation.Intersection),
        ];
        Assert.All(commands, command => Assert.InRange(CostOf(command + AddKeys), least, most));

        void AddKeys(PooledBuffer into)
        {
            for (var i = 0; i < keys; i++)
                ListPopCommand.AddKey(into, "k"u8);
        }
    }

    [Fact]
    public void The_worst_case_covers_the_work_on_a_collection_whose_head_is_on_disk()
    {
        _group.Apply(AddMembers(0, 400, 50));
        _group.Apply(PushValues("l", 1, 10_000));
        _group.Apply(PushValues("l", 900, 1));
        _group.AddEntries("s", 900);
        Action<PooledBuffer>[] commands =
        [
            into => SortedSetStoreRangeCommand.Encode(into, "z"u8, "y"u8, MemberRange.All),
            into =>
            {
                SortedSetStoreCombinedCommand.Encode(into, "y"u8, CombineOperation.Union);
                SortedSetCombineCommand.AddSource(into, "z"u8);
            },
            RemoveMembers(150), MoveValue("l", "m"), into => ListRemoveCommand.Encode(into, "l"u8, ListEnd.First, 1, "x"u8),
            into => ListTrimCommand.Encode(into, "l"u8, 0, 499),
        ];
        Assert.All(commands, command =>
        {
            Evict();
            var cost = CostOf(command, isWorstCase: true);
            Assert.Equal(ResultStatus.Ok, new CommandResult(_group.Apply(command)).Status);
            Assert.InRange(_group.Machine.TouchedBytes, 5_000, 2 * cost);
        });

        // A range is removed without touching its entries.
        Evict();
        Assert.Equal(400, new CommandResult(_group.Apply(StreamDriver.Trim("s", new() { MaxLength = 500 }))).Number);
        Assert.InRange(_group.Machine.TouchedBytes, 1, 500);
    }

    [Fact]
    public void A_trim_of_a_cold_collection_is_likely_to_be_cheap()
    {
        _group.Apply(AddMembers(0, 1_000));
        _group.Apply(PushValues("l", 100, 1));
        Evict();
        Assert.InRange(CostOf(into => SortedSetRemoveRangeCommand.Encode(into, "z"u8, MemberRange.ByScore(0, 1))), 1, 20_000);
        Assert.InRange(CostOf(into => ListPopCommand.Encode(into, "l"u8, ListEnd.First)), 1, 2_000);
    }

    [Fact]
    public void The_worst_case_of_a_move_is_not_the_average_element()
    {
        _group.Apply(PushValues("l", 1, 10_000));
        _group.Apply(PushValues("l", 100, 1));
        Assert.InRange(CostOf(MoveValue("l", "m"), isWorstCase: true), 10_000, 20_000);
    }

    [Fact]
    public void Scores_that_may_be_on_disk_have_a_cost()
    {
        _group.Apply(AddMembers(0, 100));
        var (one, all) = (CostOf(AddMembers(0, 1)), CostOf(AddMembers(0, 100)));
        Evict();
        Assert.Equal(one, CostOf(AddMembers(0, 1)));
        Assert.True(CostOf(AddMembers(0, 100)) > all + 400_000);
    }

    [Fact]
    public void A_collection_in_memory_costs_no_more_because_others_are_on_disk()
    {
        _group.Apply(PushValues("cold", 100, 200));
        Evict();
        _group.Apply(PushValues("l", 70, 1));
        _group.Apply(AddMembers(0, 40));
        Assert.InRange(CostOf(Remove("l")), 1, 10_000);
        Assert.InRange(CostOf(AddMembers(40, 40)), 1, 20_000);
        _group.Apply(PushValues("cold", 1, 1));
        Assert.InRange(CostOf(Remove("cold")), 300_000, 500_000);

        static Action<PooledBuffer> Remove(string key) => into => ListRemoveCommand.Encode(into, HashDriver.Bytes(key), ListEnd.First, 1, [1]);
    }

    [Fact]
    public void A_trim_is_charged_for_the_disk_only_for_values_that_it_copies()
    {
        _group.Apply(PushValues("l", 1_200, 1));
        _group.AddEntries("s", 10_200);
        Evict();
        // These writes bring the heads into memory.
        _group.Apply(PushValues("l", 1, 1));
        _group.Apply(StreamDriver.Trim("s", new() { MaxLength = 10_199 }));
        Assert.InRange(CostOf(into => ListTrimCommand.Encode(into, "l"u8, 0, 599)), 1, 100_000);
        // The list has 13 runs, and each is one read.
        Assert.InRange(CostOf(into => ListTrimCommand.Encode(into, "l"u8, 0, 99)), 110_000, 140_000);
        Assert.InRange(CostOf(StreamDriver.Trim("s", new() { MaxLength = 100 })), 1_000_000, 1_200_000);
    }

    [Fact]
    public void A_search_reads_no_value_of_another_length()
    {
        _group.Apply(PushValues("l", 50, 2_000));
        _group.Apply(PushValues("l", 1, 1));
        Assert.Equal(52, new CommandResult(_group.Apply(into => ListInsertCommand.Encode(into, "l"u8, ListEnd.First, [1], [2]))).Number);
        Assert.InRange(_group.Machine.TouchedBytes, 1, 1_000);
        Assert.Equal(1, new CommandResult(_group.Apply(into => ListRemoveCommand.Encode(into, "l"u8, ListEnd.First, 9, [2]))).Number);
        Assert.InRange(_group.Machine.TouchedBytes, 1, 1_000);
    }

    /// <summary>A value of zeros looks like a placeholder.</summary>
    [Theory]
    [InlineData(1, 0, 20)]
    [InlineData(0, 300, 600)]
    public void A_search_on_disk_runs_few_times_and_fetches_little_behind_its_match(byte sought, long index, int mostReads)
    {
        _group.Apply(PushValues("l", 300, 4));
        _group.Apply(PushValues("l", 700, 4, filler: 0));
        Evict();
        using PooledBuffer query = new(), result = new();
        ListFindCommand.Encode(query, "l"u8, ListEnd.First, 0, 1, long.MaxValue, [sought, sought, sought, sought]);
        var (fetched, runs, reads) = (new FetchedRecords(), 1, 0);
        for (; !_group.Machine.TryQuery(query.Span, result, fetched); runs++)
        {
            var part = Assert.Single(fetched.TakeMissing(_group.State, 1));
            part.Read(() => ++reads < 0);
            fetched.Add(part);
        }

        fetched.Release();
        Assert.Equal(index, BitConverter.ToInt64(new CollectionResult(new CommandResult(result.Span)).Items));
        Assert.InRange(runs, 3, 10);
        Assert.InRange(reads, 2, mostReads);
    }

    private void Evict()
    {
        for (var i = 0; i < 20; i++)
            _group.Apply(into => PutCommand.Encode(into, BitConverter.GetBytes(_group.Index), new byte[7_000]));
    }

    private long CostOf(Action<PooledBuffer> encode, bool isWorstCase = false)
    {
        using var command = new PooledBuffer();
        encode(command);
        return CommandCost.Of(command.Span, _group.State, isWorstCase);
    }
}
