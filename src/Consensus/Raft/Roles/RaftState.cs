using RaftKv.Consensus.Raft.Messages;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;

namespace RaftKv.Consensus.Raft;

/// <summary>
/// State that all roles share: term, vote, log, configuration and connections, and the transitions between roles.
/// Invariant: Term never decreases (RaftSafetyTests).
/// Invariant: within a term, Vote changes at most once, from 0 to a candidate, and survives every change of role
/// (TranscriptTests: same_term_step_down_keeps_the_vote).
/// Invariant: Leadership is set exactly while Role is Leader (RaftSafetyTests).
/// Invariant: a term has at most one leader (RaftSafetyTests).
/// </summary>
internal sealed class RaftState
{
    private readonly HashSet<ulong> _disconnected = [];

    public RaftState(RaftOptions options, RaftInitialState initial, ILogStorage storage, ulong seed, long now)
    {
        Invariant.That(options.Self != 0, "a replica has id 0");
        Options = options;
        Self = options.Self;
        Now = now;
        Term = initial.Log.Term;
        Vote = initial.Log.Vote;
        Log = new RaftLog(initial, storage, options.MaxCachedBytes);
        Configurations = new ConfigurationHistory(initial.AppliedIndex, initial.Configuration);
        foreach (var entry in initial.LaterConfigurations)
            Configurations.Add(entry.Index, ConfigurationCodec.Read(entry));
        Random = new SeededRandom(seed);
        Timer = new ElectionTimer(options, Random);
        // A replica that has seen a term may have granted a lease just before it stopped.
        if (initial.Log.Term > 0)
        {
            Sometimes.Reached(Sometimes.PromiseKeptOverRestart);
            GrantedLease.ExtendTo(now + RaftOptions.LongestLeaderLease);
        }
        Follower = new Follower(this);
        Election = new Election(this);
        Voter = new Voter(this);
        Timer.Restart(now);
    }

    public RaftOptions Options { get; }

    public RaftLog Log { get; }

    public ConfigurationHistory Configurations { get; }

    public Outbox Outbox { get; } = new();

    public SeededRandom Random { get; }

    public ElectionTimer Timer { get; }

    public GrantedLease GrantedLease { get; } = new();

    public Follower Follower { get; }

    public Election Election { get; }

    public Voter Voter { get; }

    /// <summary>State of the leader; null while this replica does not lead.</summary>
    public Leader? Leadership { get; private set; }

    public ulong Self { get; private set; }

    /// <summary>Time of the latest input.</summary>
    public long Now { get; private set; }

    public OwnerState Owner { get; } = new();

    /// <summary>Current log time in milliseconds since the Unix epoch; 0 if it is not known.</summary>
    public long LogTime => Owner.LogTimeOffset == long.MinValue ? 0 : Math.Max(0, ((Now / 1000) + Owner.LogTimeOffset) / 1000);

    public ulong Term { get; private set; }

    public ulong Vote { get; private set; }

    /// <summary>Leader of the current term; 0 if it is not known.</summary>
    public ulong LeaderId { get; private set; }

    /// <summary>Latest term whose election was requested by the previous leader.</summary>
    public ulong TransferTerm { get; set; }

    /// <summary>Role in the election. <see cref="VisibleRole"/> also distinguishes learners.</summary>
    public RaftRole Role { get; private set; } = RaftRole.Follower;

    /// <summary>See <see cref="RaftCore.LateVotes"/>.</summary>
    public int LateVotes { get; set; }

    /// <summary>See <see cref="RaftCore.IsWithdrawn"/>.</summary>
    public bool IsWithdrawn { get; private set; }

    public Configuration Configuration => Configurations.Current;

    public bool IsConfigurationCommitted => Configurations.CurrentIndex <= Log.CommitIndex;

    public RaftRole VisibleRole => Role == RaftRole.Follower && !Configuration.IsVoter(Self) ? RaftRole.Learner : Role;

    /// <summary>
    /// True if this replica may start an election. A replica that its newest configuration removes may do so until
    /// that configuration is committed: it can be the only one with a complete log. It then leads without counting
    /// itself (thesis 4.2.2).
    /// </summary>
    public bool CanCampaign => !IsWithdrawn && Configurations.IsVoterInAny(Self) && !Follower.IsInstallingSnapshot;

    /// <summary>True if a leader may transfer its leadership to this replica.</summary>
    public bool AcceptsLeadership => Owner is { CanLead: true, IsStopping: false } && CanCampaign;

    public void AdvanceTime(long now)
    {
        Invariant.That(now >= Now, $"the clock went back from {Now} to {now}");
        Now = now;
    }

    public bool IsConnected(ulong replica) => !_disconnected.Contains(ReplicaId.NodeOf(replica));

    /// <summary>Number of voters that this replica is not connected to.</summary>
    public int LostVoters
    {
        get
        {
            var lost = 0;
            if (_disconnected.Count > 0)
            {
                // A foreach would allocate, and each heartbeat needs this number.
                for (var i = 0; i < Configuration.Voters.Count; i++)
                    lost += IsConnected(Configuration.Voters[i]) ? 0 : 1;
            }

            return lost;
        }
    }

    public void SetConnected(ulong node, bool connected)
    {
        if (connected)
            _disconnected.Remove(node);
        else
            _disconnected.Add(node);
    }

