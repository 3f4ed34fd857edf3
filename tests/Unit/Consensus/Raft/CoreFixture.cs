using RaftKv.Consensus.Raft;
using RaftKv.Consensus.Raft.Messages;
using RaftKv.Tests.Harness.Raft;
using Xunit;

namespace RaftKv.Tests.Unit.Consensus.Raft;

/// <summary>
/// Runs the core of one replica in a group, by default of three. Its disk makes everything durable at once. Tests send the
/// messages of the other replicas and set the time.
/// </summary>
public abstract class CoreFixture
{
    private readonly SimulatedDisk _disk = new();

    protected CoreFixture(RaftOptions options, Func<ILogStorage, ILogStorage>? storage = null, ulong[]? voters = null)
    {
        _disk.Start(new SimulatedSnapshot(0, 0, new Configuration { Voters = voters ?? [1, 2, 3] }, 0));
        Node = new RaftCore(options, _disk.Recover(), storage?.Invoke(_disk) ?? _disk, seed: 1, now: 0);
    }

    /// <summary>Set to true to confirm no further write.</summary>
    protected bool DiskHangs { get; set; }

    protected RaftCore Node { get; }

    /// <summary>Effects of the latest input.</summary>
    protected RaftEffects Effects { get; } = new();

    protected long Now { get; set; }

    /// <summary>Makes the replica the leader of term 1.</summary>
    /// <param name="by">Replica that votes for it.</param>
    /// <param name="leaseRemaining">Remaining time of the lease that the voter has granted, in nanoseconds.</param>
    protected void BeElected(ulong by, long leaseRemaining = 0)
    {
        Node.Campaign(Now);
        Step(new PreVoteResponse { From = by, To = Node.Self, Term = 1, IsGranted = true });
        Step(new VoteResponse { From = by, To = Node.Self, Term = 1, IsGranted = true, LeaseRemaining = leaseRemaining });
        Assert.Equal(RaftRole.Leader, Node.Role);
    }

    protected void Propose(byte[] payload, out ulong index)
    {
        Assert.Equal(ProposeStatus.Accepted, Node.Propose(payload, 0, Now, out index));
        Pump();
    }

    /// <summary>Another replica acknowledges the log up to an index.</summary>
    protected void Acknowledge(ulong from, ulong index) => Step(new AppendAccepted { From = from, To = Node.Self, Term = 1, MatchIndex = index });

    protected void Step(Message message)
    {
        Node.Step(message, Now);
        Pump();
    }

    protected void Tick(long now)
    {
        Now = now;
        Node.Tick(now);
        Pump();
    }

    /// <summary>Carries out effects until there are none.</summary>
    protected void Pump()
    {
        while (Node.HasEffects)
        {
            Node.TakeEffects(Effects);
            foreach (var message in Effects.Messages)
                OnSent(message);
            if (Effects.Committed.Count > 0)
                Node.OnApplied(Effects.Committed[^1].Index);
            if (Effects.Token is not { } token || DiskHangs)
                continue;
            _disk.Write(token, Effects.HardState, Effects.Entries);
            Node.OnWritesDurable(_disk.SyncOne(), Now);
        }
    }

    /// <summary>Called for each message that the core sends. The message is valid during the call only.</summary>
    protected virtual void OnSent(Message message)
    {
    }
}
