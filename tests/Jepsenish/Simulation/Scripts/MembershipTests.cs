using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Raft;
using RaftKv.Engine;
using RaftKv.Tests.Jepsenish.Simulation.Machines;
using Xunit;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Scripts;

/// <summary>Nodes join a running cluster, and replicas are added, removed and added again.</summary>
public sealed class MembershipTests
{
    [Fact]
    public void A_node_that_joins_a_running_cluster_catches_up_votes_serves_and_leaves() => Stage.Play(Stage.NodesWithShortLogs(3), stage =>
    {
        var leader = stage.AwaitLeader();
        stage.Ask(leader, "SET", "before", "1");
        var joined = stage.Join();
        stage.FillBeyond(leader, joined);
        Expect(OperationStatus.Completed, stage.Change(leader, (ConfigurationStep.AddLearner, joined.Number)));
        stage.Until(() => Stage.Replica(joined).Machine.Applied.Index >= Stage.Replica(leader).Core.CommitIndex, "the learner catches up");
        Stage.Assert(stage.Saw(Sometimes.SnapshotInstalled) > 0, "it caught up without a snapshot");
        // The leader learns of it shortly afterwards.
        stage.Pass(Second / 10);
        Expect(OperationStatus.Completed, stage.Change(leader, (ConfigurationStep.AddVoter, joined.Number)));
        Stage.Assert(stage.AskUntilDone(joined, "GET", "before").Text == "1", "it does not serve what was written before it joined");

        // Four voters, one of them away: nothing commits without the new one, which then also leads.
        var away = stage.Others(leader, joined)[0];
        stage.Kill(away);
        stage.AskUntilDone(leader, "SET", "during", "2");
        stage.LetLead(joined);
        stage.AskUntilDone(joined, "SET", "after", "3");

        // The address list for this start is older than the fourth node.
        stage.Start(away);
        stage.Until(() => away.Process!.Transport.IsConnected(joined.Number), "who was away finds the new node");
        Stage.Assert(stage.AskUntilDone(away, "GET", "after").Text == "3", "who was away does not serve what the new node wrote");

        stage.LetLead(leader);
        Expect(OperationStatus.Completed, stage.Change(leader, (ConfigurationStep.Remove, joined.Number)));
        stage.Leave(joined);
        stage.AskUntilDone(leader, "SET", "without", "4");
    });

    /// <summary>
    /// Reliability scenario matrixone#24966: a replica is removed and added again on the same node while messages of the first one are
    /// still in transit. Every frame is duplicated with a delay of up to half a second. The oracles check that the leader only counts
    /// acknowledgements of the new replica.
    /// </summary>
    [Fact]
    public void A_replica_that_is_added_again_is_another_one_and_nothing_that_the_first_said_counts_for_it() => Stage.Play(Stage.Nodes(3), stage =>
    {
        var leader = stage.AwaitLeader();
        var node = stage.Others(leader)[0];
        stage.DoubleFrames();
        var id = Stage.Replica(node).Core.Self;
        for (var time = 0; time < 3; time++)
        {
            for (var i = 0; i < 10; i++)
                stage.AskUntilDone(leader, "SET", $"k{i}", $"{time}");
            Expect(OperationStatus.Completed, stage.Change(leader, (ConfigurationStep.Remove, node.Number)));
            Expect(OperationStatus.Completed, stage.Change(leader, (ConfigurationStep.AddLearner, node.Number)));
            AwaitCaughtUp(stage, leader, node);
            Expect(OperationStatus.Completed, stage.Change(leader, (ConfigurationStep.AddVoter, node.Number)));
            stage.Until(() => Stage.Replica(node).Core.Self > id, "the node learns that it has another replica");
            id = Stage.Replica(node).Core.Self;
            Stage.Assert(ReplicaId.NodeOf(id) == node.Number, "the replica is on another node");
        }

        stage.Until(() => stage.Saw(Sometimes.MessageForRemovedReplica) > 0, "something comes for a replica that was removed");
        stage.Until(() => node.Ledger.Group(1).Replica == id, "the new id is durable");
        stage.CutPower(node);
        stage.Start(node);
        Stage.Assert(Stage.Replica(node).Core.Self == id, "a restart has made another replica of it");
    });

