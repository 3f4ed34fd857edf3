using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Replicas;
using RaftKv.Consensus.Raft;
using RaftKv.Consensus.Raft.Messages;
using Xunit;

namespace RaftKv.Tests.Unit.Groups;

/// <summary>Changes of replicas that a leader refuses. MembershipTests cover the rest with whole nodes.</summary>
public sealed class ReplicaChangeTests
{
    /// <summary>
    /// The entry would be stamped with a time near 1970. A later leader without a better source continues from there,
    /// and all sessions and times to live end when the log time is corrected.
    /// </summary>
    [Fact]
    public void A_leader_without_log_time_changes_no_configuration()
    {
        using var node = StartLeader();
        ReplicaChangeResult? result = null;
        var change = new ReplicaChange(1, [(ConfigurationStep.Remove, 3UL)], ended => result = ended);
        change.Begin();
        node.Shard.Inbox.Post(change);
        node.Run(1);
        Assert.Equal(OperationStatus.Unavailable, result?.Status);
        Assert.Contains("does not know the log time yet", result?.Reason, StringComparison.Ordinal);
        Assert.Equal(1UL, node.Replica.Core.LastIndex);
    }

    [Fact]
    public void A_learner_that_lacks_the_entry_of_its_change_has_no_copy_yet()
    {
        using var node = StartLeader();
        var core = node.Replica.Core;
        var changes = new ReplicaChanges(node.Replica, node.Shard.Context);
        node.Hear(new AppendAccepted { From = 3, To = 1, Term = core.Term, MatchIndex = 1 });
        var demotion = new ConfigurationChange([(ConfigurationStep.AddLearner, 3UL)]);
        Assert.Equal(ProposeStatus.Accepted, core.ProposeConfiguration(demotion, core.LastTimestamp, node.Shard.Context.Now, out _));
        node.Run(1);
        Assert.Equal(1UL, core.StatusOf(3).MatchIndex);
        Assert.False(changes.HasCopy(3));

        node.Hear(new AppendAccepted { From = 3, To = 1, Term = core.Term, MatchIndex = core.LastIndex });
        Assert.True(changes.HasCopy(3));
    }

    private static ShardFixture StartLeader()
    {
        var node = new ShardFixture(members: 3) { IsConnected = true };
        node.Connect(2);
        node.Connect(3);
        while (node.Replica.Core.Role != RaftRole.PreCandidate)
            node.Run(1);
        var term = node.Replica.Core.Term + 1;
        node.Hear(new PreVoteResponse { From = 2, To = 1, Term = term, IsGranted = true });
        node.Hear(new VoteResponse { From = 2, To = 1, Term = term, IsGranted = true });
        node.Hear(new AppendAccepted { From = 2, To = 1, Term = term, MatchIndex = node.Replica.Core.LastIndex });
        Assert.Equal((RaftRole.Leader, 1UL), (node.Replica.Core.Role, node.Replica.Core.CommitIndex));
        return node;
    }
}
