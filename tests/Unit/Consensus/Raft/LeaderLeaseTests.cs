using RaftKv.Consensus.Raft;
using RaftKv.Consensus.Raft.Messages;
using Xunit;

namespace RaftKv.Tests.Unit.Consensus.Raft;

/// <summary>The leader lease, and the wait of the next leader for its end.</summary>
public class LeaderLeaseTests : CoreFixture
{
    private const long Millisecond = 1_000_000;

    public LeaderLeaseTests()
        : base(new RaftOptions { Self = 1 })
    {
    }

    [Fact]
    public void Commits_nothing_before_the_end_of_an_older_lease()
    {
        BeElected(by: 2, leaseRemaining: 7 * Millisecond);
        Step(new AppendAccepted { From = 2, To = 1, Term = 1, MatchIndex = 1 }, 1 * Millisecond);
        Tick(6 * Millisecond);
        Assert.Equal(0UL, Node.CommitIndex);
        Assert.Equal(7 * Millisecond, Node.NextDeadline);
        Tick(7 * Millisecond);
        Assert.Equal(1UL, Node.CommitIndex);
    }

    /// <summary>
    /// After a transfer the next leader does not wait. That is safe only if no lease of an earlier leader can exist.
    /// </summary>
    [Fact]
    public void Transfers_leadership_only_after_the_end_of_an_older_lease()
    {
        BeElected(by: 2, leaseRemaining: 7 * Millisecond);
        Assert.True(Node.TransferLeadership(2, 0));
        Step(new AppendAccepted { From = 2, To = 1, Term = 1, MatchIndex = 1 }, 1 * Millisecond);
        Assert.Empty(Effects.Messages.OfType<TimeoutNow>());
        Tick(7 * Millisecond);
        Assert.Single(Effects.Messages.OfType<TimeoutNow>());
    }

    /// <summary>The third replica may need a snapshot, so the group can commit nothing until another replica leads.</summary>
    [Fact]
    public void Transfers_leadership_without_a_commit_while_its_disk_hangs()
    {
        Node.Campaign(Now);
        Step(new PreVoteResponse { From = 2, To = 1, Term = 1, IsGranted = true });
        DiskHangs = true;
        Step(new VoteResponse { From = 2, To = 1, Term = 1, IsGranted = true });
        Acknowledge(from: 2, index: 1);
        Assert.Equal((RaftRole.Leader, 0UL), (Node.Role, Node.CommitIndex));
        Assert.True(Node.TransferLeadership(2, Now));
        Pump();
        Assert.Single(Effects.Messages.OfType<TimeoutNow>());
    }

    /// <summary>The response may have been delayed for a long time.</summary>
    [Fact]
    public void Counts_the_lease_from_the_send_time_of_the_heartbeat()
    {
        BeElected(by: 2, leaseRemaining: 0);
        Step(new AppendAccepted { From = 2, To = 1, Term = 1, MatchIndex = 1 }, 1 * Millisecond);
        Step(new HeartbeatAcknowledged { From = 2, To = 1, Term = 1, SentAtEcho = 2 * Millisecond }, 9 * Millisecond);
        // The lease is shortened by the bound on clock drift.
        Assert.Equal((2 * Millisecond) + (10 * Millisecond / 1000 * 980), Node.LeaseUntil);
    }

    /// <summary>The lease needs more heartbeats than the followers' election timers.</summary>
    [Fact]
    public void Renews_the_lease_more_often_while_there_are_reads()
    {
        BeElected(by: 2, leaseRemaining: 0);
        Step(new AppendAccepted { From = 2, To = 1, Term = 1, MatchIndex = 1 }, 1 * Millisecond);
        Assert.Equal(25 * Millisecond, Node.NextDeadline);
        Node.OnLeaseRead(1 * Millisecond);
        Assert.InRange(Node.NextDeadline, 3 * Millisecond, 4 * Millisecond);
    }

    private void Step(Message message, long now)
    {
        Now = now;
        Step(message);
    }
}
