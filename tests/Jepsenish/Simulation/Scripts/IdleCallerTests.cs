using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using Xunit;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Scripts;

public sealed class IdleCallerTests
{
    /// <summary>The old group cannot answer that the partition has moved. Node 3 has a replica of that group, and node 1 has none.</summary>
    [Theory]
    [InlineData(1, true)]
    [InlineData(3, true)]
    [InlineData(3, false)]
    public void A_caller_that_was_idle_during_a_move_works_after_the_old_group_has_lost_its_majority(int node, bool isUpgraded) =>
        Stage.Play(Stage.Nodes(5) with { UpgradedAt = isUpgraded ? 0 : long.MaxValue }, stage =>
        {
            var home = stage.Machines[node - 1];
            foreach (var machine in stage.Machines)
                Stage.Tell(machine, GroupMap.CreateFirst(1, 5).With(DataGroup.New(2, 1, [3, 4, 5])));
            var record = new TenantRecord { Id = 7, InitialPartitionCount = 1, Partitions = [new TenantPartition(7, 2)] };
            stage.Execute(stage.AwaitLeader(2), record.Partitions[0].Route, into => SetPartitionCommand.Encode(into, default));
            stage.Execute(home, PartitionRoute.Catalogue, into => PutCommand.Encode(into, TenantRecord.KeyOf("orders"), record.Write()));
            var router = home.Process!.RouterOf("orders");
            AssertWritesTo(2);

            stage.Move(new PartitionMoveRecord("orders", record.Id, Partition: 7, Index: 0, From: 2, To: 1));
            stage.Kill(stage.Machines[3]);
            stage.Kill(stage.Machines[4]);
            stage.Pass(Second);
            stage.AwaitLeader(NodeConfiguration.MetaGroup);
            stage.AwaitLeader(1);
            AssertWritesTo(1);

            void AssertWritesTo(uint group)
            {
                var write = stage.Write(home, "key", "value", router);
                stage.Until(() => write.IsCompleted, "the write ends");
                var ended = write.Result!;
                Stage.Assert(ended.Status == OperationStatus.Completed, $"the write for group {group} fails: {ended.Reason}");
                Assert.Equal((group, ResultStatus.Ok), (ended.Group, new CommandResult(ended.Result.Span).Status));
            }
        });
}
