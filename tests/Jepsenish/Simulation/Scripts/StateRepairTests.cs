using RaftKv.Consensus.Raft;
using RaftKv.Engine;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Simulation.Machines;
using Xunit;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Scripts;

/// <summary>
/// A replica with a damaged or wrong state keeps its log and its votes, and its leader sends it the state. The stage compares all replicas at
/// the end.
/// </summary>
public sealed class StateRepairTests
{
    /// <summary>Groups compare their states from feature level 1 on.</summary>
    private static SimulationOptions NodesThatCompare => Stage.Nodes(3) with { UpgradedAt = 0 };

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_node_with_a_damaged_store_gets_its_states_from_the_leaders(bool led) => Stage.Play(Stage.NodesWithShortLogs(3), stage =>
    {
        var leader = stage.AwaitLeader();
        var damaged = led ? leader : stage.Others(leader)[0];
        Fill(stage, leader);
        Damage(stage, damaged);
        stage.Until(() => !IsHalted(damaged), "the state is replaced");
        Stage.Assert(stage.AskUntilDone(damaged, "GET", "fill 3").Text is not null, "the node has lost a key");
        Stage.Assert(stage.Saw(Sometimes.StateReplaced) > 0, "no state was replaced");
    });

    /// <summary>Until then the other nodes answer the requests of this node's clients.</summary>
    [Fact]
    public void A_node_without_its_state_serves_its_clients_through_the_leader() => Stage.Play(Stage.NodesWithShortLogs(3), stage =>
    {
        var leader = stage.AwaitLeader();
        var damaged = stage.Others(leader)[0];
        Fill(stage, leader);
        stage.SpoilSnapshots(1000);
        Damage(stage, damaged);
        Stage.Assert(stage.AskUntilDone(damaged, "SET", "x", "1").Text == "OK", "a write was refused");
        Stage.Assert(stage.AskUntilDone(damaged, "GET", "x").Text == "1", "a read was refused");
        Stage.Assert(IsHalted(damaged), "the state was replaced by a spoilt snapshot");
        stage.SpoilSnapshots(0);
        stage.Until(() => !IsHalted(damaged), "the state is replaced", 60 * Second);
    });

    /// <summary>Its log may have entries that are on no other running node.</summary>
    [Fact]
    public void A_node_without_its_state_still_acknowledges_entries() => Stage.Play(Stage.NodesWithShortLogs(3), stage =>
    {
        var leader = stage.AwaitLeader();
        var (damaged, other) = (stage.Others(leader)[0], stage.Others(leader)[1]);
        Fill(stage, leader);
        stage.SpoilSnapshots(1000);
        Damage(stage, damaged);
        stage.Kill(other);
        Stage.Assert(stage.AskUntilDone(leader, "SET", "x", "1").Text == "OK", "two nodes of three do not accept a write");
        Stage.Assert(IsHalted(damaged), "the state was replaced by a spoilt snapshot");
        stage.SpoilSnapshots(0);
        stage.Until(() => !IsHalted(damaged), "the state is replaced", 60 * Second);
    });

