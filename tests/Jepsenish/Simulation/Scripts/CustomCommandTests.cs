using RaftKv.Consensus.Groups;
using RaftKv.Engine;
using RaftKv.Engine.State;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Clients;
using RaftKv.Tests.Jepsenish.Simulation.Faults;
using RaftKv.Tests.Jepsenish.Simulation.Machines;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Simulation.Scripts;

/// <summary>Nodes with two versions of an application, of which the earlier one lacks a custom command.</summary>
public sealed class CustomCommandTests
{
    /// <summary>Its log has the calls. The leader has their effects, and sends its state.</summary>
    [Fact]
    public void A_node_without_the_command_gets_a_state_that_contains_the_calls() => Stage.Play(Stage.Nodes(3), stage =>
    {
        var earlier = ReplaceFollower(stage);
        var requests = stage.Saw(Sometimes.StateReplaced);
        Append(stage, stage.AwaitLeader(), "1");
        Append(stage, stage.AwaitLeader(), "2");
        CatchesUp(stage, earlier);
        Stage.Assert(stage.Saw(Sometimes.StateReplaced) > requests, "it caught up without the leader's state");
    });

    /// <summary>After a crash of all nodes, no node has a state behind the call.</summary>
    [Fact]
    public void A_cluster_without_the_command_halts_until_one_node_has_it_again() => Stage.Play(Stage.Nodes(3), stage =>
    {
        foreach (var machine in stage.Machines)
            machine.Process!.Node.Runtime.SetFeatureLevel(FeatureLevel.Current);
        Append(stage, stage.AwaitLeader(), "1");
        foreach (var machine in stage.Machines)
            stage.Kill(machine);
        foreach (var machine in stage.Machines)
        {
            machine.LacksCommands = true;
            stage.Start(machine);
        }

        stage.Until(() => stage.Machines.All(m => Stage.Replica(m).Halt is not null), "all nodes halt");
        Stage.Assert(Stage.Replica(stage.Machines[0]).Halt!.Reason.Contains("command append", StringComparison.Ordinal), "no name of the command");
        Replace(stage, stage.Machines[0], lacksCommands: false);
        stage.Until(() => stage.Machines.All(m => Stage.Replica(m).Halt is null), "all nodes continue");
        Append(stage, stage.Machines[0], "2");
        CatchesUp(stage, stage.Machines[2]);
    });

    /// <summary>A snapshot contains the effects of calls, so no code is needed.</summary>
    [Fact]
    public void A_node_without_the_command_continues_with_a_snapshot_that_contains_the_calls() => Stage.Play(Stage.NodesWithShortLogs(3), stage =>
    {
        var earlier = ReplaceFollower(stage);
        stage.Kill(earlier);
        Append(stage, stage.AwaitLeader(), "1");
        Append(stage, stage.AwaitLeader(), "2");
        for (var i = 0; i < 60; i++)
            stage.Ask(stage.AwaitLeader(), "SET", $"fill {i % 20}", $"{i}");
        var snapshots = stage.Saw(Sometimes.SnapshotInstalled);
        stage.Start(earlier);
        CatchesUp(stage, earlier);
        Stage.Assert(stage.Saw(Sometimes.SnapshotInstalled) > snapshots, "it caught up without a snapshot");
    });

    [Theory]
    [InlineData(12)]
    [InlineData(1024)]
    public void Series_of_calls_and_other_entries_keep_every_promise_and_a_seed_replays(int sliceWork)
    {
        const long step = 300 * SimulatedTime.Millisecond;
        FaultKind[] faults = [FaultKind.Kill, FaultKind.StallTurn, FaultKind.PowerCut];
        var options = new SimulationOptions
        {
            Seed = 1,
            UpgradedAt = 0,
            UsesCustomCommands = true,
            SliceWork = sliceWork,
            ThinkTime = 5 * SimulatedTime.Millisecond,
            Duration = 7 * step,
            Faults = [.. faults.Select((kind, i) => new PlannedFault(((2 * i) + 1) * step, kind, Node: 0, Group: 1, step, Seed: 1))],
        };
        var result = Simulation.Run(options);
        Assert.Null(result.Failure);
        Assert.InRange(result.Markers.GetValueOrDefault(Sometimes.SeriesContinues), 10, long.MaxValue);
        Assert.Equal(result.Hash, Simulation.Run(options).Hash);
    }

    /// <summary>Raises the cluster, and gives a follower a program without the command.</summary>
    private static Machine ReplaceFollower(Stage stage)
    {
        foreach (var machine in stage.Machines)
            machine.Process!.Node.Runtime.SetFeatureLevel(FeatureLevel.Current);
        var earlier = stage.Others(stage.AwaitLeader())[0];
        Replace(stage, earlier, lacksCommands: true);
        return earlier;
    }

    private static void Replace(Stage stage, Machine machine, bool lacksCommands)
    {
        stage.Kill(machine);
        machine.LacksCommands = lacksCommands;
        stage.Start(machine);
    }

    private static void Append(Stage stage, Machine machine, string value) =>
        stage.Execute(machine, new PartitionRoute(1, 0), into => AppendCall.Encode(into, "list", value));

    private static void CatchesUp(Stage stage, Machine machine)
    {
        stage.Until(() => Stage.Replica(machine).Machine.Applied.Index >= Stage.Replica(stage.AwaitLeader()).Machine.Applied.Index, "it catches up");
        Stage.Assert(stage.AskUntilDone(machine, "GETRANGE", "list", "0", "-1").Text == "12", "a call was lost or repeated");
    }
}
