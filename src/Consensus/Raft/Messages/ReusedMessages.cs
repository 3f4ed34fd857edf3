namespace RaftKv.Consensus.Raft.Messages;

/// <summary>
/// Reusable messages of the kinds that every write needs, so that reading them allocates nothing. For callers that
/// process each message before they read the next. Not thread-safe.
/// </summary>
public sealed class ReusedMessages
{
    /// <summary>Larger lists of entries are rare and are not kept.</summary>
    private const int MaxKeptEntries = 1 << 16;

    private List<LogEntry> _entries = [];

    internal AppendEntries Append => field ??= new() { From = 0, To = 0, Term = 0, PreviousIndex = 0, PreviousTerm = 0, CommitIndex = 0 };

    internal AppendAccepted Accepted => field ??= new() { From = 0, To = 0, Term = 0, MatchIndex = 0 };

    internal Heartbeat Heartbeat => field ??= new() { From = 0, To = 0, Term = 0, CommitIndex = 0, SentAt = 0 };

    internal HeartbeatAcknowledged Acknowledged => field ??= new() { From = 0, To = 0, Term = 0, SentAtEcho = 0 };

    /// <summary>Releases the entries of the latest message and the frame that contains them.</summary>
    public void Clear()
    {
        if (_entries.Capacity > MaxKeptEntries)
            Append.Entries = _entries = [];
        _entries.Clear();
    }

    /// <summary>Returns an empty list for the entries of <see cref="Append"/>.</summary>
    internal List<LogEntry> BeginEntries()
    {
        Clear();
        return _entries;
    }
}
