using RaftKv.Engine.State.Machine;

namespace RaftKv.Consensus.Groups.Transactions;

/// <summary>
/// The part of the <see cref="TransactionGate"/> that compares ranges with written keys. <see cref="Read"/> selects the command about which
/// the other members answer. Used by the shard's thread only.
/// </summary>
/// <remarks>
/// Invariant: between a vote and its end, no other entry writes into the vote's ranges, or accepts a range into which the vote writes
/// (RangeGateTests).
/// Invariant: a vote does not pass an older waiting request with which it conflicts in a range (RangeGateTests).
/// </remarks>
internal sealed class RangeGate(StateMachine machine)
{
    // Votes that are proposed and not applied yet.
    private readonly Queue<(ulong Index, RangeScope Scope)> _preparing = new();
    private readonly List<(long Since, RangeScope Scope)> _reserved = [];
    private ulong _lastWithRanges;

    // Null if no range can concern the command.
    private RangeScope? _command;
    private bool _isHeld;

    /// <summary>True if a vote with ranges is proposed and not applied yet.</summary>
    public bool HasPreparingRanges => _lastWithRanges > machine.Applied.Index;

    /// <summary>Selects a command, and adds the hashes of its conflicts with prepared transactions to the keys of its scope.</summary>
    public void Read(ReadOnlySpan<byte> command, CommandScope scope)
    {
        var isConcerned = scope.HasRanges || (!scope.IsReadOnly && (machine.HasHeldRanges || HasPreparingRanges || _reserved.Count > 0));
        _command = isConcerned ? new RangeScope(command) : null;
        var ownKeys = scope.Keys.Count;
        if (_command is not null)
            machine.AddRangeConflicts(_command, scope.Keys);
        _isHeld = scope.Keys.Count > ownKeys;
    }

    /// <summary>True if the command conflicts with a vote that is proposed and not applied yet.</summary>
    public bool IsPreparing() => _command is not null && _preparing.Any(vote => vote.Scope.ConflictsWith(_command));

    /// <summary>True if the command conflicts with a waiting request that is at least as old.</summary>
    public bool IsReserved(long since)
    {
        for (var i = 0; _command is not null && i < _reserved.Count; i++)
        {
            if (_reserved[i].Since <= since && _reserved[i].Scope.ConflictsWith(_command))
                return true;
        }

        return false;
    }

    /// <summary>Keeps later votes from delaying the command, which waits.</summary>
    public void Reserve(long since)
    {
        if (_command is not null && (_command.HasRanges || _isHeld || IsPreparing() || IsReserved(since)))
            _reserved.Add((since, _command));
    }

    public void OnVoteProposed(ReadOnlySpan<byte> vote, ulong index)
    {
        var scope = new RangeScope(vote);
        _preparing.Enqueue((index, scope));
        if (scope.HasRanges)
            _lastWithRanges = index;
    }

    public void OnApplied(ulong index)
    {
        while (_preparing.TryPeek(out var vote) && vote.Index <= index)
            _preparing.Dequeue();
    }

    /// <summary>The waiting requests are being checked again.</summary>
    public void OnRetry() => _reserved.Clear();

    /// <summary>The term has changed, so the proposed votes may never be applied.</summary>
    public void Reset()
    {
        _preparing.Clear();
        _lastWithRanges = 0;
    }
}
