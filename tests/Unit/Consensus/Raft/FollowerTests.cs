using RaftKv.Consensus.Raft;
using RaftKv.Consensus.Raft.Messages;
using RaftKv.Engine.Wal;
using RaftKv.Tests.Harness.Raft;
using Xunit;

namespace RaftKv.Tests.Unit.Consensus.Raft;

/// <summary>Effects of leader messages on a follower.</summary>
public class FollowerTests
{
    private readonly SimulatedDisk _disk = new();
    private readonly RaftEffects _effects = new();
    private readonly RaftCore _node;

    public FollowerTests()
    {
        _disk.Start(new SimulatedSnapshot(0, 0, new Configuration { Voters = [1, 2, 3] }, 0));
        _node = new RaftCore(new RaftOptions { Self = 3 }, _disk.Recover(), _disk, seed: 1, now: 0);
    }

    [Fact]
    public void Commits_only_entries_that_the_message_verifies()
    {
        Append(term: 1, previous: (0, 0), commit: 0, 1, 1, 1);
        Append(term: 2, previous: (0, 0), commit: 25, 1);
        Assert.Equal(1UL, _node.CommitIndex);
        Assert.Equal(3UL, _node.LastIndex);
    }

    /// <summary>A learner never campaigns, so it would keep its old leader as long as it is connected to that node.</summary>
    [Fact]
    public void Forgets_its_leader_when_a_later_term_has_another_one()
    {
        Append(term: 1, previous: (0, 0), commit: 1, 1);
        _node.Step(new Heartbeat { From = _node.LeaderId, To = 3, Term = 1, CommitIndex = 1, SentAt = 0, Quiesce = true, LastIndex = 1 }, 1);
        _node.OnLeaderReplaced(1, 1);
        Assert.Equal((false, long.MaxValue), (_node.LeaderId == 0, _node.NextDeadline));
        _node.OnLeaderReplaced(2, 1);
        Assert.Equal((0UL, 1UL), (_node.LeaderId, _node.Term));
        Assert.NotEqual(long.MaxValue, _node.NextDeadline);
    }

    [Fact]
    public void Keeps_entries_after_a_shorter_append_without_a_conflict()
    {
        Append(term: 1, previous: (0, 0), commit: 0, 1, 1, 1);
        Append(term: 1, previous: (0, 0), commit: 0, 1);
        Assert.Equal(3UL, _node.LastIndex);
    }

    [Fact]
    public void Replaces_a_conflicting_tail()
    {
        Append(term: 1, previous: (0, 0), commit: 0, 1, 1, 1);
        Append(term: 2, previous: (1, 1), commit: 0, 2);
        Assert.Equal(2UL, _node.LastIndex);
        var written = Assert.Single(_effects.Entries);
        Assert.Equal((2UL, 2UL), (written.Index, written.Term));
    }

    /// <summary>
    /// After a restart the entries are not in memory. The timestamp of the removed entry must not raise log time.
    /// </summary>
    [Fact]
    public void A_removed_entry_does_not_raise_timestamps_after_a_restart()
    {
        var recovered = new RaftInitialState
        {
            Log = new WalRecoveredGroup { Group = 1, Term = 3, LastIndex = 5, Terms = [new WalTermRun(1, 3)] }, AppliedIndex = 4,
            LastTimestamp = 9000, Configuration = new Configuration { Voters = [1, 2, 3] },
        };
        var node = new RaftCore(new RaftOptions { Self = 3 }, recovered, new SimulatedDisk(), seed: 1, now: 0);
        node.Step(new AppendEntries
        {
            From = 1, To = 3, Term = 4, PreviousIndex = 4, PreviousTerm = 3, CommitIndex = 4,
            Entries = [new LogEntry(5, 4, EntryKind.Command, 7000, Array.Empty<byte>())]
        }, 0);
        Assert.Equal(7000, node.LastTimestamp);
    }

