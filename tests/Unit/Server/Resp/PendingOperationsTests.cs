using RaftKv.Consensus.Groups;
using RaftKv.Engine.Budgets;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.Store;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;
using RaftKv.Tests.Unit.Hosting;
using Xunit;
using static RaftKv.Redis.Execution.OperationStage;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>Submission of a connection's operations.</summary>
public class PendingOperationsTests
{
    /// <summary>Regression: buffers of earlier operations were released while shards used them.</summary>
    [Fact]
    public void A_failed_submit_leaves_earlier_operations_to_the_shards()
    {
        using var shards = new FakeExecutor { Hold = true };
        var woken = 0;
        using var results = new ResultLimits(new MemoryAccount(static () => 1 << 20), static () => { });
        using var pending = new PendingOperations(new ThirdRefused(shards), 1_000_000_000, new RespLimits(), results, () => woken++);
        var operations = Enumerable.Range(0, 4).Select(_ => AddRead(pending)).ToList();

        Assert.Throws<InsufficientMemoryException>(pending.Submit);
        Assert.Equal([InFlight, InFlight, Prepared, Prepared], operations.Select(o => o.Stage));
        pending.DropPrepared();
        Assert.Equal([InFlight, InFlight, Done, Done], operations.Select(o => o.Stage));
        Assert.False(pending.AreAllDone);
        shards.CompleteHeld();
        Assert.All(operations, o => Assert.Equal(Done, o.Stage));
        Assert.Equal((true, 1), (pending.AreAllDone, woken));
    }

    [Fact]
    public void A_next_step_and_a_new_command_are_submitted_without_the_operations_between_them()
    {
        using var shards = new FakeExecutor();
        using var results = new ResultLimits(new MemoryAccount(static () => 1 << 20), static () => { });
        using var pending = new PendingOperations(shards, 1_000_000_000, new RespLimits(), results, static () => { });
        List<RespOperation> operations = [AddRead(pending), AddRead(pending)];
        pending.Submit();
        shards.Hold = true;
        operations.Add(AddRead(pending));
        pending.Submit();

        pending.Resubmit(operations[0], operations[0].Command.Length);
        operations.Add(AddRead(pending));
        pending.Submit();
        Assert.Equal([InFlight, Done, InFlight, InFlight], operations.Select(o => o.Stage));
        Assert.Equal(5, shards.Submitted);
        shards.CompleteHeld();
        foreach (var operation in operations)
        {
            Assert.Same(operation, pending.First);
            pending.RemoveFirst(operation.Command.Length);
        }

        Assert.Equal((0, 0L, true), (pending.Count, pending.CommandBytes + pending.ResultBytes, pending.AreAllDone));
    }

    private static RespOperation AddRead(PendingOperations pending)
    {
        var operation = pending.Rent();
        operation.Kind = OperationKind.Read;
        GetCommand.Encode(operation.Command, "k"u8);
        pending.Add(operation);
        return operation;
    }

    private sealed class ThirdRefused(FakeExecutor shards) : IOperationExecutor
    {
        public long Now => shards.Now;

        public bool IsLeaderReachable(uint group) => true;

        public GroupTime TimeOf(uint group) => shards.TimeOf(group);

        public bool TryReadLocal(PartitionRoute route, ReadOnlySpan<byte> key, PooledBuffer value, out bool found, out RecordHeader header) =>
            shards.TryReadLocal(route, key, value, out found, out header);

        public void Submit(Operation operation)
        {
            if (shards.Submitted == 2)
                throw new InsufficientMemoryException();
            shards.Submit(operation);
        }
    }
}
