using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Transactions;
using RaftKv.Tests.Harness.State;
using Xunit;
using static RaftKv.Tests.Unit.State.RangeDriver;

namespace RaftKv.Tests.Unit.State;

/// <summary>Ranges in the votes and the read passes of one group, entry by entry.</summary>
public sealed class RangeVoteTests : IDisposable
{
    private readonly CommandDriver _group = new();
    private readonly ulong _session;
    private ulong _sequence;

    public RangeVoteTests()
    {
        _group.Apply(into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));
        _session = _group.OpenSession();
    }

    public void Dispose() => _group.Dispose();

    [Theory]
    [InlineData("none")]
    [InlineData("restart")]
    [InlineData("snapshot")]
    public void Held_ranges_and_staged_keys_exclude_each_other_until_the_end(string interruption)
    {
        Assert.Equal((ResultStatus.Ok, ResultStatus.Ok), (Prepare(Require("b", "c")), Prepare(Put("x"))));
        if (interruption == "restart")
            _group.Restart();
        if (interruption == "snapshot")
            _group.MoveBySnapshot();
        Assert.All([Put("b"), Put("bz"), Require("x", "y"), Require("w", "")], vote => Assert.Equal(ResultStatus.Conflict, Prepare(vote)));
        Assert.Equal(ResultStatus.Conflict, Pass(Require("x", "y")).Status);
        Assert.All([Put("a"), Put("c"), Require("b1", "b2"), Require("w", "x"), Require("x1", "")],
            vote => Assert.Equal(ResultStatus.Ok, Prepare(vote)));
        _group.Apply(Commit(new VoteId(1, _session, 1)));
        _group.Apply(Commit(new VoteId(1, _session, 2)));
        Assert.Equal((ResultStatus.Ok, ResultStatus.ConditionFailed), (Prepare(Put("b")), Prepare(Require("x", "y"))));
    }

    [Fact]
    public void A_key_of_a_held_range_expires_for_no_other_transaction()
    {
        _group.Apply(Put("b1", Expiry.At(2_000)));
        Assert.Equal(ResultStatus.Ok, Prepare(Require("b", "c", "b1")));
        _group.Time = 3_000;
        Assert.Equal(ResultStatus.ConditionFailed, Prepare(Require("b", "c")));
        _group.Apply(Commit(new VoteId(1, _session, 1)));
        Assert.Equal((ResultStatus.ConditionFailed, ResultStatus.Ok), (Prepare(Require("b", "c", "b1")), Prepare(Require("b", "c"))));
    }

    [Fact]
    public void A_vote_lists_no_new_key_that_can_expire()
    {
        _group.Apply(Put("a1"));
        _group.Apply(Put("b1", Expiry.At(2_000)));
        Assert.Equal((ResultStatus.Ok, ResultStatus.ConditionFailed), (Prepare(ListChanges("a", "b")), Prepare(ListChanges("b", "c"))));
    }

    [Theory]
    [InlineData("b", "c", true)]
    [InlineData("a", "b", false)]
    [InlineData("b1", "", false)]
    public void A_repeated_pass_notices_a_key_that_came_and_went(string from, string end, bool isChanged)
    {
        var position = ReadTransactionCommand.ReadPosition(Pass(Require(from, end)));
        _group.Apply(Put("b"));
        _group.Apply(into => DeleteCommand.Encode(into, "b"u8));
        Assert.Equal(isChanged, !Pass(Require(from, end), position).Body.IsEmpty);
    }

    [Fact]
    public void A_repeated_pass_notices_that_a_listed_key_has_expired()
    {
        _group.Apply(Put("b1", Expiry.At(2_000)));
        var position = ReadTransactionCommand.ReadPosition(Pass(ListChanges("b", "c")));
        _group.Time = 3_000;
        _group.Apply(Put("x"));
        Assert.False(Pass(ListChanges("b", "c"), position).Body.IsEmpty);
    }

    [Fact]
    public void Reversed_bounds_and_keys_out_of_order_are_refused()
    {
        _group.Apply(Batch(Put("b1"), Put("b2")));
        Assert.Equal((ResultStatus.Malformed, ResultStatus.ConditionFailed), (Prepare(Require("c", "b")), Prepare(Require("b", "c", "b2", "b1"))));
    }

    private ResultStatus Prepare(Action<PooledBuffer> command) => new CommandResult(_group.Apply(Vote(command), _session, ++_sequence)).Status;

    private CommandResult Pass(Action<PooledBuffer> command, (ulong Index, long Time) since = default) =>
        new(_group.Query(into => ReadTransactionCommand.Encode(into, since.Index, since.Time, Parts(command))));
}
