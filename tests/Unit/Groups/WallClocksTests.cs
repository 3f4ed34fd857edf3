using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Clock;
using RaftKv.Consensus.Raft;
using Xunit;

namespace RaftKv.Tests.Unit.Groups;

/// <summary>A majority of the wall clocks is believed, and unusual ones are logged once.</summary>
public class WallClocksTests
{
    private const long Second = 1_000_000_000, Start = 1_795_248_000_000;

    private readonly TestClock _clock = new();
    private readonly List<string> _lines = [];

    [Theory]
    [InlineData(1, 0L, new long[0])]
    [InlineData(3, 0L, new[] { 0L, 3_600_000L })]
    [InlineData(3, 0L, new[] { 0L, -3_600_000L })]
    [InlineData(3, 3_600_000L, new[] { 3_600_000L, 3_600_000L })]
    [InlineData(5, 0L, new[] { 0L, 0L, 3_600_000L, 7_200_000L })]
    [InlineData(4, 0L, new[] { 0L, 0L, 3_600_000L })]
    // Two of three are known. The one that is behind decides, whichever is wrong.
    [InlineData(3, 0L, new[] { 3_600_000L })]
    [InlineData(3, -3_600_000L, new[] { -3_600_000L })]
    public void The_reference_is_the_time_that_a_majority_has_reached(int nodes, long error, long[] others)
    {
        var clocks = Make(nodes);
        for (var i = 0; i < others.Length; i++)
            clocks.OnReport((ulong)i + 2, Start + others[i], 0);
        Assert.Equal((Start + error) * 1000, clocks.Reference);
        Assert.Equal(-error, clocks.ErrorOf(1));
        for (var i = 0; i < others.Length; i++)
            Assert.Equal(others[i] - error, clocks.ErrorOf((ulong)i + 2));
    }

    [Fact]
    public void There_is_no_reference_before_a_majority_is_known()
    {
        var clocks = Make(5);
        clocks.OnReport(2, Start, 0);
        // Reports about this node, from a stranger, and with an impossible date are ignored.
        clocks.OnReport(1, Start, 0);
        clocks.OnReport(9, Start, 0);
        clocks.OnReport(3, -1, 0);
        clocks.OnReport(3, long.MaxValue, 0);
        Assert.Equal(LogClock.Unknown, clocks.Reference);
        Assert.Null(clocks.ErrorOf(1));
        clocks.OnReport(3, Start, 0);
        Assert.Equal(Start * 1000, clocks.Reference);
        Assert.Null(clocks.ErrorOf(4));
    }

    [Fact]
    public void Only_the_clocks_of_current_members_count()
    {
        var clocks = Make(3);
        clocks.OnReport(2, Start + 3_600_000, 0);
        clocks.OnReport(3, Start + 3_600_000, 0);
        Assert.Equal((Start + 3_600_000) * 1000, clocks.Reference);
        clocks.SetMembers(Nodes(5).Without(2));
        Assert.False(clocks.AreAllKnown);
        Assert.Null(clocks.ErrorOf(2));
        clocks.OnReport(4, Start, 0);
        clocks.OnReport(5, Start, 0);
        Assert.True(clocks.AreAllKnown);
        Assert.Equal((Start * 1000, 3_600_000L), (clocks.Reference, clocks.ErrorOf(3)));
    }

    [Fact]
    public void A_clock_jump_is_logged_once_with_its_size_and_direction()
    {
        var clocks = Make(3);
        clocks.OnReport(2, Start, 0);
        clocks.OnReport(3, Start, 0);
        for (var second = 1; second < 10; second++)
        {
            _clock.Now += Second;
            _clock.Jump += second == 5 ? 3_600_000 : second == 7 ? -3_600_000 : 0;
            clocks.UpdateOwn(_clock.Now);
        }

        Assert.Equal(
            [
                "Warning: this node's wall clock was set forward by 3600.000 s; times to live use monotonic clocks and do not change",
                "Warning: this node's wall clock is 3600.000 s ahead of the clocks of a majority of the nodes; "
                    + "it is ignored until it agrees with them",
                "Warning: this node's wall clock was set back by 3600.000 s; times to live use monotonic clocks and do not change",
                "Information: this node's wall clock agrees with a majority of the nodes again",
            ],
            _lines);
    }

