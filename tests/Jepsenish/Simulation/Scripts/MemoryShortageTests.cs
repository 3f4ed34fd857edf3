using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Engine.Budgets;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.Store;
using RaftKv.Tests.Jepsenish.Simulation.Machines;
using Xunit;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Scripts;

/// <summary>Nodes whose data fills their memory budget.</summary>
public sealed class MemoryShortageTests
{
    private static SimulationOptions Three => Stage.Nodes(3) with { Groups = 2, Shards = 2, UpgradedAt = 0 };

    [Fact]
    public void A_full_follower_stops_additions_on_all_nodes_and_nothing_else() => Stage.Play(Three, stage =>
    {
        var leader = stage.AwaitLeader();
        var full = stage.Others(leader)[0];
        stage.AskUntilDone(leader, "SET", "a", "1");
        Fill(stage, full, BudgetOf(full).FullAt);
        foreach (var machine in stage.Machines)
        {
            Assert.StartsWith($"OOM not enough memory: node {full.Name} ", stage.Ask(machine, "SET", "b", "1")?.Text, StringComparison.Ordinal);
            Assert.Equal("1", stage.Ask(machine, "GET", "a")?.Text);
            Assert.True(machine.Process!.Node.Runtime.LacksOnlyMemory(full.Number));
        }

        Assert.Equal("1", stage.Ask(leader, "DEL", "a")?.Text);
        Fill(stage, full, 0);
        Assert.Equal("OK", stage.Ask(leader, "SET", "b", "2")?.Text);
    });

    [Fact]
    public void A_full_node_that_has_ended_stops_no_writes() => Stage.Play(Three, stage =>
    {
        var leader = stage.AwaitLeader();
        var full = stage.Others(leader)[0];
        Fill(stage, full, BudgetOf(full).FullAt);
        stage.Kill(full);
        stage.AwaitLost(leader, full);
        Assert.Equal("OK", stage.AskUntilDone(leader, "SET", "b", "2").Text);
    });

    [Fact]
    public void A_small_tenant_writes_while_the_largest_is_refused() => Stage.Play(Three, stage =>
    {
        var home = stage.AwaitLeader();
        var orders = CreateOrders(stage, home);
        stage.AskUntilDone(home, "SET", "a", "1");
        var other = stage.Others(home)[0];
        Fill(stage, other, BudgetOf(other).ShortAt);
        Assert.Contains("among its largest", Write(stage, home, "more", orders).Reason, StringComparison.Ordinal);
        Assert.Equal("OK", stage.Ask(home, "SET", "b", "1")?.Text);
    });

    [Fact]
    public void The_largest_tenant_consumes_and_expires_its_data_but_cannot_fill_the_node_with_that() => Stage.Play(Three, stage =>
    {
        var home = stage.AwaitLeader();
        var other = stage.Others(home)[0];
        stage.AskUntilDone(home, "XGROUP", "CREATE", "events", "g", "0", "MKSTREAM");
        stage.AskUntilDone(home, "XADD", "events", "1-1", "a", "1");
        string[][] commands =
        [
            ["XREADGROUP", "GROUP", "g", "c", "STREAMS", "events", ">"], ["XCLAIM", "events", "g", "d", "0", "1-1"], ["EXPIRE", "events", "999"],
            ["GETEX", "a", "EX", "999"], ["SMOVE", "a", "b", "c"], ["RPOPLPUSH", "a", "b"],
        ];
        Fill(stage, other, BudgetOf(other).ShortAt);
        Assert.True(IsRefused(["SET", "a", "1"]));
        Assert.DoesNotContain(commands, IsRefused);
        Fill(stage, other, BudgetOf(other).FullAt / 20 * 19);
        Assert.All(commands, command => Assert.True(IsRefused(command)));
        Assert.Equal("1", stage.Ask(home, "XACK", "events", "g", "1-1")?.Text);

        bool IsRefused(string[] command) => stage.Ask(home, command)?.Text?.StartsWith("OOM", StringComparison.Ordinal) is true;
    });

    [Fact]
    public void Guarded_keys_can_be_removed_from_a_full_node() => Stage.Play(Three, stage =>
    {
        var home = stage.AwaitLeader();
        stage.AskUntilDone(home, "SET", "a", "1");
        stage.Execute(home, new(1, 0), into => SetGuardCommand.Encode(into, "a"u8, "lock"u8));
        Fill(stage, home, BudgetOf(home).FullAt);
        stage.Execute(home, new(1, 0), into => SetGuardCommand.Encode(into, "a"u8, [], isGuarded: false));
        Assert.Equal("1", stage.Ask(home, "DEL", "a")?.Text);
    });

