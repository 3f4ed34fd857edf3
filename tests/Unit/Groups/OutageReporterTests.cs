using RaftKv.Consensus.Raft;
using RaftKv.Consensus.Raft.Messages;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Locks;
using Xunit;

namespace RaftKv.Tests.Unit.Groups;

/// <summary>Which times stop the lease clock.</summary>
public sealed class OutageReporterTests
{
    private const int Commits = 12;

    [Theory]
    [InlineData(4, 1, 1_000)]
    [InlineData(4, 3, 1_000)]
    [InlineData(5, 3, 1_000)]
    [InlineData(4, Commits, 400)]
    [InlineData(5, Commits, 400)]
    [InlineData(5, Commits, 1_000)]
    public void Slow_commits_keep_no_lock_alive(int level, int writes, int milliseconds)
    {
        using var node = new ShardFixture { FeatureLevel = level };
        node.Run(700);
        node.Answer(static into => AcquireLockCommand.Encode(into, "lock"u8, "a"u8, 2_000, wait: false));
        for (var i = 0; i < Commits; i++)
        {
            node.DiskHangs = true;
            if (i < writes)
                node.Write("k", "v");
            for (var passed = 0; passed < milliseconds; passed += 200)
            {
                node.LogProgress++;
                node.Run(200);
            }

            node.DiskAnswers();
        }

        Assert.False(node.Replica.Machine.MayHaveLocks());
        if (writes < Commits)
            Assert.Equal(node.Replica.Core.LastIndex, node.Replica.Core.AppliedIndex);
    }

    [Fact]
    public void A_transfer_that_refuses_renewals_for_more_than_an_election_timeout_is_an_outage()
    {
        using var node = new ShardFixture(members: 3);
        using var acquire = new PooledBuffer();
        AcquireLockCommand.Encode(acquire, "lock"u8, "a"u8, 60_000, wait: false);
        node.Connect(2);
        node.Connect(3);
        node.Hear(new AppendEntries
        {
            From = 2, To = 1, Term = 1, PreviousIndex = 0, PreviousTerm = 0, CommitIndex = 1,
            Entries = [new LogEntry(1, 1, EntryKind.Command, 1_000_000, acquire.Span.ToArray())],
        });
        node.Run(5);
        node.Hear(new TimeoutNow { From = 2, To = 1, Term = 1 });
        node.Run(5);
        node.Hear(new VoteResponse { From = 3, To = 1, Term = 2, IsGranted = true });
        RunWithQuorum(500);
        var (core, before) = (node.Replica.Core, node.Replica.Machine.LeaseClock?.Paused ?? 0);

        // The target catches up late, and then stands still.
        Assert.True(core.TransferLeadership(2, node.Replica.Now));
        RunWithQuorum(250);
        node.Hear(new AppendAccepted { From = 2, To = 1, Term = 2, MatchIndex = core.LastIndex });
        RunWithQuorum(600);
        Assert.InRange((node.Replica.Machine.LeaseClock?.Paused ?? 0) - before, 500, 650);

        void RunWithQuorum(int milliseconds)
        {
            for (var passed = 0; passed < milliseconds; passed += 10)
            {
                node.Run(10);
                node.Hear(new AppendAccepted { From = 3, To = 1, Term = 2, MatchIndex = node.Replica.Core.LastIndex });
            }
        }
    }

    [Fact]
    public void The_quiescence_of_an_older_leader_is_no_outage()
    {
        const long began = 1_000_000;
        using var node = new ShardFixture(members: 3);
        using var acquire = new PooledBuffer();
        AcquireLockCommand.Encode(acquire, "lock"u8, "a"u8, 60_000, wait: false);
        node.Connect(2);
        node.Connect(3);
        node.Hear(new AppendEntries
        {
            From = 2, To = 1, Term = 1, PreviousIndex = 0, PreviousTerm = 0, CommitIndex = 1,
            Entries = [new LogEntry(1, 1, EntryKind.Command, began, acquire.Span.ToArray())],
        });
        node.Run(5);
        node.Hear(new Heartbeat { From = 2, To = 1, Term = 1, CommitIndex = 1, LastIndex = 1, SentAt = 0, LogTime = began + 5, Quiesce = true });
        node.Run(10_000);
        Assert.True(node.Replica.Core.IsQuiescent);
        node.Disconnect(2);
        node.Run(100);
        node.Hear(new PreVoteResponse { From = 3, To = 1, Term = 2, IsGranted = true });
        node.Run(5);
        node.Hear(new VoteResponse { From = 3, To = 1, Term = 2, IsGranted = true });
        for (var i = 0; i < 20; i++)
        {
            node.Run(10);
            node.Hear(new AppendAccepted { From = 3, To = 1, Term = 2, MatchIndex = node.Replica.Core.LastIndex });
        }

        Assert.InRange(node.Replica.Machine.LeaseClock?.Paused ?? 0, 90, 400);
    }
}
