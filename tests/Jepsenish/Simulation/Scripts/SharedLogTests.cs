using Xunit;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Scripts;

/// <summary>All shards of a node write to one log. What happens to one of them concerns only its own groups.</summary>
public sealed class SharedLogTests
{
    /// <summary>A custom command may run for long, or the store may wait for its disk.</summary>
    [Fact]
    public void Groups_of_other_shards_go_on_while_a_shard_stands_still_during_its_write() =>
    Stage.Play(Stage.Nodes(3) with { Shards = 2, Groups = 2 }, stage =>
    {
        var node = stage.Machines[0];
        stage.LetLead(node, 1);
        stage.LetLead(node, 2);
        var (one, other) = (stage.Connect(node, 1), stage.Connect(node, 2));
        Stage.Assert(stage.Ask(other, "SET", "b", "1") is { IsError: false }, "a write was refused");
        // The write takes 10 ms, and the shard begins another turn meanwhile.
        node.Faults.Slowness = 20;
        stage.Until(() => node.Process!.WritingSince is null, "the log is idle");
        stage.Begin(one, "SET", "a", "1");
        stage.Until(() => node.Process!.WritingSince is not null, "the shard writes");
        Stage.StallTurn(node, 2 * Second, shard: 1);
        stage.Begin(node, "SET", "a", "2");
        var (began, ended) = (stage.Now, long.MaxValue);
        var write = stage.Begin(other, "SET", "b", "2");
        stage.When(() => write.IsCompleted, "the write of the other shard ends", () => ended = stage.Now);
        stage.Pass(3 * Second);
        Stage.Assert(write.Result is { IsError: false }, "the write of the other shard is refused");
        Stage.Assert(ended - began < 200 * Millisecond, $"the write of the other shard takes {Show(ended - began)}");
    });
}
