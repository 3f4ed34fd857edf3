using System.Diagnostics;
using RaftKv.Consensus.Groups.Status;
using RaftKv.Consensus.Groups.Transactions;
using RaftKv.Consensus.Groups.Turns;
using RaftKv.Consensus.Raft;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;

namespace RaftKv.Consensus.Groups.Proposing;

/// <summary>An entry that this leader has proposed, with the object that waits for its result.</summary>
/// <param name="At">Time of the proposal, monotonic nanoseconds.</param>
internal readonly record struct Proposal(ulong Index, ulong Term, IProposer Proposer, ProposalTag Tag, long At);

/// <summary>
/// Proposes commands to the Raft core of a leader, and passes the result of each to its proposer. Used by the shard's thread only.
/// </summary>
/// <remarks>
/// Invariant: indexes ascend, and all proposals are of one term, because the queue is emptied when leadership ends
/// (checked at run time).
/// </remarks>
internal sealed class Proposals(
    RaftCore core, StateMachine machine, ReplicaTime time, OutageReporter outages, DiskHealth health, ShardContext context,
    InheritedEntries inherited, Predicate<ReadOnlySpan<byte>> hasRoomForRuns)
{
    private readonly uint _group = machine.State.Group;
    private readonly MemoryCeilingProposer _ceiling = new(core, machine, context.Configuration.Memory.Budget);
    private readonly ProposalSpans _spans = new(machine.State.Group, context.Configuration.Self, number => context.Members.NameOf(number));

    // Proposals that are not applied yet, in log order.
    private readonly Queue<Proposal> _waiting = new();
    private ulong _lastIndex;
    private ulong _term;

    /// <summary>Delays commands that conflict with a transaction.</summary>
    public TransactionGate Gate { get; } = new(machine.State.Group, machine, core, context.Time);

    public RevisionRaiser Revisions { get; } = new(core, machine, time, context);

    public GrowthGate Growth { get; } = new(machine, inherited, context);

    public LinkedReadCheck LinkedReads { get; } = new(machine, context.Configuration.SliceWork, context.Queue);

    /// <summary>True if the group can still begin its revisions at the date.</summary>
    public bool IsNewDataGroup => _group != NodeConfiguration.MetaGroup && !machine.IsInSlices && machine.IsUnused;

    /// <summary>Set by the replica while an entry that cannot be applied stops it.</summary>
    public ApplyHalt? Halt { get; set; }

    /// <summary>True if the last <see cref="TryPropose"/> found no room in <see cref="Growth"/>. Other commands may find some.</summary>
    public bool LackedMemory { get; private set; }

    /// <summary>Decides about a write of this node or of a peer. The gate reserves the keys of a write that is to be held.</summary>
    /// <param name="since">When the write began to wait, monotonic nanoseconds.</param>
    /// <param name="result">Gets the result of a refused write.</param>
    public Admission Admit(ReadOnlySpan<byte> command, WriteOrigin origin, long since, PooledBuffer result)
    {
        if (AdmitToQueue(command, origin, result) is not Admission.Propose and var admission)
            return admission;
        switch (Gate.Check(command, since))
        {
            case GateDecision.Wait:
                return Admission.Hold;
            case GateDecision.Refuse when origin != WriteOrigin.OwnSentBefore:
                Gate.Refuse(command, result);
                return Admission.Refuse;
            default:
                return Admission.Propose;
        }
    }

    /// <summary>The first step of <see cref="Admit"/>, for a write that has yet to wait for its turn. It reserves and holds nothing.</summary>
    public Admission AdmitToQueue(ReadOnlySpan<byte> command, WriteOrigin origin, PooledBuffer result)
    {
        if (core.Role != RaftRole.Leader)
            return Admission.Wait;
        if (!SkipEntryCommand.TryReadCommand(command, out var index))
            return MustWait(command, origin) ? Admission.Wait : Admission.Propose;
        // Only the entry at which this leader has halted can be skipped: other replicas may have applied any other one.
        if (Halt is { CanBeSkipped: true } halt && halt.Index == index)
            return Admission.Propose;
        SkipEntryCommand.WriteRefusal(result);
        return Admission.Refuse;
    }

    /// <summary>
    /// Returns a reason if a command needs space that no majority has, or null. With their disks full, the followers could commit no removal.
    /// </summary>
    public Refusal? RefusalByFollowers(ReadOnlySpan<byte> command) =>
        core.IsQuorumShortOfSpace && !DiskHealth.NeedsNoSpace(_group, command)
            ? new(RefusalKind.DiskFull, "the disk is full on other nodes, and no majority has space") : null;

    /// <summary>Proposes a command. Returns false if the core does not accept it now; the proposer is not called then.</summary>
    /// <param name="trace">The span of the request; default if it is not traced.</param>
    public bool TryPropose(ReadOnlySpan<byte> command, IProposer proposer, in ProposalTag tag, in ActivityContext trace = default)
    {
        LackedMemory = false;
        LoseIfTermEnded();
        if (!time.EnsureLeaderTime() || !outages.TryReport(isHalted: Halt is not null) || !Revisions.TryRaise())
            return false;
        LackedMemory = !Growth.TryAdmit(command, out var growth, out var isRefused);
        if (LackedMemory || (CommandEnvelope.Kind(command).HasMemoryCeiling() && !_ceiling.TryUpdate(isRefused, time.Now, context.Now)))
            return false;
        // The leader cannot simply refuse these, because an earlier copy may have run. The session then answers with that result.
        if (LinkedReads.IsSlow(command, context.ResultBuffer, context.Now)
            || (CommandBatches.IsShared(command) && Gate.Check(command, context.Now) != GateDecision.Propose))
            command = CommandLink.CopyAsCancelled(command, context.ResultBuffer);
        if (core.Propose(command, time.Now, context.Now, out var index) != ProposeStatus.Accepted)
            return false;
        Invariant.That(_waiting.Count == 0 || index > _lastIndex, $"proposal {index} is not behind {_lastIndex}");
        Invariant.That(_waiting.Count == 0 || core.Term == _term, $"proposals of terms {_term} and {core.Term}");
        (_lastIndex, _term) = (index, core.Term);
        _waiting.Enqueue(new Proposal(index, _term, proposer, tag, context.Now));
        Growth.OnProposed(index, growth);
        if (trace != default)
            _spans.Begin(index, trace);
        Gate.OnProposed(command, index);
        return true;
    }

    /// <inheritdoc cref="ProposalSpans.Update"/>
    public void UpdateSpans() => _spans.Update(core);

    /// <summary>An entry was applied. Passes the result to its proposer if it was proposed here.</summary>
    /// <returns><see cref="Proposal.At"/>; null if the entry was not proposed here.</returns>
    public long? OnApplied(ulong index, ulong term, ReadOnlySpan<byte> result)
    {
        if (!_waiting.TryPeek(out var proposal) || proposal.Index > index)
            return null;
        Invariant.That(
            proposal.Index == index && proposal.Term == term,
            $"entry ({index}, {term}) was applied while ({proposal.Index}, {proposal.Term}) is proposed");
        _waiting.Dequeue();
        if (_waiting.TryPeek(out var next))
            ProcessorCache.PrefetchFields(next.Tag.Subject);
        // Before the caller learns the result, so that its trace is complete.
        _spans.OnApplied(index);
        proposal.Proposer.OnApplied(proposal.Tag, result);
        return proposal.At;
    }

    /// <summary>
    /// Informs all proposers that this node has lost leadership. The next leader may still commit their entries.
    /// </summary>
    public void LoseAll()
    {
        _spans.LoseAll();
        Growth.ReleaseAll();
        while (_waiting.TryDequeue(out var proposal))
            proposal.Proposer.OnLost(proposal.Tag);
    }

    /// <summary>Calls <see cref="LoseAll"/> if this node no longer leads in the term of the proposals.</summary>
    public void LoseIfTermEnded()
    {
        if (_waiting.Count > 0 && (core.Role != RaftRole.Leader || _term != core.Term))
            LoseAll();
    }

    // The runs of an own write were checked at its submission.
    private bool MustWait(ReadOnlySpan<byte> command, WriteOrigin origin) =>
        Halt is not null || health.MustWait(_group, command) || health.RefusalOfProposal(_group, command) is not null
        || RefusalByFollowers(command) is not null || AwaitsLevel(command) || (origin == WriteOrigin.Peer && !hasRoomForRuns(command));

    /// <summary>
    /// True if a command needs a higher feature level than the group has. In a new or starting group all commands wait until the leader has raised
    /// the level, so that no revision or session repeats one of an earlier cluster.
    /// </summary>
    private bool AwaitsLevel(ReadOnlySpan<byte> command) =>
        (IsNewDataGroup && context.Host.IsLevelExpected) || RevisionRaiser.AwaitsUpgrade(machine, context)
        || CommandEnvelope.Level(command) > machine.Level;
}
