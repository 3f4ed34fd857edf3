namespace RaftKv.Hosting.Watches;

/// <summary>
/// The watch cannot continue, because the nodes' change history no longer reaches back to its position. A restore of the
/// tenant has this effect too, and can undo changes that the watch has delivered.
/// </summary>
/// <remarks>Start a new watch first, then read the current state with a scan.</remarks>
public sealed class HistoryCompactedException(string message, string firstAvailable) : RaftKvException(message)
{
    /// <summary>First position from which a new watch can start.</summary>
    public string FirstAvailable { get; } = firstAvailable;
}
