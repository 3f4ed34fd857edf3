using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Changes;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.Store;
using RaftKv.Engine.Store.Faster;
using RaftKv.Tests.Unit.Store;
using Xunit;

namespace RaftKv.Tests.Unit.State;

/// <summary>Counts the steps of commands in a real store whose records are all in memory. The counts do not depend on the machine.</summary>
internal sealed class StepCounter : IDisposable
{
    private readonly StoreFixture _fixture =
        new(StoreFixture.Small with { PageBytes = 16 << 20, MemoryBytes = 64 << 20, SegmentBytes = 16 << 20, CompactionFloor = 1 << 30 });

    private readonly PooledBuffer _command = new();
    private readonly PooledBuffer _result = new(64 << 10);
    private long _allocated;

    public StepCounter(int level = FeatureLevel.Current)
    {
        // A longer history would still grow, and allocate unless other tests have left arrays in the pool.
        Machine = new StateMachine(_fixture.Group, new HistoryBudget(1 << 10));
        Apply(into => SetFeatureLevelCommand.Encode(into, level));
    }

    public StateMachine Machine { get; }

    public FasterStateStore Store => _fixture.Store;

    /// <summary>Timestamp of the next entries.</summary>
    public long Time { get; set; } = 1_000;

    /// <summary>Applies a command that must succeed. Its result is valid until the next command.</summary>
    public CommandResult Apply(Action<PooledBuffer> encode) => Run(encode, isQuery: false);

    /// <summary>Like <see cref="Apply"/>, for a query.</summary>
    public CommandResult Query(Action<PooledBuffer> encode) => Run(encode, isQuery: true);

    /// <summary>Calls <paramref name="round"/> with the numbers from 0, and returns the average steps of the commands of one call.</summary>
    public Steps Count(int rounds, Action<int> round)
    {
        var before = Store.Steps;
        _allocated = 0;
        for (var i = 0; i < rounds; i++)
            round(i);
        var after = Store.Steps;
        return new Steps(
            Average(after.Reads - before.Reads), Average(after.Writes - before.Writes), Average(after.Descents - before.Descents),
            Average(_allocated));

        double Average(long sum) => Math.Round((double)sum / rounds, 1);
    }

    public void Dispose()
    {
        Machine.Dispose();
        _fixture.Dispose();
        _command.Dispose();
        _result.Dispose();
    }

    private CommandResult Run(Action<PooledBuffer> encode, bool isQuery)
    {
        _command.Clear();
        encode(_command);
        var paused = GC.GetTotalPauseDuration();
        var before = GC.GetAllocatedBytesForCurrentThread();
        if (isQuery)
            Machine.Query(_command.Span, _result);
        else
            Machine.Apply(new AppliedPosition(Machine.Applied.Index + 1, 1, 0), Time, _command.Span, _result);
        var allocated = GC.GetAllocatedBytesForCurrentThread() - before;
        // A background collection, which another test can cause, counts the unused rest of this thread's buffer as allocated.
        _allocated += GC.GetTotalPauseDuration() == paused ? allocated : 0;
        var result = new CommandResult(_result.Span);
        Assert.Equal(ResultStatus.Ok, result.Status);
        return result;
    }

    /// <summary>Searches for records, written or removed records, descents of key indexes, and bytes allocated on the heap.</summary>
    internal readonly record struct Steps(double Reads, double Writes, double Descents, double AllocatedBytes)
    {
        public void AssertAtMost(double reads, double writes, double descents, double allocatedBytes) =>
            Assert.True(Reads <= reads && Writes <= writes && Descents <= descents && AllocatedBytes <= allocatedBytes, ToString());
    }
}
