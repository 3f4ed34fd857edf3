using RaftKv.Consensus.Raft;
using RaftKv.Consensus.Raft.Messages;
using Xunit;

namespace RaftKv.Tests.Unit.Groups;

/// <summary>When a follower that has started tells its leader that it can take over.</summary>
public sealed class ReplayingReplicaTests
{
    [Fact]
    public void The_entries_that_arrive_during_a_slow_replay_belong_to_it()
    {
        using var node = new ShardFixture(members: 3);
        node.Connect(2);
        node.Connect(3);
        Append(index: 1, commit: 0);
        Beat(last: 1, commit: 0);
        node.Run(200);
        Append(index: 2, commit: 1);
        Beat(last: 2, commit: 1);
        Assert.Equal((1UL, true), (node.Replica.Machine.Applied.Index, node.Replica.Core.Owner.IsReplaying));
        Beat(last: 2, commit: 2);
        Assert.False(node.Replica.Core.Owner.IsReplaying);

        void Append(ulong index, ulong commit) => node.Hear(new AppendEntries
        {
            From = 2, To = 1, Term = 1, PreviousIndex = index - 1, PreviousTerm = index - 1, CommitIndex = commit,
            Entries = [new LogEntry(index, 1, EntryKind.NoOp, 1_000_000, default)],
        });

        void Beat(ulong last, ulong commit)
        {
            node.Hear(new Heartbeat { From = 2, To = 1, Term = 1, CommitIndex = commit, LastIndex = last, SentAt = 0, LogTime = 1_000_000 });
            node.Run(5);
        }
    }
}
