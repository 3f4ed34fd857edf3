using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Sets;
using RaftKv.Engine.State.Commands.SortedSets;
using RaftKv.Engine.State.Encoding;
using RaftKv.Tests.Harness.State;
using Xunit;
using static RaftKv.Tests.Unit.State.SetDriver;

namespace RaftKv.Tests.Unit.State;

/// <summary>A stored combination works up to the ceiling of accesses. A little above it, the sizes of its sources suffice for the refusal.</summary>
public sealed class StoredCombinationTests : IDisposable
{
    private readonly CommandDriver _group = new();

    public void Dispose() => _group.Dispose();

    [Theory]
    [InlineData(SetOperator.Union, false, 7, 32_760)]
    [InlineData(SetOperator.Union, true, 14, 16_380)]
    [InlineData(SetOperator.Intersection, false, 1, 130_900)]
    [InlineData(SetOperator.Difference, true, 2, 131_060)]
    public void A_combination_above_the_ceiling_is_refused_without_reading_members(SetOperator operation, bool isSorted, int sources, int fitting)
    {
        Fill(FeatureLevel.Current, fitting);
        var store = Store(operation, isSorted, sources);
        Assert.Equal(ResultStatus.Ok, new CommandResult(_group.Apply(store)).Status);
        _group.Apply(Add("s", Range(fitting, 200)));
        var refusal = new CommandResult(_group.Apply(store));
        Assert.Equal((ResultStatus.LimitExceeded, CeilingKind.CombinedMembers), (refusal.Status, refusal.Ceiling));
        Assert.InRange(_group.Machine.TouchedBytes, 0, 1_000);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_combination_above_the_memory_ceiling_is_refused_also_after_a_restart(bool isSorted)
    {
        Fill(FeatureLevel.Current, 1);
        _group.Apply(Add("s", [.. Enumerable.Range(0, 600).Select(i => $"{i,8_000}")]));
        var store = Store(SetOperator.Union, isSorted, sources: 1);
        _group.Apply(into => SetMemoryCeilingCommand.Encode(into, 32 << 20));
        _group.Machine.Save();
        using (var restarted = new Engine.State.Machine.StateMachine(_group.Machine.State))
            Assert.Equal(32 << 20, restarted.MemoryCeilingBytes);
        var refusal = new CommandResult(_group.Apply(store));
        Assert.Equal((ResultStatus.LimitExceeded, CeilingKind.Memory), (refusal.Status, refusal.Ceiling));
        _group.Apply(into => SetMemoryCeilingCommand.Encode(into, 96 << 20));
        Assert.Equal(ResultStatus.Ok, new CommandResult(_group.Apply(store)).Status);
    }

    [Fact]
    public void Level_3_keeps_its_result()
    {
        Fill(3, 3_000);
        Assert.Equal(CeilingKind.Accesses, new CommandResult(_group.Apply(Store(SetOperator.Union, isSorted: false, sources: 87))).Ceiling);
    }

    private static Action<PooledBuffer> Store(SetOperator operation, bool isSorted, int sources) =>
        !isSorted ? CombineInto(operation, "target", [.. Enumerable.Repeat("s", sources)]) : into =>
        {
            SortedSetStoreCombinedCommand.Encode(into, "target"u8, Enum.Parse<CombineOperation>(operation.ToString()));
            for (var i = 0; i < sources; i++)
                SortedSetCombineCommand.AddSource(into, "s"u8);
        };

    private void Fill(int level, int members)
    {
        _group.Apply(into => SetFeatureLevelCommand.Encode(into, level));
        _group.Apply(Add("s", Range(0, members)));
    }
}
