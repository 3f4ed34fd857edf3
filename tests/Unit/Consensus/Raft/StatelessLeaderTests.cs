using RaftKv.Consensus.Raft;
using RaftKv.Consensus.Raft.Messages;
using RaftKv.Engine.Wal;
using RaftKv.Tests.Harness.Raft;
using Xunit;

namespace RaftKv.Tests.Unit.Consensus.Raft;

/// <summary>
/// A leader that has lost its state. After a start that left out damaged frames, its log can begin at an entry that was never committed.
/// </summary>
public sealed class StatelessLeaderTests
{
    private const long Now = 1_000_000_000;

    private readonly RaftEffects _effects = new();
    private readonly RaftCore _node;

    public StatelessLeaderTests()
    {
        var recovered = new RaftInitialState
        {
            Log = new WalRecoveredGroup { Group = 1, Term = 6, StartIndex = 6, StartTerm = 5, LastIndex = 6 }, AppliedIndex = 6,
            Configuration = new Configuration { Voters = [1, 2, 3] },
        };
        _node = new RaftCore(new RaftOptions { Self = 1 }, recovered, new SimulatedDisk(), seed: 1, now: 0);
        _node.Owner.StateRequest = StateRequest.Lost;
    }

    /// <summary>A follower would apply entry 6, which a candidate with an entry of term 6 can still replace (Raft paper, figure 8).</summary>
    [Fact]
    public void Announces_no_commit_index_before_an_entry_of_its_term_is_committed()
    {
        _node.Campaign(Now);
        Step(new PreVoteResponse { From = 2, To = 1, Term = 7, IsGranted = true });
        Assert.Equal(0UL, Step(new VoteResponse { From = 2, To = 1, Term = 7, IsGranted = true }).Max());
        Assert.Equal(0UL, Step(new AppendAccepted { From = 2, To = 1, Term = 7, MatchIndex = 6 }).DefaultIfEmpty().Max());
        Assert.Equal(7UL, Step(new AppendAccepted { From = 2, To = 1, Term = 7, MatchIndex = 7 }).Max());
    }

    /// <summary>Returns the commit indexes in the messages that the leader sends next.</summary>
    private List<ulong> Step(Message message)
    {
        _node.Step(message, Now);
        _node.TakeEffects(_effects);
        if (_effects.Token is { } token)
            _node.OnWritesDurable(token, Now);
        return
        [
            .. _effects.Messages.OfType<AppendEntries>().Select(m => m.CommitIndex),
            .. _effects.Messages.OfType<Heartbeat>().Select(m => m.CommitIndex),
        ];
    }
}
