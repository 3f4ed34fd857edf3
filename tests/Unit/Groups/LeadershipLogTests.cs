using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Groups.Status;
using Xunit;

namespace RaftKv.Tests.Unit.Groups;

/// <summary>Log lines about elections: one line for all groups with the same cause.</summary>
public sealed class LeadershipLogTests : IDisposable
{
    private const long Millisecond = 1_000_000;

    private readonly ShardFixture _node = new(members: 3);
    private readonly Lines _lines = new();
    private readonly LeadershipLog _log;
    private readonly List<LeaderChange> _changes = [];
    private string _unreachable = "";

    public LeadershipLogTests() =>
        _log = new LeadershipLog(1, number => $"n{number}", _lines, 0) { UnreachableNodes = () => _unreachable, Changed = _changes.Add };

    public void Dispose() => _node.Dispose();

    [Fact]
    public void Groups_that_lose_their_leader_together_are_logged_as_one_line_with_cause_and_duration()
    {
        for (uint group = 1; group <= 8; group++)
            _log.OnChanged(group, 1, 3, true, 100 * Millisecond);
        _log.Tick(299 * Millisecond);
        Assert.Empty(_lines.All);
        _log.Tick(300 * Millisecond);
        Assert.Equal("Information: n1 leads groups 1-8 in term 3, after 100 ms without a leader: this node has started", Assert.Single(_lines.All));
        _lines.All.Clear();
        foreach (uint group in new[] { 1, 2, 3, 5 })
            _log.OnChanged(group, 0, 3, false, 60_000 * Millisecond);
        foreach (uint group in new[] { 1, 2, 3, 5 })
            _log.OnChanged(group, 2, 3 + group, true, (60_120 + group) * Millisecond);
        _log.Tick(61_000 * Millisecond);
        Assert.Equal("Information: n2 leads groups 1-3, 5 in terms 4 to 8, after 125 ms without a leader: "
            + "this node lost its quorum", Assert.Single(_lines.All));
    }

    [Fact]
    public void A_lost_connection_is_logged_and_a_group_without_a_leader_once_a_minute()
    {
        _log.OnChanged(4, 3, 1, true, 0);
        _log.Tick(1_000 * Millisecond);
        _lines.All.Clear();
        _log.OnChanged(4, 0, 1, false, 2_000 * Millisecond);
        _log.Tick(2_900 * Millisecond);
        Assert.Empty(_lines.All);
        for (var ms = 3_000; ms < 9_000; ms += 100)
            _log.Tick(ms * Millisecond);
        Assert.Equal("Warning: group 4 without a leader for 1000 ms: the connection to n3 was lost", Assert.Single(_lines.All));
        _log.OnChanged(4, 0, 2, false, 60_000 * Millisecond);
        _unreachable = "n2, n3";
        _log.Tick(63_000 * Millisecond);
        Assert.Equal("Warning: group 4 without a leader for 61000 ms: the connection to n3 was lost; no connection to n2, n3", _lines.All[^1]);
        _log.OnChanged(4, 3, 2, true, 64_000 * Millisecond);
        _log.Tick(80_000 * Millisecond);
        Assert.Equal("Information: n3 leads group 4 in term 2, after 62000 ms without a leader: the connection to n3 was lost", _lines.All[^1]);
        Assert.Equal(long.MaxValue, _log.NextDeadline);
    }

    [Fact]
    public void Answers_that_are_always_late_are_logged_with_advice()
    {
        for (var ms = 0; ms < 4_900; ms += 100)
            _log.OnAnswer(isLate: true, ms * Millisecond);
        // As after a pause of this node.
        _log.OnAnswer(isLate: false, 4_900 * Millisecond);
        for (var ms = 5_000; ms < 9_900; ms += 100)
            _log.OnAnswer(isLate: true, ms * Millisecond);
        Assert.Empty(_lines.All);
        for (var ms = 10_000; ms < 60_000; ms += 100)
            _log.OnAnswer(isLate: true, ms * Millisecond);
        Assert.Equal("Warning: the other nodes' answers arrive later than the election timeout of 300 ms, so elections are slow or fail: "
            + "raise electionTimeoutMs (ElectionTimeout) on all nodes to several times what an answer takes", Assert.Single(_lines.All));
    }

    /// <summary>An operator who reads of a failure searches for one.</summary>
    [Fact]
    public void A_transferred_leadership_is_logged_as_a_transfer()
    {
        _log.OnChanged(4, 3, 1, true, 0);
        _log.Tick(1_000 * Millisecond);
        _lines.All.Clear();
        _log.OnChanged(4, 0, 2, false, 2_000 * Millisecond, isTransferred: true);
        _log.OnChanged(4, 2, 2, true, 2_003 * Millisecond, isTransferred: true);
        _log.Tick(20_000 * Millisecond);
        Assert.Equal("Information: n2 leads group 4 in term 2, after 3 ms without a leader: n3 transferred it", Assert.Single(_lines.All));
    }

