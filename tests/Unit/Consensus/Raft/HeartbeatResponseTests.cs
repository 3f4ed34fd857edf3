using RaftKv.Consensus.Raft;
using RaftKv.Consensus.Raft.Messages;
using Xunit;

namespace RaftKv.Tests.Unit.Consensus.Raft;

/// <summary>What a follower tells its leader in heartbeat responses.</summary>
public class HeartbeatResponseTests() : CoreFixture(new RaftOptions { Self = 3 })
{
    private readonly List<HeartbeatAcknowledged> _answers = [];

    /// <summary>The first released version refuses longer responses, with all messages behind them.</summary>
    [Theory]
    [InlineData(false, StateRequest.None, 0)]
    [InlineData(true, StateRequest.Lost, 1)]
    public void A_lost_state_and_lost_voters_are_reported_to_an_upgraded_leader(bool isUpgraded, StateRequest state, int lost)
    {
        (Node.Owner.IsLeaderUpgraded, Node.Owner.StateRequest) = (isUpgraded, StateRequest.Lost);
        Node.OnPeerDisconnected(2, Now);
        // The response to the first one waits until the new term is durable.
        for (var i = 0; i < 2; i++)
            Step(new Heartbeat { From = 1, To = 3, Term = 1, CommitIndex = 0, SentAt = i, LastIndex = 0 });
        var answer = Assert.Single(_answers);
        Assert.Equal((state, lost), (answer.StateRequest, answer.LostVoters));
    }

    protected override void OnSent(Message message)
    {
        if (message is HeartbeatAcknowledged answer)
            _answers.Add(answer with { });
    }
}
