using RaftKv.Consensus.Raft;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;

namespace RaftKv.Consensus.Groups.Proposing;

/// <summary>
/// The entries of earlier terms that a new leader has not applied yet. The leader admits commands by its state, so it must wait for entries
/// that change the rules of admission. Ordinary writes do not, which saves a round trip in a failover. Used by the shard's thread only.
/// </summary>
/// <remarks>
/// Invariant: a leader proposes nothing behind an unapplied entry of an earlier term that concerns a transaction, a partition, a setting of
/// the group or its lease clock (NewLeaderTests, LockOutageTests).
/// </remarks>
internal sealed class InheritedEntries(RaftCore core, StateMachine machine)
{
    /// <summary>The leader waits for a longer backlog without examining it.</summary>
    private const int MaxEntries = 4096, MaxBytes = 1 << 20;

    private ulong _examinedInTerm;
    private Summary? _summary;

    /// <summary>The value that <see cref="StateMachine.LedUntil"/> will have after the entries.</summary>
    public long LedUntil => Math.Max(machine.LedUntil, Examine()?.LedUntil ?? 0);

    /// <summary>The sum of <see cref="Growth.SourceBytes"/> of the entries.</summary>
    public long SourceBytes => Examine()?.SourceBytes ?? 0;

    /// <summary>True if the leader may propose only after it has applied the entries.</summary>
    public bool MustBeAwaited => !AreApplied && Examine() is null;

    private bool AreApplied => machine.Applied.Term == core.Term || !IsInherited(core.AppliedIndex + 1);

    private bool IsInherited(ulong index) => index <= core.LastIndex && core.TermOf(index) < core.Term;

    /// <summary>Returns null if the entries are applied or must be awaited.</summary>
    private Summary? Examine()
    {
        if (AreApplied)
            return null;
        if (_examinedInTerm != core.Term)
            (_examinedInTerm, _summary) = (core.Term, Summarize());
        return _summary;
    }

    private Summary? Summarize()
    {
        // At the first level, any write decides whether the group is still new (Proposals.IsNewDataGroup).
        if (machine.IsInSlices || machine.Level == FeatureLevel.First || core.LastIndex - core.AppliedIndex > MaxEntries)
            return null;
        long bytes = 0, ledUntil = 0, sourceBytes = 0;
        for (var index = core.AppliedIndex + 1; IsInherited(index); index++)
        {
            if (core.FindCached(index) is not { } entry)
                return null;
            if (entry.Term == machine.LeaseClock?.Term)
                ledUntil = Math.Max(ledUntil, entry.Timestamp);
            if (entry.Kind != EntryKind.Command)
                continue;
            var command = entry.Payload.Span;
            bytes += command.Length;
            if (bytes > MaxBytes || command.Length < CommandEnvelope.Size || !IsOrdinary(CommandEnvelope.Kind(command)))
                return null;
            if (CommandEnvelope.Kind(command).HasMemoryCeiling())
                sourceBytes += CommandGrowth.Estimate(command, machine.State, sourceBytes).SourceBytes;
        }

        return new Summary(ledUntil, sourceBytes);
    }

    private bool IsOrdinary(CommandKind kind) => kind switch
    {
        // The first lock creates the lease clock, and the term must then begin with the report of an outage.
        _ when kind.ToPlain() == CommandKind.AcquireLock => machine.LeaseClock is not null,
        CommandKind.RenewLock or CommandKind.RenewLocks or CommandKind.KeepClaims or CommandKind.ReleaseLock or CommandKind.WithdrawClaim => true,
        CommandKind.OpenSession or CommandKind.ConfirmResults or CommandKind.ExpireDue or CommandKind.CompareStates => true,
        CommandKind.GroupBatch or CommandKind.TakePermits => true,
        _ => kind.CanBeLinked(),
    };

    private readonly record struct Summary(long LedUntil, long SourceBytes);
}
