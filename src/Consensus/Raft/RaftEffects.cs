using RaftKv.Consensus.Raft.Messages;

namespace RaftKv.Consensus.Raft;

/// <summary>
/// Work that the owner of a <see cref="RaftCore"/> carries out after its inputs. The object is reused. For each set,
/// in this order:
/// 1. Write <see cref="HardState"/> and <see cref="Entries"/> to the log as one batch.
/// 2. Send <see cref="Messages"/>, before or after the batch is durable.
/// 3. When the batch is durable, send <see cref="MessagesAfterDurable"/> and call
/// <see cref="RaftCore.OnWritesDurable"/>.
/// 4. Apply <see cref="Committed"/> in order. Payloads and lists are valid until the next input to the core.
/// </summary>
public sealed class RaftEffects
{
    /// <summary>
    /// Messages to send at any time, in order for each peer. The core reuses appends, heartbeats and their responses, so the
    /// messages are valid until the next effects are taken.
    /// </summary>
    public List<Message> Messages { get; } = [];

    /// <summary>
    /// Messages to send when the writes of this set and of all earlier sets are durable. They have no payloads and
    /// stay valid after the next input.
    /// </summary>
    public List<Message> MessagesAfterDurable { get; } = [];

    /// <summary>Term and vote, if they or the replica id changed. The three are written as one record.</summary>
    public (ulong Term, ulong Vote)? HardState { get; set; }

    /// <summary>Entries to write. The first may overwrite a conflicting tail of the durable log.</summary>
    public List<LogEntry> Entries { get; } = [];

    /// <summary>
    /// Token of this set for <see cref="RaftCore.OnWritesDurable"/>; null if there is nothing to write and no message
    /// waits.
    /// </summary>
    public StorageToken? Token { get; set; }

    /// <summary>Entries that are committed and durable on this node. In order, without gaps.</summary>
    public List<LogEntry> Committed { get; } = [];

    /// <summary>Confirmed and refused reads.</summary>
    public List<ReadState> ReadStates { get; } = [];

    /// <summary>Followers that need entries which the log no longer has. Send each of them a snapshot.</summary>
    public List<ulong> SnapshotsToSend { get; } = [];

    /// <summary>Snapshot chunks from the current leader, to be stored and answered by the owner.</summary>
    public List<SnapshotChunk> SnapshotChunks { get; } = [];

    /// <summary>Responses to the snapshot chunks that this node sent.</summary>
    public List<Message> SnapshotAnswers { get; } = [];

    /// <summary>
    /// Set once, when the leader's log contradicts an entry that is committed here. The replica is
    /// <see cref="RaftCore.IsWithdrawn"/> from then on.
    /// </summary>
    public LogContradiction? Contradiction { get; set; }

    /// <summary>True if role, term or leader changed since the previous effects.</summary>
    public bool LeadershipChanged { get; set; }

    public void Clear()
    {
        Messages.Clear();
        MessagesAfterDurable.Clear();
        HardState = null;
        Entries.Clear();
        Token = null;
        Committed.Clear();
        ReadStates.Clear();
        SnapshotsToSend.Clear();
        SnapshotChunks.Clear();
        SnapshotAnswers.Clear();
        Contradiction = null;
        LeadershipChanged = false;
    }
}
