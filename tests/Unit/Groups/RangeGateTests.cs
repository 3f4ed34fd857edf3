using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Transactions;
using Xunit;
using static RaftKv.Tests.Unit.State.RangeDriver;

namespace RaftKv.Tests.Unit.Groups;

/// <summary>Requests behind a vote that holds a range or writes into one. The vote is applied, or only proposed.</summary>
public sealed class RangeGateTests : IDisposable
{
    private readonly ShardFixture _node = new() { FeatureLevel = FeatureLevel.Current };
    private readonly ulong _session;
    private ulong _sequence;

    public RangeGateTests()
    {
        _node.Run(1_000);
        _node.Answer(into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));
        _session = new CommandResult(_node.Answer(OpenSessionCommand.Encode)).Revision;
        _node.Answer(Put("first"));
    }

    public void Dispose() => _node.Dispose();

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_held_range_delays_only_the_writes_into_it(bool isApplied)
    {
        Propose(Require("b", "c"), isApplied);
        var (inside, outside) = (_node.Ask(Put("b1")), _node.Ask(Put("c")));
        var locking = _node.Ask(into => AcquireLockCommand.Encode(into, "b2"u8, "owner"u8, 60_000, wait: false));
        var clear = _node.Ask(ClearCommand.Encode);
        ApplyProposed();
        Assert.Equal((true, true, false, false), (inside.CompletedAt < 0, clear.CompletedAt < 0, outside.CompletedAt < 0, locking.CompletedAt < 0));
        End(1);
        Assert.True(inside.CompletedAt >= 0 && clear.CompletedAt >= 0);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_commit_waits_for_a_staged_key_in_its_range(bool isApplied)
    {
        Propose(Put("b1"), isApplied);
        var (around, beside) = (_node.Ask(Batch(Require("b", "c"), Put("x"))), _node.Ask(Batch(Require("b2", "c"), Put("y"))));
        ApplyProposed();
        Assert.True(around.CompletedAt < 0 && beside.CompletedAt >= 0);
        End(1);
        Assert.Equal(ResultStatus.ConditionFailed, new CommandResult(around.Result.Span).Status);
    }

    [Fact]
    public void Later_readers_of_a_range_do_not_starve_a_write()
    {
        Propose(Require("b", "c"), isApplied: true);
        _node.Ask(Put("b1"));
        _node.Run(5);
        Assert.Equal((ResultStatus.Conflict, ResultStatus.Ok), (Prepare(Require("a", "c")), Prepare(Require("b2", "c"))));
    }

    [Fact]
    public void A_read_waits_for_a_staged_key_in_its_range_and_later_writers_do_not_starve_it()
    {
        Propose(Put("b1"), isApplied: true);
        var read = _node.Query(Batch(Require("b", "c", "b1")));
        var other = _node.Query(Batch(Require("b", "c")));
        _node.Run(5);
        Assert.Equal((ResultStatus.Conflict, ResultStatus.Ok), (Prepare(Put("b2")), Prepare(Put("c"))));
        End(1);
        Assert.Equal(ResultStatus.Ok, new CommandResult(read.Result.Span).Status);
        Assert.Equal(ResultStatus.ConditionFailed, new CommandResult(other.Result.Span).Status);
    }

    [Theory]
    [InlineData("forward")]
    [InlineData("reverse")]
    [InlineData("count")]
    public void A_scan_waits_for_and_delays_only_the_votes_that_write_into_its_range(string kind)
    {
        Propose(Put("b1"), isApplied: true);
        Assert.Equal(ResultStatus.Ok, Prepare(Require("x", "y")));
        var (around, before, behind) = (_node.Query(Scan('b', kind)), _node.Query(Scan('a', kind)), _node.Query(Scan('x', kind)));
        _node.Run(5);
        Assert.Equal((true, false, false), (around.CompletedAt < 0, before.CompletedAt < 0, behind.CompletedAt < 0));
        Assert.Equal((ResultStatus.Conflict, ResultStatus.Ok), (Prepare(Put("b2")), Prepare(Put("c"))));
        End(1);
        Assert.Equal(1u, new CommandResult(around.Result.Span).Scan.Count);
    }

    [Fact]
    public void A_scan_does_not_see_a_key_expire_that_a_vote_has_read()
    {
        _node.Answer(Put("b1", Expiry.After(200)));
        Propose(Require("b", "c", "b1"), isApplied: true);
        _node.Run(300);
        var scan = _node.Query(Scan('b'));
        _node.Run(5);
        Assert.True(scan.CompletedAt < 0);
        End(1);
        Assert.True(scan.CompletedAt >= 0);
    }

    [Theory]
    [InlineData(5, ResultStatus.Ok)]
    [InlineData(750, ResultStatus.Conflict)]
    public void The_commit_of_a_reservation_passes_a_waiting_scan_only_for_a_while(int waited, ResultStatus expected)
    {
        Propose(Put("b1"), isApplied: true);
        _node.Query(Scan('b'));
        _node.Run(waited);
        _node.Query(into => new ReserveKeysCommand { Id = 7, Duration = 100, Reads = KeyCover.Of([]), Writes = KeyCover.Of([]) }.Encode(into));
        _node.Run(5);
        Assert.Equal(expected, Prepare(Put("b2"), into => EndReservationCommand.Encode(into, 7)));
    }

    [Fact]
    public void The_commit_of_a_long_reservation_passes_a_scan_that_came_after_its_grant()
    {
        Propose(Put("b1"), isApplied: true);
        _node.Query(into => new ReserveKeysCommand { Id = 7, Duration = 2_000, Reads = KeyCover.Of([]), Writes = KeyCover.Of([]) }.Encode(into));
        _node.Run(5);
        _node.Query(Scan('b'));
        _node.Run(750);
        Assert.Equal(ResultStatus.Ok, Prepare(Put("b2"), into => EndReservationCommand.Encode(into, 7)));
    }

    private static Action<PooledBuffer> Scan(char first, string kind = "forward") => into =>
    {
        if (kind == "count")
            CountRangeCommand.Encode(into, [(byte)first], false, [(byte)(first + 1)], valuesOnly: false);
        else
            ScanCommand.Encode(into, [], [(byte)first], false, [(byte)(first + 1)], 10, 1_000, reverse: kind == "reverse");
    };

    private void Propose(Action<PooledBuffer> command, bool isApplied)
    {
        _node.DiskHangs = !isApplied;
        _node.Ask(NextVote(command));
        _node.Run(5);
        Assert.Equal(isApplied ? 1 : 0, _node.Replica.Machine.PreparedCount);
    }

    private void ApplyProposed()
    {
        _node.Run(5);
        _node.DiskAnswers();
        _node.Run(20);
    }

    private void End(ulong sequence)
    {
        _node.Ask(Commit(new VoteId(1, _session, sequence)));
        _node.Run(20);
    }

    private ResultStatus Prepare(params Action<PooledBuffer>[] commands) => new CommandResult(_node.Answer(NextVote(commands))).Status;

    private Action<PooledBuffer> NextVote(params Action<PooledBuffer>[] commands) => into =>
    {
        Vote(commands)(into);
        CommandEnvelope.SetIdentity(into.WritableSpan, _session, ++_sequence, 0);
    };
}