    /// <summary>
    /// Found with seed 2026121701440: the timestamps of a tail that a snapshot replaced moved log time forward by
    /// hours.
    /// </summary>
    [Fact]
    public void A_tail_that_a_snapshot_replaces_does_not_raise_timestamps()
    {
        Step(1, 1, (0, 0), 0, new LogEntry(1, 1, EntryKind.Command, 9000, new byte[] { 1 }));
        var configuration = new Configuration { Voters = [1, 2, 3] };
        _node.Step(new SnapshotChunk
        {
            From = 2, To = 3, Term = 2, SnapshotId = 1, SnapshotIndex = 5, SnapshotTerm = 2, SnapshotTime = 7000,
            Configuration = configuration, Offset = 0, Checksum = 0, IsLast = true
        }, 0);
        Assert.True(_node.BeginSnapshotInstall(5, 2, 0));
        _node.OnSnapshotInstalled(5, 2, configuration, 0);
        Assert.Equal(7000, _node.LastTimestamp);
    }

    [Fact]
    public void Rejects_with_the_last_entry_that_can_match()
    {
        Append(term: 3, previous: (0, 0), commit: 0, 1, 1, 3, 3);
        Append(term: 4, previous: (4, 2), commit: 0, 4);
        var rejected = Assert.IsType<AppendRejected>(Assert.Single(_effects.MessagesAfterDurable));
        Assert.Equal((4UL, 2UL, 1UL), (rejected.RejectedIndex, rejected.HintIndex, rejected.HintTerm));
    }

    [Fact]
    public void Delivers_committed_entries_only_when_they_are_durable_here()
    {
        Append(term: 1, previous: (0, 0), commit: 2, 1, 1);
        Assert.Equal(2UL, _node.CommitIndex);
        Assert.Empty(_effects.Committed);
        _node.OnWritesDurable(_effects.Token!.Value, 0);
        _node.TakeEffects(_effects);
        Assert.Equal([1UL, 2UL], _effects.Committed.Select(e => e.Index));
    }

    /// <summary>
    /// The new leader waits for this time before its first commit, unless the old leader requested the election.
    /// </summary>
    [Theory]
    [InlineData(9, false, 1)]
    [InlineData(9, true, 0)]
    [InlineData(10, false, 0)]
    public void Sends_the_remaining_time_of_its_granted_lease_with_its_vote(int milliseconds, bool transfer, int left)
    {
        _node.Step(new Heartbeat { From = 1, To = 3, Term = 1, CommitIndex = 0, SentAt = 0, LeaseDuration = 10_000_000 }, now: 0);
        _node.Step(new VoteRequest { From = 2, To = 3, Term = 2, LastIndex = 9, LastTerm = 1, IsLeadershipTransfer = transfer },
            now: milliseconds * 1_000_000);
        _node.TakeEffects(_effects);
        var answer = Assert.Single(_effects.MessagesAfterDurable.OfType<VoteResponse>());
        Assert.True(answer.IsGranted);
        Assert.Equal(left * 1_000_000, answer.LeaseRemaining);
        Assert.Equal(transfer, _node.IsTransferTerm);
    }

    [Fact]
    public void A_late_heartbeat_or_append_is_no_contradiction()
    {
        Append(term: 1, previous: (0, 0), commit: 3, 1, 1, 1);
        _node.Step(new Heartbeat { From = 1, To = 3, Term = 1, CommitIndex = 0, SentAt = 0, LastIndex = 1 }, 0);
        Append(term: 1, previous: (0, 0), commit: 0, 1);
        // The leader has compacted the entry and no longer knows its term.
        Append(term: 1, previous: (2, 0), commit: 0);
        Assert.False(_node.IsWithdrawn);
    }

    /// <summary>
    /// A start that leaves out damaged frames can put the start of the log at an entry that was never committed. The leader would count this
    /// replica for entries that it does not have.
    /// </summary>
    [Theory]
    [InlineData(5, false)]
    [InlineData(6, true)]
    public void Acknowledges_no_entry_before_its_log_that_has_a_later_term_than_the_start(ulong entryTerm, bool withdraws)
    {
        var recovered = new RaftInitialState
        {
            Log = new WalRecoveredGroup { Group = 1, Term = 6, StartIndex = 6, StartTerm = 5, LastIndex = 6 }, AppliedIndex = 6,
            Configuration = new Configuration { Voters = [1, 2, 3] },
        };
        var node = new RaftCore(new RaftOptions { Self = 3 }, recovered, new SimulatedDisk(), seed: 1, now: 0);
        node.Step(new AppendEntries
        {
            From = 1, To = 3, Term = 6, PreviousIndex = 3, PreviousTerm = 5, CommitIndex = 3,
            Entries = [new LogEntry(4, entryTerm, EntryKind.NoOp, 0, default)],
        }, 0);
        node.TakeEffects(_effects);
        Assert.Equal(withdraws, node.IsWithdrawn);
        Assert.Equal(!withdraws, _effects.Messages.Concat(_effects.MessagesAfterDurable).OfType<AppendAccepted>().Any());
    }