    [Fact]
    public void A_learner_that_lacks_much_does_not_vote_before_it_has_caught_up() => Stage.Play(Stage.Nodes(3), stage =>
    {
        var leader = stage.AwaitLeader();
        var joined = stage.Join();
        // The replica is empty.
        Expect(OperationStatus.Unavailable, stage.Change(leader, (ConfigurationStep.AddVoter, joined.Number)), "is still catching up");
        Expect(OperationStatus.Completed, stage.Change(leader, (ConfigurationStep.AddLearner, joined.Number)));
        // A replica without contact is refused for that reason. This one has caught up.
        AwaitCaughtUp(stage, leader, joined);
        stage.Isolate(joined);
        var writes = Enumerable.Range(0, 5_000).Select(i => stage.Begin(leader, "SET", $"k{i}", "1")).ToList();
        stage.Until(() => writes.TrueForAll(w => w.IsCompleted), "the writes end");
        Expect(OperationStatus.Unavailable, stage.Change(leader, (ConfigurationStep.AddVoter, joined.Number)), "is still catching up");
        stage.Heal();
        stage.Until(() => Stage.Replica(joined).Machine.Applied.Index >= Stage.Replica(leader).Core.CommitIndex, "the learner catches up");
        // The leader learns of it shortly afterwards.
        stage.Pass(Second / 10);
        Expect(OperationStatus.Completed, stage.Change(leader, (ConfigurationStep.AddVoter, joined.Number)));
    });

    /// <summary>
    /// A configuration is effective as soon as it is in the leader's log. One that cannot commit would leave the group without a leader
    /// although two of three nodes run.
    /// </summary>
    [Fact]
    public void A_voter_stays_as_long_as_the_others_have_no_quorum_in_reach() => Stage.Play(Stage.Nodes(3), stage =>
    {
        var leader = stage.AwaitLeader();
        var (away, other) = (stage.Others(leader)[0], stage.Others(leader)[1]);
        stage.Kill(away);
        stage.AwaitLost(leader, away);
        stage.Pass(Millisecond);
        Expect(OperationStatus.Unavailable, stage.Change(leader, (ConfigurationStep.Remove, other.Number)),
            "too few of the new voters of group 1 are connected");
        stage.AskUntilDone(leader, "SET", "after", "1");
        // The unavailable replica is not needed.
        Expect(OperationStatus.Completed, stage.Change(leader, (ConfigurationStep.Remove, away.Number)));
    });

    [Fact]
    public void A_change_of_replicas_that_cannot_be_is_refused_with_the_reason() => Stage.Play(Stage.Nodes(3), stage =>
    {
        var leader = stage.AwaitLeader();
        var other = stage.Others(leader)[0];
        Expect(OperationStatus.Unavailable, stage.Change(other, (ConfigurationStep.Remove, leader.Number)),
            $"{leader.Name} leads group 1, not this node");
        Expect(OperationStatus.Unavailable, stage.Change(leader, (ConfigurationStep.AddLearner, 9UL)), "node 9 is no member of the cluster");
        Expect(OperationStatus.Unavailable, stage.Change(leader, (ConfigurationStep.Remove, 1UL), (ConfigurationStep.AddVoter, 1UL)),
            "must name at least one node, and each node once");
        Expect(OperationStatus.Unavailable,
            stage.Change(leader, (ConfigurationStep.Remove, 1UL), (ConfigurationStep.Remove, 2UL), (ConfigurationStep.Remove, 3UL)),
            "removed all voters");
        // An isolated leader cannot commit, and reports it when it loses its leadership.
        stage.Isolate(leader);
        Expect(OperationStatus.OutcomeUnknown, stage.Change(leader, (ConfigurationStep.Remove, other.Number)),
            "this node ceased to lead group 1 before the change was committed");
        stage.Heal();
        stage.Pass(Second);
        var next = stage.AwaitLeader();
        // A leader that removes itself learns that it has been removed.
        Expect(OperationStatus.Completed, stage.Change(next, (ConfigurationStep.Remove, next.Number)));
        stage.AwaitLeader(otherThan: next);
    });

    private static void AwaitCaughtUp(Stage stage, Machine leader, Machine learner)
    {
        var core = Stage.Replica(leader).Core;
        stage.Until(() => core.StatusOf(core.Configuration.MemberOn(learner.Number)).MatchIndex >= core.CommitIndex,
            "the leader hears that the learner has everything");
    }

    private static void Expect(OperationStatus status, ReplicaChangeResult result, string? reason = null) =>
        Stage.Assert(result.Status == status && (reason is null ? result.Reason is null : result.Reason!.Contains(reason, StringComparison.Ordinal)),
            $"the change ended as {result}");
}