    /// <summary>See <see cref="RaftCore.AdoptReplicaId"/>.</summary>
    public void AdoptReplicaId(ulong replica)
    {
        Invariant.That(replica > Self && ReplicaId.NodeOf(replica) == ReplicaId.NodeOf(Self), $"replica {Self} cannot become {replica}");
        // The removed replica leads no longer, and the new one is no voter before its log has the entry that adds it.
        if (Role != RaftRole.Follower)
            BecomeFollower(Term, 0);
        Self = replica;
        Outbox.LeadershipChanged();
    }

    /// <summary>See <see cref="RaftCore.Withdraw"/>.</summary>
    public void Withdraw()
    {
        if (IsWithdrawn)
            return;
        Leadership?.Resign();
        BecomeFollower(Term, 0);
        IsWithdrawn = true;
    }

    /// <summary>Withdraws because the leader's log contradicts a committed entry here.</summary>
    public void Withdraw(LogContradiction contradiction)
    {
        Sometimes.Reached(Sometimes.LogsContradicted);
        Outbox.ReportContradiction(contradiction);
        Withdraw();
    }

    /// <summary>
    /// Sends a message when the current term is durable. That is at once, unless the term has just changed.
    /// </summary>
    public void SendInTerm(Message message)
    {
        if (Log.Disk.Term == Term)
            Outbox.Send(message);
        else
            Outbox.SendAfterDurable(message);
    }

    /// <summary>Becomes a follower in the current term or in a later one.</summary>
    /// <param name="leader">Leader of that term; 0 if it is not known.</param>
    public void BecomeFollower(ulong term, ulong leader)
    {
        Invariant.That(term >= Term, $"term would go back from {Term} to {term}");
        if (Leadership is { } leadership)
        {
            // Readers on other threads may still use the published lease, so this replica grants it like any
            // follower.
            GrantedLease.ExtendTo(leadership.LeaseUntil);
            if (Log.LastIndex > Log.CommitIndex)
                Sometimes.Reached(Sometimes.LeaderDeposedWithUncommitted);
            Leadership = null;
            leadership.OnDeposed();
            Log.DiscardPrefetched();
        }

        if (term > Term)
        {
            Term = term;
            Vote = 0;
            LeaderId = 0;
            Timer.OnElectionFailed(term - 1, Now);
            Outbox.LeadershipChanged();
        }

        SetLeader(leader);
        if (Role != RaftRole.Follower)
        {
            SetRole(RaftRole.Follower);
            Timer.Restart(Now);
        }
    }

    public void BecomePreCandidate()
    {
        Invariant.That(Role != RaftRole.Leader, "a leader campaigns");
        SetLeader(0);
        SetRole(RaftRole.PreCandidate);
    }

    /// <summary>Begins a new term and votes for itself.</summary>
    public void BecomeCandidate()
    {
        Invariant.That(Role != RaftRole.Leader && CanCampaign, $"node {Self} cannot campaign as {Role} in {Configuration}");
        Term++;
        Vote = Self;
        SetLeader(0);
        SetRole(RaftRole.Candidate);
        Outbox.LeadershipChanged();
    }

    /// <param name="oldLeaseUntil">End of the leases that the voters have granted to earlier leaders.</param>
    public void BecomeLeader(long oldLeaseUntil)
    {
        Invariant.That(Role == RaftRole.Candidate && Log.Disk.Term == Term && Log.Disk.Vote == Self,
            $"node {Self} would lead term {Term} as {Role} with term {Log.Disk.Term} and vote {Log.Disk.Vote} on disk");
        SetLeader(Self);
        SetRole(RaftRole.Leader);
        Timer.OnLeaderFound();
        Leadership = new Leader(this, oldLeaseUntil);
        Leadership.BeginTerm();
    }

    public void VoteFor(ulong candidate)
    {
        Invariant.That(Vote == 0 || Vote == candidate, $"second vote in term {Term}: {candidate} after {Vote}");
        Vote = candidate;
    }

    public void SetLeader(ulong leader)
    {
        Invariant.That(LeaderId == 0 || leader == 0 || leader == LeaderId, $"two leaders in term {Term}: {LeaderId} and {leader}");
        if (LeaderId == leader)
            return;
        LeaderId = leader;
        Outbox.LeadershipChanged();
    }

    /// <summary>Appends an entry of the current term.</summary>
    public ulong Append(EntryKind kind, long timestamp, ReadOnlySpan<byte> payload) =>
        Log.Append(Term, kind, Math.Max(timestamp, Log.LastTimestamp), payload);

    /// <summary>Appends a configuration, which takes effect at once.</summary>
    public ulong AppendConfiguration(Configuration configuration, long timestamp)
    {
        using var payload = new PooledBuffer();
        ConfigurationCodec.Write(payload, configuration);
        var index = Append(EntryKind.Configuration, timestamp, payload.Span);
        Configurations.Add(index, configuration);
        return index;
    }

    public void CommitTo(ulong index)
    {
        if (index <= Log.CommitIndex)
            return;
        Log.CommitTo(index);
        Configurations.OnCommitted(index);
    }

    private void SetRole(RaftRole role)
    {
        if (Role != role)
            Outbox.LeadershipChanged();
        Role = role;
    }
}
