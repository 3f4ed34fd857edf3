using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Sessions;
using RaftKv.Engine.Store;
using RaftKv.Tests.Harness.State;
using Xunit;

namespace RaftKv.Tests.Unit.State;

public sealed class OwnedSessionTests : IDisposable
{
    private readonly CommandDriver _group = new();
    private readonly ulong _session;

    public OwnedSessionTests()
    {
        _group.Apply(static into => SetFeatureLevelCommand.Encode(into, OwnedSession.Level));
        _group.Apply(static into => PutCommand.Encode(into, "large"u8, new byte[1 << 20]));
        _session = Open(OwnedSession.ForWrites(1));
    }

    public void Dispose() => _group.Dispose();

    [Fact]
    public void A_probe_returns_the_result_or_cancels_the_write_also_after_a_restart_and_a_snapshot()
    {
        Increment(1, 1);
        _group.Restart();
        Assert.Equal(ResultStatus.Cancelled, Probe(_session, 2).Status);
        _group.MoveBySnapshot();
        Assert.Equal(1, Probe(_session, 1).Number);
        Assert.Equal(ResultStatus.Cancelled, Increment(2, 2).Status);
        Assert.Equal(2, Increment(3, 3).Number);
    }

    [Fact]
    public void Writes_behind_a_cancelled_one_are_cancelled_until_the_client_knows_of_it()
    {
        Probe(_session, 1);
        Assert.Equal((ResultStatus.Cancelled, ResultStatus.Cancelled), (Increment(2, 1).Status, Increment(3, 1).Status));
        Assert.Equal((1, 2), (Increment(4, 4).Number, Increment(5, 4).Number));
    }

    [Fact]
    public void A_write_below_the_window_has_no_effect()
    {
        Increment(SessionLimits.ClientWindow + 1, 2);
        Assert.Equal(ResultStatus.Forgotten, Increment(1, 1).Status);
        Assert.Equal(2, Increment(2, 2).Number);
    }

    [Fact]
    public void A_probe_does_not_cancel_a_vote()
    {
        var votes = Open(OwnedSession.ForVotes(1));
        Assert.Equal(ResultStatus.Forgotten, Probe(votes, 1).Status);
        Assert.Equal(ResultStatus.Ok, Read(votes, 1, 1));
        Assert.Equal(ResultStatus.Ok, Probe(votes, 1).Status);
    }

    [Fact]
    public void Too_many_sessions_evict_the_longest_idle_one_of_the_owner_with_the_most()
    {
        var others = Enumerable.Range(1, SessionLimits.MaxClientSessions - 1).Select(_ => Open(OwnedSession.ForWrites(2))).ToList();
        Probe(others[0], 1);
        _group.Restart();
        var records = _group.State.Count(Keyspace.System);
        Open(OwnedSession.ForWrites(3));
        _group.Restart();
        Assert.Equal(records, _group.State.Count(Keyspace.System));
        Assert.Equal([others[1]], others.Append(_session).Where(session => Probe(session, 1).Status == ResultStatus.UnknownSession));
    }

    [Fact]
    public void A_full_session_cancels_writes_until_its_results_are_acknowledged()
    {
        Read(_session, 1, 16);
        Assert.Equal(ResultStatus.Cancelled, Read(_session, 2, 1));
        Assert.Equal(ResultStatus.Ok, Probe(_session, 1).Status);
        Assert.Equal(ResultStatus.Ok, Read(_session, 3, 1, acknowledgedBelow: 3));
        Assert.InRange(_group.Machine.RetainedResultBytes, 1 << 20, 2 << 20);
    }

    [Fact]
    public void The_results_of_nodes_do_not_displace_that_of_a_client()
    {
        for (var i = 0; i < 5; i++)
            Read(_group.OpenSession(), 1, 13);
        Assert.Equal((ResultStatus.Ok, ResultStatus.Ok), (Read(_session, 1, 1), Probe(_session, 1).Status));
    }

    [Fact]
    public void Twenty_busy_clients_keep_their_results()
    {
        var sessions = Enumerable.Range(0, 20).Select(_ => Open(OwnedSession.ForWrites(1))).ToList();
        for (var sequence = 1UL; sequence <= 4; sequence++)
            sessions.ForEach(session => Read(session, sequence, 1));
        Assert.All(sessions, session => Assert.Equal(ResultStatus.Ok, Probe(session, 1).Status));
    }

    [Fact]
    public void An_owner_that_never_acknowledges_displaces_only_its_own_results()
    {
        Read(_session, 1, 1);
        for (var i = 0; i < 6; i++)
            Assert.Equal(ResultStatus.Ok, Read(Open(OwnedSession.ForWrites(2)), 1, 13));
        Assert.InRange(_group.Machine.RetainedResultBytes, 0, SessionLimits.MaxRetainedInAll);
        Assert.Equal(ResultStatus.Ok, Probe(_session, 1).Status);
    }

    private ulong Open(uint prefix) =>
        OwnedSession.NumberOf(prefix, new CommandResult(_group.Apply(into => OpenSessionCommand.EncodeOwned(into, prefix))).Revision);

    private CommandResult Increment(ulong sequence, ulong acknowledgedBelow) =>
        new(_group.Apply(static into => IncrementCommand.Encode(into, "n"u8, 1), _session, sequence, acknowledgedBelow));

    private CommandResult Probe(ulong session, ulong sequence) =>
        new(_group.Apply(into => ResolveOutcomeCommand.EncodeProbe(into, session, sequence), session, sequence));

    private ResultStatus Read(ulong session, ulong sequence, int mebibytes, ulong acknowledgedBelow = 1)
    {
        var reads = Enumerable.Repeat<Action<PooledBuffer>>(static into => GetCommand.Encode(into, "large"u8), mebibytes);
        return new CommandResult(_group.Apply(StreamDriver.Batch(reads), session, sequence, acknowledgedBelow)).Status;
    }
}
