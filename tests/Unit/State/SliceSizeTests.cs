using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Groups;
using RaftKv.Tests.Unit.Store;
using Xunit;

namespace RaftKv.Tests.Unit.State;

/// <summary>Every command of the table, at its largest size, gives the store back after the work of a slice, and keeps no long buffer.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class SliceSizeTests
{
    /// <summary>Accesses with which the last slice completes an entry.</summary>
    private const int CompletionWork = 16;

    public static TheoryData<CommandKind> Kinds => [.. Enum.GetValues<CommandKind>().Where(kind => CommandTable.Find(kind) is not null)];

    [Theory]
    [MemberData(nameof(Kinds))]
    public void No_slice_of_the_largest_command_exceeds_the_turn(CommandKind kind)
    {
        var sample = LargestCommands.Of(kind);
        Assert.True(sample is not null, $"Add {kind} to {nameof(LargestCommands)}.");
        Assert.Equal(kind, CommandEnvelope.Kind(sample.Encoded()));
        var slices = Run(sample, ResultStatus.Ok);
        Assert.True(LargestCommands.HasFixedWork(kind) ? slices < 0.5 : slices > 0.5, $"{kind} has the work of {slices} slices");
    }

    [Fact]
    public void No_slice_of_a_rollback_exceeds_the_turn()
    {
        var batch = LargestCommands.Puts(LargestCommands.Most / 2).Append(into => IncrementCommand.Encode(into, "text"u8, 1));
        Assert.InRange(Run(new CommandSample(StreamDriver.Batch(batch)), ResultStatus.NotAnInteger), 1_000, 2_000);
    }

    [Fact]
    public void The_largest_prepared_transaction_leaves_a_checkpoint_little_to_save()
    {
        using var fixture = new StoreFixture(new() { IsSynchronous = true, ReserveBytes = 1 << 20 });
        var counted = new CountedState(fixture.Store.Open(7));
        using var group = CommandSample.CreateGroup(_ => counted);
        LargestCommands.Of(CommandKind.PrepareTransaction)!.Run(group);
        counted.TakeWork();
        group.Machine.Save();
        Assert.Equal(1, group.Machine.PreparedCount);
        Assert.InRange(counted.TakeWork(), 0, 1_024);
    }

    [Fact]
    public void The_estimate_of_a_long_batch_looks_at_few_records()
    {
        CountedState counted = null!;
        using var group = CommandSample.CreateGroup(state => counted = new CountedState(state));
        var appends = Enumerable.Repeat<Action<PooledBuffer>>(into => AppendCommand.Encode(into, "text"u8, "x"u8), 50_000);
        counted.TakeWork();
        Assert.Equal(CommandLimits.ReadCeiling, CommandCost.OfAnySize(new CommandSample(StreamDriver.Batch(appends)).Encoded(), counted));
        Assert.InRange(counted.TakeWork(), 1, 5_000);
    }

    [Fact]
    public void The_scope_of_a_batch_ends_at_the_ceiling_of_accesses()
    {
        var scope = new CommandScope();
        scope.Read(new CommandSample(StreamDriver.Batch(LargestCommands.Puts(CommandLimits.AccessCeiling + 9))).Encoded());
        Assert.Equal(CommandLimits.AccessCeiling, scope.Keys.Count);
    }

    /// <summary>Returns the command's work, in slices.</summary>
    private static double Run(CommandSample sample, ResultStatus expected)
    {
        using var shard = new ShardFixture();
        var turn = shard.Shard.Context.Configuration.SliceWork;
        // The store in memory takes linear time for a removal.
        using var fixture = new StoreFixture(new() { IsSynchronous = true, ReserveBytes = 1 << 20 });
        CountedState counted = null!;
        using var group = CommandSample.CreateGroup(state => counted = new CountedState(fixture.Store.Open(state.Group)));
        sample.Before?.Invoke(group);
        counted.TakeWork();
        counted.TotalWork = 0;
        var run = new SlicedRun(turn);
        // An attempt may also undo its work.
        run.OnPause = () => Assert.InRange(counted.TakeWork(), 0, run.Slices == 0 ? 2 * turn : turn + CompletionWork);
        Assert.Equal(expected, new CommandResult(run.Run(group, sample)).Status);
        Assert.Empty(KeptBuffers.Of(group.Machine));
        return (double)counted.TotalWork / turn;
    }
}
