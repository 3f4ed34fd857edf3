using RaftKv.Consensus.Groups;
using Xunit;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Scripts;

/// <summary>Connections that break and return within one turn of a shard.</summary>
public sealed class ReconnectTests
{
    /// <summary>
    /// 1. Write 1 is lost with the connection to the leader. 2. The node has connected again, while the shard that owns
    /// the group is still in an earlier turn. 3. At the end of this turn, the shard sends write 2 over the new
    /// connection. 4. It notices the loss and sends both writes again.
    /// </summary>
    [Fact]
    public void A_write_does_not_overtake_an_earlier_one_that_was_lost_with_the_connection()
    {
        var wasSentTwice = false;
        for (ulong seed = 1; seed <= 8; seed++)
        {
            Stage.Play(Stage.Nodes(3) with { Seed = seed, Shards = 2 }, stage =>
            {
                var leader = stage.AwaitLeader();
                var node = stage.Others(leader)[0];
                stage.AskUntilDone(node, "SET", "k", "0");
                stage.CutOneWay(node, leader);
                var first = stage.Write(node, "k", "1");
                stage.Pass(Millisecond);
                Stage.StallTurn(node, 100 * Millisecond, NodeConfiguration.ShardOf(1, 2));
                stage.When(() => node.Process!.IsInTurn, "the turn stands still", () => stage.Reconnect(node, leader));
                var second = stage.Write(node, "k", "2");
                stage.Until(
                    () =>
                    {
                        // The early copy counts as an attempt only until the leader has declined it.
                        wasSentTwice |= node.Process!.Replica(1).Writes.NotEnded is { Count: 2, Last.Value.Attempts: > 1 };
                        return first.IsCompleted && second.IsCompleted;
                    },
                    "both writes end");
                Stage.Assert(stage.AskUntilDone(node, "GETRANGE", "k", "0", "-1").Text == "2", "the earlier write has replaced the later one");
            });
        }

        Assert.True(wasSentTwice, "no write was sent over the new connection too early");
    }
}