    /// <summary>A candidate is still in the term in which the old leader took over.</summary>
    [Fact]
    public void The_death_of_a_leader_is_logged_as_such_even_after_a_transfer_to_it()
    {
        _log.OnChanged(4, 3, 1, true, 0, isTransferred: true);
        _log.Tick(1_000 * Millisecond);
        _lines.All.Clear();
        _log.OnChanged(4, 0, 1, false, 2_000 * Millisecond, isTransferred: true);
        _log.OnChanged(4, 2, 2, true, 2_003 * Millisecond);
        _log.Tick(20_000 * Millisecond);
        Assert.Equal("Information: n2 leads group 4 in term 2, after 3 ms without a leader: the connection to n3 was lost",
            Assert.Single(_lines.All));
    }

    /// <summary>A new node must not log at its first start that a leader "sent no heartbeats".</summary>
    [Fact]
    public void A_leader_that_was_unknown_for_a_moment_is_not_logged()
    {
        _log.OnChanged(4, 3, 1, true, 50 * Millisecond);
        _log.OnChanged(4, 0, 1, true, 60 * Millisecond);
        _log.OnChanged(4, 3, 1, true, 61 * Millisecond);
        _log.Tick(1_000 * Millisecond);
        Assert.Equal("Information: n3 leads group 4 in term 1, after 50 ms without a leader: this node has started", Assert.Single(_lines.All));
        _log.OnChanged(4, 0, 1, true, 2_000 * Millisecond);
        _log.OnChanged(4, 3, 1, true, 2_001 * Millisecond);
        _log.Tick(20_000 * Millisecond);
        Assert.Single(_lines.All);
    }

    [Fact]
    public void Endless_elections_do_not_flood_the_log()
    {
        for (var ms = 0; ms < 600_000; ms += 50)
        {
            _log.OnChanged(1, (ulong)(1 + (ms / 50 % 3)), (ulong)ms, true, ms * Millisecond);
            _log.Tick(ms * Millisecond);
        }

        Assert.InRange(_lines.All.Count, 30, 80);
    }

    [Fact]
    public void A_change_to_this_node_has_the_times_of_detection_election_and_first_commit()
    {
        // The first leader replaces no other.
        _log.OnChanged(4, 1, 1, true, 10);
        _log.OnFirstCommit(4, 20);
        // A leader that was unknown for a moment is no new one.
        _log.OnChanged(4, 2, 2, true, 30, seenAt: 25);
        _log.OnFirstCommit(4, 35);
        _log.OnChanged(4, 0, 2, true, 40, seenAt: 39);
        _log.OnChanged(4, 2, 2, true, 41, seenAt: 39);
        _log.OnFirstCommit(4, 42);
        Assert.Empty(_changes);
        _log.OnChanged(4, 0, 2, false, 400, seenAt: 100);
        _log.OnChanged(4, 0, 3, false, 450, seenAt: 100);
        _log.OnChanged(4, 1, 4, false, 500, seenAt: 100);
        _log.OnFirstCommit(4, 600);
        // Node 2 may have stopped before it could record its own change.
        Assert.Equal([new(4, 2, 1, 2, "resignation", 25, 30, 30, 35), new(4, 4, 2, 1, "connection", 100, 400, 500, 600)], _changes);
        // The next change repeats nothing. Node 3 commits nothing, so the gap continues.
        _log.OnChanged(4, 0, 4, false, 700, seenAt: 650);
        _log.OnChanged(4, 3, 5, false, 800, seenAt: 650);
        _log.OnChanged(4, 0, 5, false, 850, seenAt: 840);
        _log.OnChanged(4, 1, 6, false, 880, seenAt: 840);
        _log.OnFirstCommit(4, 900);
        Assert.Equal(new(4, 6, 1, 1, "quorum", 650, 700, 880, 900), _changes[2]);
        Assert.Equal(3, _changes.Count);
    }

    [Fact]
    public void The_first_leader_ends_an_outage_only_if_no_node_ran_before()
    {
        var log = new LeadershipLog(1, number => $"n{number}", _lines, 100) { Changed = _changes.Add };
        log.OnChanged(1, 1, 2, true, 200);
        log.OnFirstCommit(1, 300, lastRunEnd: -50);
        log.OnChanged(2, 1, 2, true, 200);
        log.OnFirstCommit(2, 300);
        Assert.Equal([new(1, 2, 0, 1, "stop", -50, 100, 200, 300)], _changes);
    }

    private sealed class Lines : ILogger
    {
        public List<string> All { get; } = [];

        public IDisposable? BeginScope<TState>(TState state)
            where TState : notnull => null;

        public bool IsEnabled(LogLevel logLevel) => true;

        public void Log<TState>(LogLevel logLevel, EventId eventId, TState state, Exception? exception,
            Func<TState, Exception?, string> formatter) => All.Add($"{logLevel}: {formatter(state, exception)}");
    }
}
