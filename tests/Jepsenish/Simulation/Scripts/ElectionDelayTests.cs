using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Raft;
using Xunit;
using Xunit.Abstractions;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Scripts;

/// <summary>Failovers under the delays of a cloud, with default timeouts.</summary>
public sealed class ElectionDelayTests(ITestOutputHelper output)
{
    private const ulong Seeds = 5;

    [Theory]
    [MemberData(nameof(Delays.All), MemberType = typeof(Delays))]
    public void A_failover_takes_one_election_and_less_than_four_round_trips_and_syncs(int roundTrip, int sync)
    {
        for (var seed = 1UL; seed <= Seeds; seed++)
        {
            foreach (var nodes in (int[])[3, 5])
                Stage.Play(Delays.Nodes(nodes, roundTrip, sync) with { Seed = seed }, stage => FailOver(stage, roundTrip, sync));
        }
    }

    [Theory]
    [MemberData(nameof(Delays.All), MemberType = typeof(Delays))]
    public void A_failover_that_needs_a_slow_node_takes_one_election(int roundTrip, int sync)
    {
        var slowTrip = roundTrip + (int)(2 * SimulationOptions.SlowNodeDelay / Millisecond);
        var slowSync = sync + (int)(SimulationOptions.SlowNodeSyncTime / Millisecond);
        for (var slow = 1UL; slow <= 3; slow++)
            Stage.Play(Delays.Nodes(3, roundTrip, sync) with { SlowNode = slow }, stage => FailOver(stage, slowTrip, slowSync));
    }

    [Theory]
    [InlineData(4)]
    [InlineData(10)]
    public void Five_voters_need_one_election_if_one_notices_the_failure_late(int delay)
    {
        foreach (var number in Enumerable.Range(0, 4))
        {
            Stage.Play(Delays.Nodes(5, 2, 20), stage =>
            {
                stage.Pass(3 * Second);
                var leader = stage.AwaitLeader();
                stage.AskUntilDone(leader, "SET", "k", "v");
                stage.Pass(200 * Millisecond);
                var (late, term) = (stage.Others(leader)[number], Stage.Replica(leader).Core.Term);
                stage.CutOneWay(leader, late);
                stage.Kill(leader);
                stage.Pass(delay * Millisecond);
                late.Process!.Run(() => late.Process.Transport.Reset(leader.Number));
                stage.Pass(200 * Millisecond);
                Assert.Equal(term + 1, Stage.Replica(stage.AwaitLeader()).Core.Term);
            });
        }
    }

    /// <summary>The late voter has priority, and the candidate's messages reach it and one other voter late.</summary>
    [Fact]
    public void A_late_voter_does_not_split_the_vote_with_a_distant_candidate() => Stage.Play(Delays.Nodes(5, 2, 20), stage =>
    {
        stage.Pass(3 * Second);
        var leader = stage.AwaitLeader();
        var (late, candidate, voter) = (stage.Others(leader)[0], stage.Others(leader)[1], stage.Others(leader)[2]);
        var term = Stage.Replica(leader).Core.Term;
        stage.CutOneWay(leader, late);
        stage.Kill(leader);
        stage.Until(() => Stage.Replica(candidate).Core.Role == RaftRole.Candidate, "the vote begins");
        stage.CutOneWay(candidate, late);
        stage.CutOneWay(candidate, voter);
        late.Process!.Run(() => late.Process.Transport.Reset(leader.Number));
        stage.Pass(30 * Millisecond);
        stage.Heal();
        Assert.Equal(term + 1, Stage.Replica(stage.AwaitLeader()).Core.Term);
    });

    /// <summary>The node that restarts may be the candidate or its voter. Only the candidate has the last entry.</summary>
    [Theory]
    [InlineData(RaftRole.PreCandidate, true)]
    [InlineData(RaftRole.Candidate, true)]
    [InlineData(RaftRole.Candidate, false)]
    public void A_restart_during_an_election_costs_no_timeout(RaftRole moment, bool isCandidate) => Stage.Play(Delays.Nodes(3, 10, 5), stage =>
    {
        stage.Pass(3 * Second);
        var leader = stage.AwaitLeader();
        var (voter, candidate) = (stage.Others(leader)[0], stage.Others(leader)[1]);
        var term = Stage.Replica(leader).Core.Term;
        stage.CutOneWay(leader, voter);
        stage.AskUntilDone(leader, "SET", "k", "1");
        stage.AwaitLost(voter, leader);
        stage.Kill(leader);
        stage.Until(() => Stage.Replica(candidate).Core.Role == moment, "the election runs");
        var restarted = isCandidate ? candidate : voter;
        stage.Kill(restarted);
        stage.Start(restarted);
        stage.Until(() => stage.Others(leader).Any(m => m != restarted && restarted.Process!.Transport.IsConnected(m.Number)), "the node is back");
        stage.Until(() => candidate.Process!.Leads(1), "the candidate leads", 80 * Millisecond);
        Assert.Equal(term + 1, Stage.Replica(candidate).Core.Term);
    });

    /// <summary>Kills the leader with entries in flight. A write at a follower takes half a round trip longer, for its answer.</summary>
    private void FailOver(Stage stage, int roundTrip, int sync)
    {
        stage.Pass(3 * Second);
        var leader = stage.AwaitLeader();
        foreach (var machine in stage.Machines)
            stage.AskUntilDone(machine, "SET", "k", machine.Name);
        for (var i = 0; i < 8; i++)
        {
            _ = stage.Write(leader, "load", "v");
            stage.Pass(Millisecond);
        }

        var (term, killedAt) = (Stage.Replica(leader).Core.Term, stage.Now);
        stage.Kill(leader);
        var writes = stage.Others(leader).Select(machine => stage.Write(machine, machine.Name, "v")).ToList();
        stage.Until(() => writes.Exists(write => write.IsCompleted), "a write ends");
        var first = stage.Now - killedAt;
        stage.Until(() => writes.TrueForAll(write => write.IsCompleted), "all writes end");
        var last = stage.Now - killedAt;
        var elections = Stage.Replica(stage.AwaitLeader()).Core.Term - term;
        output.WriteLine($"{stage.Machines.Count} nodes: {elections} elections, writes after {Show(first)} to {Show(last)}");
        Assert.All(writes, write => Assert.Equal(OperationStatus.Completed, write.Result!.Status));
        var limit = ((3 * roundTrip) + (4 * sync) + 20) * Millisecond;
        Assert.Equal(1UL, elections);
        Assert.InRange(first, 0, limit);
        Assert.InRange(last, 0, limit + (roundTrip * Millisecond / 2));
    }
}
