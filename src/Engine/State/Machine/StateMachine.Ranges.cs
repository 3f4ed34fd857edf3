namespace RaftKv.Engine.State.Machine;

/// <content>Conflicts between ranges and prepared transactions.</content>
public sealed partial class StateMachine
{
    /// <summary>True if a prepared transaction holds a range.</summary>
    public bool HasHeldRanges => _context.Holds.RangeHolders.Count > 0;

    /// <inheritdoc cref="Execution.PreparedTransactions.AreHiddenKeysKnown"/>
    internal bool AreHiddenKeysKnown(uint partition) => _context.Prepared.AreHiddenKeysKnown(partition);

    /// <summary>
    /// Adds a held hash for each prepared transaction that writes into a range of a command, or into whose ranges the command writes. The
    /// command then waits for these as for its own keys.
    /// </summary>
    public void AddRangeConflicts(RangeScope scope, List<ulong> keys)
    {
        if (scope.Required is { } required)
            keys.AddRange(_context.Prepared.FindWritesIn(required, State));
        foreach (var holder in _context.Holds.RangeHolders)
        {
            if (holder.Ranges!.Overlaps(scope.Written))
                keys.Add(holder.Vote.HashOfRanges);
        }
    }
}
