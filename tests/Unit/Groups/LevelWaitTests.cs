using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using Xunit;

namespace RaftKv.Tests.Unit.Groups;

/// <summary>Writes that need a higher feature level than their group has.</summary>
public sealed class LevelWaitTests
{
    [Fact]
    public void Later_writes_stay_behind_a_write_that_waits_for_the_level()
    {
        using var node = new ShardFixture();
        node.Run(1000);
        var put = node.Ask(static command =>
        {
            PutCommand.Encode(command, "k"u8, "v"u8);
            CommandEnvelope.RequireLevel(command.WritableSpan, FeatureLevel.Current);
        });
        var delete = node.Delete("k");
        node.Run(50);
        node.FeatureLevel = FeatureLevel.Current;
        node.Shard.Inbox.Post(node.Shard.Context.Replicas.ScheduleAll);
        node.Run(50);
        Assert.True(put.CompletedAt >= 0 && delete.CompletedAt >= put.CompletedAt);
        Assert.Equal((OperationStatus.Completed, 1), (delete.Status, new CommandResult(delete.Result.Span).Number));
    }
}
