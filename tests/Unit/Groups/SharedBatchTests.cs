using RaftKv.Consensus.Groups;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Transactions;
using Xunit;

namespace RaftKv.Tests.Unit.Groups;

/// <summary>A leader lets no shared batch wait, and no write of its chain pass it.</summary>
public sealed class SharedBatchTests : IDisposable
{
    private readonly ShardFixture _node = new() { FeatureLevel = SharedBatch.Level };

    public SharedBatchTests()
    {
        _node.Run(1000);
        _node.Answer(static into => PutCommand.Encode(into, "read"u8, "v"u8));
    }

    public void Dispose() => _node.Dispose();

    [Theory]
    [InlineData("other", false, true)]
    [InlineData("written", false, false)]
    [InlineData("read", false, false)]
    [InlineData("other", true, false)]
    public void A_batch_is_cancelled_at_once_if_a_key_is_held_or_must_be_read_from_disk(string held, bool isOnDisk, bool runs)
    {
        Hold(held);
        _node.Store.State!.IsOnDisk = isOnDisk;
        var chain = new OperationChain();
        var shared = _node.Ask(static into => EncodeBatch(into, isShared: true, "written", "read"));
        var next = _node.Write("next", "1");
        shared.Place = chain.Begin() with { FurtherPlaces = 1 };
        chain.Append(0, isRead: true);
        next.Place = chain.Append(0, isRead: false);
        _node.Run(10);
        Assert.Equal(runs ? ResultStatus.Ok : ResultStatus.Cancelled, new CommandResult(shared.Result.Span).Status);
        Assert.Equal(runs ? OperationStatus.Completed : OperationStatus.Deferred, next.Status);
    }

    private static void EncodeBatch(PooledBuffer into, bool isShared, string written, string? read = null)
    {
        using var command = new PooledBuffer();
        var batch = new BatchBuilder(into, allOrNothing: true);
        if (isShared)
            batch.MarkShared();
        PutCommand.Encode(command, System.Text.Encoding.ASCII.GetBytes(written), "1"u8);
        batch.Add(command.Span);
        if (read is null)
            return;
        command.Clear();
        GetCommand.Encode(command, System.Text.Encoding.ASCII.GetBytes(read));
        batch.Add(command.Span);
    }

    private void Hold(string key)
    {
        var session = new CommandResult(_node.Answer(OpenSessionCommand.Encode)).Revision;
        using var batch = new PooledBuffer();
        EncodeBatch(batch, isShared: false, key);
        var vote = _node.Answer(into =>
        {
            PrepareTransactionCommand.Encode(into, new VoteId(9, 1, 1), [], mayWait: false, 60_000, [(0, batch.Memory[CommandEnvelope.Size..])]);
            CommandEnvelope.SetIdentity(into.WritableSpan, session, 1, 0);
        });
        Assert.Equal(ResultStatus.Ok, new CommandResult(vote).Status);
    }
}
