using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Encoding;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Consensus.Tenants;

/// <summary>Between the release of a partition and its activation, no group accepts the renewal of a lock.</summary>
public sealed class MovingLockTests
{
    private const uint Partition = 7;

    [Theory]
    [InlineData(3, LockClaimStatus.Holding)]
    [InlineData(2, LockClaimStatus.None)]
    public void A_late_activation_does_not_end_a_lock_that_was_taken_just_before_the_release(int level, LockClaimStatus expected)
    {
        using var groups = new SeparateGroups(2);
        (groups[1].Time, groups[2].Time) = (1_000_000, 5_000_000);
        (groups[1].FeatureLevel, groups[2].FeatureLevel) = (level, level);
        Write(1, static into => SetPartitionCommand.Encode(into, default));
        var executor = new HeldUpExecutor(groups)
        {
            Before = operation =>
            {
                operation.NotBefore = 0;
                var kind = CommandEnvelope.Kind(operation.Command.Span);
                if (kind == CommandKind.Release)
                    Write(1, static into => AcquireLockCommand.Encode(into, "a lock"u8, "x"u8, timeToLive: 10_000, wait: false));
                if (kind == CommandKind.Activate)
                    (groups[1].Time, groups[2].Time) = (groups[1].Time + 15_000, groups[2].Time + 15_000);
                return null;
            },
        };
        var outcome = MoveOutcome.NotHeld;
        new PartitionMover(executor, new PartitionMoveRecord("orders", Partition, Partition, 0, 1, 2), order: 1, 64 << 20,
            (_, ended) => outcome = ended).Start();
        Assert.Equal(MoveOutcome.Moved, outcome);
        Assert.Equal(expected, LockClaimResult.Read(Write(2, static into => RenewLockCommand.Encode(into, "a lock"u8, "x"u8, 10_000))).Status);

        CommandResult Write(uint group, Action<PooledBuffer> encode)
        {
            var operation = new ImmediateOperation { Kind = OperationKind.Write, Route = new PartitionRoute(group, Partition) };
            encode(operation.Command);
            groups.Submit(operation);
            return new CommandResult(operation.Result.Span);
        }
    }

    private sealed class ImmediateOperation : Operation
    {
        protected internal override void OnCompleted()
        {
        }
    }
}