    [Theory]
    [InlineData(2, 3)]
    [InlineData(4, 1)]
    public void Refuses_a_snapshot_that_contradicts_committed_entries(ulong index, ulong snapshotTerm)
    {
        Append(term: 2, previous: (0, 0), commit: 3, 1, 2, 2);
        _node.Step(new SnapshotChunk
        {
            From = 1, To = 3, Term = 3, SnapshotId = 1, SnapshotIndex = index, SnapshotTerm = snapshotTerm, SnapshotTime = 0,
            Configuration = new Configuration { Voters = [1, 2, 3] }, Offset = 0, Checksum = 0, IsLast = true,
        }, 0);
        _node.TakeEffects(_effects);
        Assert.True(_node.IsWithdrawn);
        Assert.NotNull(_effects.Contradiction);
        Assert.Empty(_effects.SnapshotChunks);
    }

    /// <summary>
    /// After a restart the state may be ahead of a leader with a different history. A read index of that leader is
    /// meaningless here.
    /// </summary>
    [Fact]
    public void Requests_no_read_index_before_the_leader_has_matched_its_committed_entries()
    {
        var recovered = new RaftInitialState
        {
            Log = new WalRecoveredGroup { Group = 1, Term = 3, LastIndex = 4, Terms = [new WalTermRun(1, 3)] }, AppliedIndex = 4,
            Configuration = new Configuration { Voters = [1, 2, 3] },
        };
        var node = new RaftCore(new RaftOptions { Self = 3 }, recovered, new SimulatedDisk(), seed: 1, now: 0);
        node.Step(new Heartbeat { From = 1, To = 3, Term = 4, CommitIndex = 0, SentAt = 0, LastIndex = 5 }, 0);
        Assert.Equal(ReadIndexStatus.NotReady, node.ReadIndex(7, 0));
        node.Step(new AppendEntries { From = 1, To = 3, Term = 4, PreviousIndex = 4, PreviousTerm = 3, CommitIndex = 4 }, 0);
        Assert.Equal(ReadIndexStatus.Pending, node.ReadIndex(7, 0));
    }

    [Fact]
    public void The_previous_configuration_returns_when_its_successor_is_removed()
    {
        using var payload = new Engine.Buffers.PooledBuffer();
        ConfigurationCodec.Write(payload, new Configuration { Voters = [1, 2, 3, 4] });
        Step(1, 1, (0, 0), 0, new LogEntry(1, 1, EntryKind.Configuration, 0, payload.Memory));
        Assert.Equal([1UL, 2, 3, 4], _node.Configuration.Voters);
        Append(term: 2, previous: (0, 0), commit: 0, 2);
        Assert.Equal([1UL, 2, 3], _node.Configuration.Voters);
    }

    private void Append(ulong term, (ulong Index, ulong Term) previous, ulong commit, params ulong[] entryTerms) =>
        Step(term % 2 == 1 ? 1UL : 2UL, term, previous, commit,
            [.. entryTerms.Select((t, i) => new LogEntry(previous.Index + 1 + (ulong)i, t, EntryKind.Command, 0, new byte[] { (byte)t }))]);

    private void Step(ulong leader, ulong term, (ulong Index, ulong Term) previous, ulong commit, params LogEntry[] entries)
    {
        _node.Step(
            new AppendEntries
            {
                From = leader, To = 3, Term = term, PreviousIndex = previous.Index, PreviousTerm = previous.Term,
                CommitIndex = commit, Entries = entries
            },
            now: 0);
        _node.TakeEffects(_effects);
    }
}