    /// <summary>The checkpoint before the kill contains nothing, or the new state.</summary>
    [Fact]
    [Trait(Tier.Name, Tier.Gate)]
    public void A_kill_at_any_moment_of_the_repair_costs_nothing()
    {
        for (var moment = 0; moment < 30; moment++)
        {
            var after = moment * 2 * Millisecond;
            Stage.Play(Stage.NodesWithShortLogs(3), stage =>
            {
                var leader = stage.AwaitLeader();
                var damaged = stage.Others(leader)[0];
                Fill(stage, leader);
                Damage(stage, damaged);
                stage.Pass(after);
                stage.CutPower(damaged);
                stage.Start(damaged);
                stage.Until(() => !IsHalted(damaged), "the state is replaced");
            });
        }
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void The_state_that_a_quorum_has_replaces_another_one(bool led) => Stage.Play(NodesThatCompare, stage =>
    {
        var leader = stage.AwaitLeader();
        stage.AskUntilDone(leader, "SET", "x", "1");
        var wrong = led ? leader : stage.Others(leader)[0];
        stage.ChangeState(wrong);
        stage.AskUntilDone(leader, "SET", "x", "2");
        stage.Until(() => stage.Saw(Sometimes.StateRequested) > 0, "the difference is noticed", 30 * Second);
        stage.Until(() => !IsHalted(wrong), "the state is replaced");
        Stage.Assert(stage.AskUntilDone(wrong, "EXISTS", "changed on one machine").Text == "0", "the node kept its wrong state");
    });

    /// <summary>Two replicas with different states do not show which one is right. The third one does, when it is back.</summary>
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Without_a_quorum_no_state_counts_as_wrong(bool led) => Stage.Play(NodesThatCompare, stage =>
    {
        var leader = stage.AwaitLeader();
        stage.AskUntilDone(leader, "SET", "x", "1");
        var (first, second) = (stage.Others(leader)[0], stage.Others(leader)[1]);
        var wrong = led ? leader : first;
        stage.Isolate(second);
        stage.ChangeState(wrong);
        stage.AskUntilDone(leader, "SET", "x", "2");
        stage.Pass(20 * Second);
        Stage.Assert(!IsHalted(leader) && !IsHalted(first), "one of two different states counts as wrong");
        stage.Heal();
        stage.Until(() => stage.Saw(Sometimes.StateReplaced) > 0, "the state is replaced when a quorum has the other one", 60 * Second);
        Stage.Assert(stage.AskUntilDone(wrong, "EXISTS", "changed on one machine").Text == "0", "the node kept its wrong state");
    });

    /// <summary>The leader's state is the one that clients have seen, and may still be wrong.</summary>
    [Fact]
    public void A_state_without_a_majority_replaces_no_other() => Stage.Play(NodesThatCompare with { CheckpointBytes = 512 }, stage =>
    {
        var leader = stage.AwaitLeader();
        var (first, second) = (stage.Others(leader)[0], stage.Others(leader)[1]);
        for (var i = 0; i < 20; i++)
            stage.AskUntilDone(leader, "SET", "x", $"{i}");
        stage.ChangeState(first);
        stage.ChangeState(second);
        stage.AskUntilDone(leader, "SET", "x", "1");
        stage.Until(() => IsHalted(first) && IsHalted(second), "the differences are noticed", 60 * Second);
        stage.Pass(10 * Second);
        Stage.Assert(IsHalted(first) && IsHalted(second), "one of three different states was replaced");
        // Without its store, the node applies the log again.
        stage.Kill(first);
        stage.DamageStores(first);
        stage.Start(first);
        stage.Until(() => !IsHalted(first) && !IsHalted(second), "two nodes agree, and the third one gets their state", 60 * Second);
    });

    /// <summary>Clients were answered from the leader's state. Its place among the voters does not matter.</summary>
    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    [InlineData(2)]
    public void Of_three_different_states_that_of_the_leader_counts(int node) => Stage.Play(NodesThatCompare with { CheckpointBytes = 512 }, stage =>
    {
        var leader = stage.Machines[node];
        var (first, second) = (stage.Others(leader)[0], stage.Others(leader)[1]);
        stage.LetLead(leader);
        for (var i = 0; i < 20; i++)
            stage.AskUntilDone(leader, "SET", "x", $"{i}");
        stage.ChangeState(first);
        stage.ChangeState(second);
        stage.AskUntilDone(leader, "SET", "x", "1");
        stage.Until(() => stage.Machines.Count(IsHalted) > 1, "the differences are noticed", 60 * Second);
        Stage.Assert(!IsHalted(leader), "the state of a follower counts");
        // Without its store, the node applies the log again.
        stage.Kill(first);
        stage.DamageStores(first);
        stage.Start(first);
        stage.Until(() => !stage.Machines.Any(IsHalted), "two nodes agree, and the third one gets their state", 60 * Second);
    });

    /// <summary>The other three nodes show that the leader's state is wrong before it is sent. The oracles check each installed state.</summary>
    [Fact]
    public void A_leader_with_a_wrong_state_sends_it_to_no_other_node() => Stage.Play(ShortLogsThatCompare(5), stage =>
    {
        var leader = stage.AwaitLeader();
        var damaged = stage.Others(leader)[0];
        Fill(stage, leader);
        stage.ChangeState(leader);
        Damage(stage, damaged);
        stage.Until(() => !stage.Machines.Any(IsHalted), "both states are replaced", 60 * Second);
        Stage.Assert(stage.Saw(Sometimes.StateReplaced) > 1, "not both states were replaced");
    });

    /// <summary>Two nodes of three serve the group. One of them has the only state, and no other can confirm it.</summary>
    [Fact]
    public void While_one_node_is_down_another_one_still_gets_its_state() => Stage.Play(ShortLogsThatCompare(3), stage =>
    {
        var leader = stage.AwaitLeader();
        var (damaged, other) = (stage.Others(leader)[0], stage.Others(leader)[1]);
        Fill(stage, leader);
        stage.Kill(other);
        Damage(stage, damaged);
        stage.Until(() => !IsHalted(damaged), "the state is replaced");
    });

    /// <summary>Of two voters, none could show that the other's state is right. The wrong one would stay halted.</summary>
    [Fact]
    public void A_voter_is_not_removed_while_another_one_needs_it_for_its_repair() => Stage.Play(NodesThatCompare, stage =>
    {
        var leader = stage.AwaitLeader();
        stage.AskUntilDone(leader, "SET", "x", "1");
        var (wrong, correct) = (stage.Others(leader)[0], stage.Others(leader)[1]);
        stage.SpoilSnapshots(1000);
        stage.ChangeState(wrong);
        stage.AskUntilDone(leader, "SET", "x", "2");
        stage.Until(() => IsHalted(wrong), "the difference is noticed", 30 * Second);
        stage.Pass(Second);
        var change = stage.Change(leader, (ConfigurationStep.Remove, correct.Number));
        Stage.Assert(change.Reason?.Contains("has a wrong state", StringComparison.Ordinal) == true, $"the change ended with {change}");
        stage.SpoilSnapshots(0);
        stage.Until(() => !IsHalted(wrong), "the state is replaced", 60 * Second);
    });

    private static SimulationOptions ShortLogsThatCompare(int nodes) => Stage.NodesWithShortLogs(nodes) with { UpgradedAt = 0 };

    private static void Fill(Stage stage, Machine leader)
    {
        for (var i = 0; i < 60; i++)
            stage.AskUntilDone(leader, "SET", $"fill {i % 20}", $"{i}");
        stage.Until(() => stage.Machines.All(m => Stage.Replica(m).Core.FirstIndex > 1), "all logs are cut");
    }

    private static void Damage(Stage stage, Machine machine)
    {
        stage.Kill(machine);
        stage.DamageStores(machine);
        stage.Start(machine);
        Stage.Assert(machine.Process is { IsAlive: true }, "the node does not start");
        Stage.Assert(IsHalted(machine), "the node has found a state");
    }

    private static bool IsHalted(Machine machine) => machine.Process is null || Stage.Replica(machine).Halt is not null;
}
