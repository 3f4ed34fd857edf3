using RaftKv.Consensus.Raft.Messages;

namespace RaftKv.Consensus.Raft;

/// <summary>Collects effects until <see cref="RaftCore.TakeEffects"/>.</summary>
internal sealed class Outbox
{
    private readonly List<Message> _messages = [];
    private readonly List<Message> _afterDurable = [];
    private readonly List<ReadState> _reads = [];
    private readonly List<ulong> _snapshotsToSend = [];
    private readonly List<SnapshotChunk> _chunks = [];
    private readonly List<Message> _snapshotAnswers = [];
    private readonly Stack<List<LogEntry>> _lists = [];
    private readonly List<List<LogEntry>> _lent = [];
    private LogContradiction? _contradiction;
    private bool _leadershipChanged;

    public HeartbeatPool Heartbeats { get; } = new();

    public bool IsEmpty => _messages.Count == 0 && _afterDurable.Count == 0 && _reads.Count == 0 && _snapshotsToSend.Count == 0
        && _chunks.Count == 0 && _snapshotAnswers.Count == 0 && !_leadershipChanged && _contradiction is null;

    /// <summary>True if a message waits for pending writes.</summary>
    public bool AwaitsDurability => _afterDurable.Count > 0;

    public void Send(Message message) => _messages.Add(message);

    /// <summary>Adds a message that leaves when all writes up to the next effects are durable.</summary>
    public void SendAfterDurable(Message message) => _afterDurable.Add(message);

    public void AnswerRead(ReadState read) => _reads.Add(read);

    public void SendSnapshot(ulong peer) => _snapshotsToSend.Add(peer);

    public void ReceiveChunk(SnapshotChunk chunk) => _chunks.Add(chunk);

    public void ReceiveSnapshotAnswer(Message answer) => _snapshotAnswers.Add(answer);

    public void ReportContradiction(LogContradiction contradiction) => _contradiction = contradiction;

    public void LeadershipChanged() => _leadershipChanged = true;

    /// <summary>Returns a list for the entries of one message. <see cref="Reclaim"/> takes it back.</summary>
    public List<LogEntry> RentList()
    {
        var list = _lists.TryPop(out var pooled) ? pooled : [];
        _lent.Add(list);
        return list;
    }

    /// <summary>Reuses the lists and heartbeats of the previous effects, which have been carried out.</summary>
    public void Reclaim()
    {
        Heartbeats.Reclaim();
        foreach (var list in _lent)
        {
            list.Clear();
            _lists.Push(list);
        }

        _lent.Clear();
    }

    public void MoveTo(RaftEffects effects)
    {
        Heartbeats.OnHandedOut(_messages);
        Move(_messages, effects.Messages);
        Move(_afterDurable, effects.MessagesAfterDurable);
        Move(_reads, effects.ReadStates);
        Move(_snapshotsToSend, effects.SnapshotsToSend);
        Move(_chunks, effects.SnapshotChunks);
        Move(_snapshotAnswers, effects.SnapshotAnswers);
        (effects.Contradiction, _contradiction) = (_contradiction, null);
        (effects.LeadershipChanged, _leadershipChanged) = (_leadershipChanged, false);
    }

    private static void Move<T>(List<T> from, List<T> to)
    {
        if (from.Count == 0)
            return;
        to.AddRange(from);
        from.Clear();
    }
}
