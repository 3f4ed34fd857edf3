using RaftKv.Consensus.Raft;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Scripts;

public sealed class FirstStartTests
{
    /// <summary>
    /// A node's first process ends at one of its disk operations, by a kill or a power cut. After a kill, the second process finds files in
    /// the page cache, perhaps with data or names that are not durable, and participates. Then the power fails as soon as the disk contains
    /// new data. The node must keep its identity and all promises of both processes.
    /// </summary>
    [Theory]
    [InlineData(1, false)]
    [InlineData(2, false)]
    [InlineData(3, false)]
    [InlineData(4, true)]
    [InlineData(5, true)]
    [Trait(Tier.Name, Tier.Gate)]
    public void A_node_that_ended_anywhere_in_its_first_life_is_the_same_node_after_a_later_power_cut(int seed, bool powerCut)
    {
        var operation = 1;
        while (EndedAt(operation, seed, powerCut) && operation < 60)
            operation++;
        Assert.InRange(operation, 40, 60);
    }

    /// <summary>
    /// A founder's first process ends at one of its disk operations, and shortly afterwards another machine gets an empty disk. The other
    /// two nodes must belong to one cluster and serve requests, whichever identities were final.
    /// </summary>
    [Theory]
    [InlineData(1, 2)]
    [InlineData(1, 3)]
    [InlineData(2, 1)]
    [InlineData(2, 3)]
    [InlineData(3, 1)]
    [InlineData(3, 2)]
    [Trait(Tier.Name, Tier.Gate)]
    public void A_cluster_whose_founding_was_interrupted_survives_the_loss_of_one_disk(int ended, int wiped)
    {
        for (var operation = 1; operation <= 50; operation++)
        {
            Stage.Play(
                Stage.Nodes(3) with { Seed = (ulong)operation },
                stage =>
                {
                    var node = stage.Machines[ended - 1];
                    Stage.Assert(stage.AskUntilDone(node, "SET", "x", "1") is { IsError: false },
                        $"no write is taken; {node.Name} ended at operation {operation}");
                },
                stage =>
                {
                    stage.Machines[ended - 1].Faults.DieAt(operation, powerCut: operation % 2 == 0);
                    foreach (var machine in stage.Machines)
                        stage.Start(machine);
                    stage.Pass(operation % 3 == 0 ? 600 * Millisecond : 30 * Millisecond);
                    stage.Wipe(stage.Machines[wiped - 1]);
                });
        }
    }

    /// <summary>
    /// Two founders never meet, and one of them loses its disk. The other learns the lost data directory from the first founder, so the two
    /// do not continue without the first one's acknowledged writes.
    /// </summary>
    [Fact]
    public void A_wiped_founder_is_refused_by_one_that_never_met_it() => Stage.Play(
        Stage.Nodes(3),
        stage => Stage.Assert(stage.AskUntilDone(stage.Machines[1], "GET", "x").Text == "1", "an acknowledged write is lost"),
        stage =>
        {
            var (first, ignorant, wiped) = (stage.Machines[0], stage.Machines[1], stage.Machines[2]);
            stage.CutOneWay(ignorant, wiped);
            stage.CutOneWay(wiped, ignorant);
            foreach (var machine in stage.Machines)
                stage.Start(machine);
            stage.Until(() => ignorant.IsFounded && wiped.IsFounded, "the first founder has founded the cluster with both");
            stage.Isolate(ignorant);
            Stage.Assert(stage.AskUntilDone(first, "SET", "x", "1") is { IsError: false }, "the majority takes no write");
            stage.Kill(first);
            stage.Wipe(wiped);
            stage.Heal();
            stage.Start(wiped);
            for (var i = 0; i < 300; i++)
            {
                stage.Pass(10 * Millisecond);
                Stage.Assert(Stage.Replica(ignorant).Core.Role != RaftRole.Leader, "a wiped founder's vote made a leader");
            }

            Stage.Assert(wiped.Process is null && wiped.IsGivenUp, "the wiped founder goes on");
        });

    /// <summary>Runs the script with the end at one operation. Returns false if the start needed fewer operations.</summary>
    private static bool EndedAt(int operation, int seed, bool powerCut)
    {
        var ended = false;
        Stage.Play(
            Stage.Nodes(3) with { Seed = (ulong)(operation + (seed * 1000)) },
            stage =>
            {
                foreach (var machine in stage.Machines)
                    Stage.Assert(stage.AskUntilDone(machine, "GET", "x").Text is not null,
                        $"what was written is lost; the node ended at operation {operation}");
            },
            stage =>
            {
                var node = stage.Machines[2];
                node.Faults.DieAt(operation, powerCut);
                foreach (var machine in stage.Machines)
                    stage.Start(machine);
                // A cluster needs all of its founders, so do not wait for a write if the node has already ended.
                stage.Pass(30 * Millisecond);
                for (var i = 0; i < 20 && node.Faults.WillDie; i++)
                    stage.AskUntilDone(stage.Machines[0], "SET", "x", $"{i}");
                ended = !node.Faults.WillDie;
                if (node.Process is null)
                    stage.Start(node);
                stage.AskUntilDone(stage.Machines[0], "SET", "x", "last of the first life");
                var (term, last) = (node.Ledger.Group(1).Term, node.Ledger.Group(1).LastIndex);
                for (var i = 0; i < 50 && node.Ledger.Group(1) is var disk && (disk.Term, disk.LastIndex) == (term, last); i++)
                    stage.Pass(Millisecond);
                stage.CutPower(node);
                stage.Start(node);
            });
        return ended;
    }
}
