using RaftKv.Consensus.Raft;
using RaftKv.Consensus.Raft.Messages;
using Xunit;

namespace RaftKv.Tests.Unit.Consensus.Raft;

/// <summary>
/// Entries go at once to one follower of two, which makes a quorum with the leader, and a little later to the other
/// one, the spare follower.
/// </summary>
public class SpareFollowerTests : CoreFixture
{
    private const long Millisecond = 1_000_000;
    private const long SpareDelay = 5 * Millisecond;

    private readonly List<(ulong To, ulong Last)> _sent = [];
    private readonly List<ulong> _heartbeats = [];
    private ulong _last;

    public SpareFollowerTests()
        : base(new RaftOptions { Self = 2, SpareDelay = SpareDelay })
    {
        BeElected(by: 3);
        // Both followers have acknowledged the no-op, so the leader pipelines entries to both.
        _last = 1;
        Acknowledge(3);
        Acknowledge(1);
        Now = 10 * Millisecond;
        _sent.Clear();
        Propose();
        Acknowledge(3);
        Acknowledge(1);
    }

    [Fact]
    public void The_first_entry_after_a_pause_goes_to_all_followers() => Assert.Equal([(3, 2), (1, 2)], _sent);

    /// <summary>Node 1 leads, so node 2 comes first and makes the quorum. Node 3 is the spare follower.</summary>
    [Fact]
    public void A_spare_follower_gets_the_next_entries_in_one_message()
    {
        _sent.Clear();
        Propose();
        Acknowledge(3);
        Propose();
        Assert.Equal([(3, 3), (3, 4)], _sent);
        Assert.Equal(3UL, Node.CommitIndex);
        Assert.True(Node.NextDeadline <= Now + SpareDelay);
        Tick(Now + SpareDelay);
        Assert.Equal((1UL, 4UL), Assert.Single(_sent, s => s.To == 1));
    }

    [Theory]
    [InlineData(1, 30, 5)]
    [InlineData(20, 30, 20)]
    [InlineData(128, 30, 8)]
    [InlineData(20, 7, 12)]
    public void A_spare_follower_waits_longer_only_while_a_busy_group_commits(int entriesInMillisecond, int busyMilliseconds, int expected)
    {
        _sent.Clear();
        var milliseconds = 0;
        while (milliseconds < 30 && _sent.All(sent => sent.To != 1))
        {
            Tick(Now + Millisecond);
            if (++milliseconds > busyMilliseconds)
                continue;
            for (var i = 0; i < entriesInMillisecond; i++)
                Propose();
            Acknowledge(3);
        }

        Assert.Equal(expected, milliseconds);
    }

    [Fact]
    public void A_spare_follower_replaces_a_disconnected_one()
    {
        Propose();
        _sent.Clear();
        Node.OnPeerDisconnected(3, Now);
        Pump();
        Assert.Equal([(1, 3)], _sent);
    }

    /// <summary>The response of the preferred follower is overdue.</summary>
    [Fact]
    public void A_spare_follower_replaces_a_slow_one()
    {
        Propose();
        Tick(Now + SpareDelay);
        Acknowledge(1);
        Now += SpareDelay / 2;
        _sent.Clear();
        Propose();
        Assert.Contains((1UL, 4UL), _sent);
    }

    /// <summary>
    /// A follower that is being probed, for example because it lost its log, does not count for the quorum.
    /// </summary>
    [Fact]
    public void A_follower_that_is_being_probed_does_not_count_for_the_quorum()
    {
        Step(new AppendRejected { From = 3, To = 2, Term = 1, RejectedIndex = 3, HintIndex = 1, HintTerm = 1 });
        Propose();
        _sent.Clear();
        Propose();
        Assert.Contains((1UL, 4UL), _sent);
    }

    /// <summary>
    /// The follower must learn that the entries on their way to it are committed, even if more entries follow.
    /// </summary>
    [Fact]
    public void A_reader_on_a_spare_follower_gets_the_commit_index_while_more_entries_arrive()
    {
        Now += SpareDelay;
        Propose();
        Acknowledge(3);
        Step(new ReadIndexRequest { From = 1, To = 2, Term = 1, Context = 7 });
        var asked = _last;
        _sent.Clear();
        Propose();
        Step(new AppendAccepted { From = 1, To = 2, Term = 1, MatchIndex = asked });
        Assert.Contains((1UL, _last), _sent);
    }

    [Fact]
    public void A_spare_follower_that_has_acknowledged_everything_sent_is_caught_up()
    {
        Propose();
        Acknowledge(3);
        Assert.True(Node.CommitIndex > Node.StatusOf(1).MatchIndex);
        Assert.True(Node.StatusOf(1).IsCaughtUp);
        // The leader's log must keep the entry, or the spare follower would need a snapshot.
        Assert.Equal(_last - 1, Node.LowestSentIndex);
        Tick(Now + SpareDelay);
        Assert.False(Node.StatusOf(1).IsCaughtUp);
    }

    [Fact]
    public void Applied_entries_stay_in_memory_until_the_spare_follower_was_sent_them_or_memory_is_short()
    {
        for (var i = 0; i < 10; i++)
        {
            Propose(new byte[100_000], out _last);
            Acknowledge(3);
        }

        Node.ReleaseApplied(long.MaxValue);
        Assert.InRange(Node.CachedBytes, 1_000_000, 1_100_000);
        Node.ReleaseApplied(650_000);
        Assert.InRange(Node.CachedBytes, 600_000, 650_000);
        Tick(Now + SpareDelay);
        Node.ReleaseApplied(long.MaxValue);
        Assert.InRange(Node.CachedBytes, 200_000, 256 << 10);
    }

    /// <summary>Otherwise the reader would wait for entries that the leader is holding back.</summary>
    [Fact]
    public void A_reader_on_a_spare_follower_gets_all_entries_at_once()
    {
        Propose();
        _sent.Clear();
        Step(new ReadIndexRequest { From = 1, To = 2, Term = 1, Context = 7 });
        Assert.Contains((1UL, 3UL), _sent);
    }

    [Fact]
    public void The_target_of_a_transfer_gets_all_entries_at_once()
    {
        Propose();
        _sent.Clear();
        Assert.True(Node.TransferLeadership(1, Now));
        Pump();
        Assert.Contains((1UL, 3UL), _sent);
    }

    [Theory]
    [InlineData(true, 1, 2)]
    [InlineData(false, 4, 12)]
    public void A_spare_follower_renews_the_lease_only_if_the_other_one_does_not(bool isAnswered, int least, int most)
    {
        for (var milliseconds = -10; milliseconds < 35; milliseconds++)
        {
            if (milliseconds == 0)
                _heartbeats.Clear();
            var earlier = _heartbeats.Count;
            Node.OnLeaseRead(Now);
            Tick(Now + Millisecond);
            foreach (var to in _heartbeats[earlier..].Where(to => isAnswered || to == 1))
                Step(new HeartbeatAcknowledged { From = to, To = 2, Term = 1, SentAtEcho = Now });
            Assert.True(milliseconds < 0 || Node.LeaseUntil > Now);
        }

        Assert.InRange(_heartbeats.Count(to => to == 1), least, most);
    }

    protected override void OnSent(Message message)
    {
        if (message is Heartbeat)
            _heartbeats.Add(message.To);
        if (message is AppendEntries { Entries.Count: > 0 } append)
            _sent.Add((append.To, append.PreviousIndex + (ulong)append.Entries.Count));
    }

    private void Propose() => Propose([1], out _last);

    private void Acknowledge(ulong from) => Acknowledge(from, _last);
}