    [Fact]
    public void Drift_within_the_limit_is_not_logged_as_a_jump()
    {
        var clocks = Make(1);
        for (var minute = 0; minute < 5; minute++)
        {
            _clock.Now += 60 * Second;
            _clock.Jump += 60 * 20;
            clocks.UpdateOwn(_clock.Now);
        }

        Assert.Empty(_lines);
    }

    [Fact]
    public void A_thread_that_stands_still_between_its_reads_of_the_clocks_sees_no_jump()
    {
        var clocks = Make(1);
        for (var i = 0; i < 4; i++)
        {
            var turn = _clock.Now += Second;
            _clock.Now += i % 2 * 3 * Second;
            clocks.UpdateOwn(turn);
        }

        Assert.Empty(_lines);
        Assert.Equal(Start * 1000, clocks.Reference);
    }

    /// <summary>All reports of ten seconds arrive at once and late, and then the peers stand still.</summary>
    [Fact]
    public void Late_reports_make_no_clock_look_wrong()
    {
        var clocks = Make(3);
        _clock.Now += 12 * Second;
        for (var i = 0; i < 20; i++)
            clocks.OnReport(2 + ((ulong)i % 2), Start + (i / 2 * 1000), _clock.Now);
        for (var second = 0; second < 10; second++)
        {
            clocks.UpdateOwn(_clock.Now += Second);
            Assert.Null(clocks.ConfirmedErrorOf(1));
        }

        Assert.Empty(_lines);
    }

    [Theory]
    [InlineData(1, 2_000)]
    [InlineData(1, -2_000)]
    [InlineData(2, 2_000)]
    [InlineData(2, -2_000)]
    public void A_lasting_difference_is_reported_within_five_seconds(ulong wrong, long error)
    {
        _clock.Jump = wrong == 1 ? error : 0;
        var clocks = Make(3);
        for (var second = 0; second < 5; second++)
        {
            for (ulong peer = 2; peer <= 3; peer++)
                clocks.OnReport(peer, Start + (second * 1000) + (peer == wrong ? error : 0), _clock.Now);
            clocks.UpdateOwn(_clock.Now += Second);
        }

        Assert.Equal(error, clocks.ConfirmedErrorOf(wrong));
        Assert.Equal(0, clocks.ConfirmedErrorOf(3));
        Assert.Equal(wrong == 1 ? 1 : 0, _lines.Count);
    }

    private WallClocks Make(int nodes) => new(
        new NodeConfiguration
        {
            Self = 1,
            Founders = nodes,
            Groups = 1,
            Shards = 1,
            Raft = new RaftOptions { Self = 1 },
            Seed = 1,
            CheckpointBytes = 256 << 20,
            RetainedLogBytes = 64 << 20,
        },
        Nodes(nodes),
        _clock,
        new ListLogger(_lines));

    private static Membership Nodes(int nodes) => new(1, Enumerable.Range(1, nodes).Select(n => new Member((ulong)n, $"n{n}", "")));

    private sealed class TestClock : IClock
    {
        public long Now { get; set; }

        public long Jump { get; set; }

        public long UnixMilliseconds => Start + (Now / 1_000_000) + Jump;
    }

    private sealed class ListLogger(List<string> lines) : ILogger
    {
        public IDisposable? BeginScope<TState>(TState state)
            where TState : notnull => null;

        public bool IsEnabled(LogLevel logLevel) => true;

        public void Log<TState>(LogLevel logLevel, EventId eventId, TState state, Exception? exception, Func<TState, Exception?, string> formatter) =>
            lines.Add($"{logLevel}: {formatter(state, exception)}");
    }
}
