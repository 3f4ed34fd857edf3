using RaftKv.Engine.State.Changes;

namespace RaftKv.Engine.State.Machine;

/// <content>Carries the change history from a stop to the next start.</content>
public sealed partial class StateMachine
{
    private HistoryEnd HistoryEnd => new(Applied, _context.Hash.Value);

    /// <summary>Removes and returns the change history, when the replica stops. The caller disposes it.</summary>
    public SavedHistory DetachHistory() => History.Detach(HistoryEnd);

    /// <summary>
    /// Reads a <see cref="SavedHistory"/>. It takes effect when the state has reached its last entry, and never if the state is another one.
    /// </summary>
    public void ContinueHistory(BinaryReader reader)
    {
        History.ReadSaved(reader);
        JoinSavedHistory();
    }

    private void JoinSavedHistory()
    {
        if (History.HasSaved)
            History.JoinSaved(HistoryEnd);
    }
}
