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

/// <summary>Writes of different keys that all test the key "schema".</summary>
public sealed class SharedConditionTests : IDisposable
{
    private readonly ShardFixture _node = new();
    private readonly ulong _session;
    private ulong _revision;

    public SharedConditionTests()
    {
        _node.Run(1_000);
        _session = new CommandResult(_node.Answer(OpenSessionCommand.Encode)).Revision;
    }

    public void Dispose() => _node.Dispose();

    [Theory]
    [InlineData(false, 0)]
    [InlineData(false, 20)]
    [InlineData(true, 0)]
    [InlineData(true, 20)]
    public void Votes_and_batches_share_the_key_unless_it_can_expire(bool canExpire, int pause)
    {
        PutSchema(canExpire ? Expiry.After(60_000) : Expiry.None);
        _node.Ask(Vote(1));
        if (pause > 0)
            _node.Run(pause);
        var (vote, batch) = (_node.Ask(Vote(2)), _node.Ask(into => Encode(into, 3)));
        _node.Run(20);
        Assert.Equal(canExpire ? ResultStatus.Conflict : ResultStatus.Ok, new CommandResult(vote.Result.Span).Status);
        Assert.Equal(canExpire, batch.CompletedAt < 0);
    }

    [Fact]
    public void A_revision_that_is_not_applied_yet_is_not_shared()
    {
        PutSchema(Expiry.None);
        _node.Ask(into => PutCommand.Encode(into, "schema"u8, "2"u8, expiry: Expiry.After(60_000)));
        _revision++;
        var (vote, batch) = (_node.Ask(Vote(1)), _node.Ask(into => Encode(into, 2)));
        _node.Run(20);
        Assert.Equal(ResultStatus.Ok, new CommandResult(vote.Result.Span).Status);
        Assert.True(batch.CompletedAt < 0);
    }

    [Fact]
    public void A_write_of_the_key_waits_for_earlier_votes_and_precedes_later_ones()
    {
        PutSchema(Expiry.None);
        _node.Ask(Vote(1));
        var write = _node.Write("schema", "2");
        _node.Run(20);
        Assert.Equal(ResultStatus.Conflict, new CommandResult(_node.Answer(Vote(2))).Status);
        var batch = _node.Ask(into => Encode(into, 3));
        _node.Run(20);
        Assert.True(write.CompletedAt < 0 && batch.CompletedAt < 0);
        _node.Ask(into =>
        {
            EndTransactionsCommand.Encode(into);
            EndTransactionsCommand.Add(into, new VoteId(1, _session, 1), TransactionEnding.Committed);
        });
        _node.Run(20);
        Assert.Equal(ResultStatus.ConditionFailed, new CommandResult(batch.Result.Span).Status);
    }

    private void PutSchema(Expiry expiry) =>
        _revision = new CommandResult(_node.Answer(into => PutCommand.Encode(into, "schema"u8, "1"u8, expiry: expiry))).Revision;

    private void Encode(PooledBuffer into, byte key)
    {
        using var put = new PooledBuffer();
        PutCommand.Encode(put, [key], "1"u8);
        var batch = new BatchBuilder(into);
        batch.AddCondition("schema"u8, _revision);
        batch.Add(put.Span);
    }

    private Action<PooledBuffer> Vote(byte number) => into =>
    {
        using var batch = new PooledBuffer();
        Encode(batch, number);
        var parts = new (uint, ReadOnlyMemory<byte>)[] { (0, batch.Memory[CommandEnvelope.Size..]) };
        PrepareTransactionCommand.Encode(into, new VoteId(2, 3, number), [], mayWait: false, 1_000, parts);
        CommandEnvelope.SetIdentity(into.WritableSpan, _session, number, 0);
    };
}