    [Fact]
    public void A_move_drops_its_copy_and_waits_until_there_is_memory() => Stage.Play(Three, stage =>
    {
        var home = stage.AwaitLeader();
        CreateOrders(stage, home);
        MoveOutcome? outcome = null;
        var move = new PartitionMoveRecord("orders", 7, Partition: 7, Index: 0, From: 2, To: 1);
        var mover = new PartitionMover(home.Process!.Node.Runtime, move, order: 1, longestCommand: 4, (_, ended) => outcome = ended);
        home.Process.Run(mover.Start);
        stage.Until(() => Copied() > 0, "the copy begins");
        Fill(stage, home, BudgetOf(home).ShortAt);
        Assert.Equal((null, 0, 1u), (outcome, Copied(), mover.UnresponsiveGroup));
        Fill(stage, home, 0);
        stage.Until(() => outcome is not null, "the move ends", 30 * Second);
        stage.Pass(Second);
        Assert.Equal((MoveOutcome.Moved, 200), (outcome, Copied()));

        long Copied() => Stage.Replica(home).Machine.State.Count(new Space(7, Keyspace.User));
    });

    [Fact]
    public void A_snapshot_that_would_end_the_process_waits_for_memory() => Stage.Play(Stage.NodesWithShortLogs(3), stage =>
    {
        var leader = stage.AwaitLeader();
        var behind = stage.Others(leader)[0];
        stage.Isolate(behind);
        stage.AwaitLost(leader, behind);
        stage.FillBeyond(leader, behind);
        Fill(stage, behind, BudgetOf(behind).Ceiling + 1);
        stage.Heal();
        stage.Pass(5 * Second);
        Assert.Equal(0, stage.Saw(Sometimes.SnapshotInstalled));
        Fill(stage, behind, BudgetOf(behind).FullAt);
        stage.Until(() => stage.Saw(Sometimes.SnapshotInstalled) > 0, "the snapshot arrives", 40 * Second);
    });

    [Theory]
    [InlineData("none")]
    [InlineData("leader")]
    [InlineData("follower")]
    public void A_snapshot_that_does_not_fit_beside_the_old_state_takes_its_place(string killed) => Stage.Play(Upgraded, stage =>
    {
        var leader = stage.AwaitLeader();
        var behind = stage.Others(leader)[0];
        stage.AskUntilDone(behind, "SET", "a", "1");
        stage.Isolate(behind);
        stage.AwaitLost(leader, behind);
        stage.FillBeyond(leader, behind);
        var needed = Stage.Replica(leader).Machine.Applied.Index;
        Fill(stage, behind, BudgetOf(behind).FullAt);
        stage.Heal();
        stage.Until(() => stage.Saw(Sometimes.StateDropped) > 0, "the old state is dropped");
        Assert.Equal(0, Stage.Replica(behind).Machine.State.Count(new Space(0, Keyspace.User)));
        behind.IndexBytes = 0;
        if (killed != "none")
            stage.Kill(killed == "leader" ? leader : behind);
        if (killed == "follower")
            stage.Start(behind);
        Assert.Equal("1", stage.AskUntilDone(behind, "GET", "a").Text);
        stage.Until(() => Stage.Replica(behind) is { Halt: null } replica && replica.Machine.Applied.Index >= needed, "the replica recovers");
    });

    [Fact]
    public void Large_writes_take_turns() => Stage.Play(Stage.Nodes(1) with { Groups = 2, Shards = 1, ForwardedBytes = 4096 }, stage =>
    {
        var home = stage.AwaitLeader();
        var orders = CreateOrders(stage, home);
        stage.AskUntilDone(home, "SET", "a", "1");
        var value = new string('v', 5000);
        var waits = stage.Saw(Sometimes.LargeWriteWaits);
        var many = Enumerable.Range(0, 20).Select(i => stage.Write(home, $"k{i}", value, orders)).ToList();
        var single = stage.Write(home, "a", value);
        stage.Until(() => single.IsCompleted, "the other partition gets its turn");
        Assert.False(many[^1].IsCompleted);
        stage.Until(() => many[^1].IsCompleted, "all writes end");
        Assert.All(many.Append(single), write => Assert.Equal(OperationStatus.Completed, write.Result!.Status));
        Assert.True(stage.Saw(Sometimes.LargeWriteWaits) > waits);
    });

    private static SimulationOptions Upgraded => Stage.NodesWithShortLogs(3) with { UpgradedAt = 0 };

    private static MemoryBudget BudgetOf(Machine machine) => machine.Process!.Node.Runtime.Memory;

    private static void Fill(Stage stage, Machine machine, long bytes)
    {
        machine.IndexBytes = bytes;
        stage.Pass(2 * Second);
    }

    private static IKeyRouter CreateOrders(Stage stage, Machine home)
    {
        var record = new TenantRecord { Id = 7, InitialPartitionCount = 1, Partitions = [new TenantPartition(7, 2)] };
        stage.Execute(stage.AwaitLeader(2), record.Partitions[0].Route, into => SetPartitionCommand.Encode(into, default));
        stage.Execute(home, PartitionRoute.Catalogue, into => PutCommand.Encode(into, TenantRecord.KeyOf("orders"), record.Write()));
        var router = home.Process!.RouterOf("orders");
        for (var i = 0; i < 200; i++)
            Assert.Equal(OperationStatus.Completed, Write(stage, home, $"key {i}", router).Status);
        return router;
    }

    private static Operation Write(Stage stage, Machine machine, string key, IKeyRouter router)
    {
        var write = stage.Write(machine, key, "1", router);
        stage.Until(() => write.IsCompleted, "the write ends");
        return write.Result!;
    }
}
