using RaftKv.Consensus.Raft.Messages;

namespace RaftKv.Consensus.Raft;

/// <summary>
/// Reuses sent heartbeats and their responses. A heartbeat follows every write that no other write follows at once, and every round of reads.
/// The caller sets all fields of a rented message.
/// </summary>
internal sealed class HeartbeatPool
{
    /// <summary>Limit for each kind. More messages in one turn are rare.</summary>
    private const int MaxKept = 16;

    private readonly Stack<Heartbeat> _heartbeats = [];
    private readonly Stack<HeartbeatAcknowledged> _responses = [];
    private readonly List<Message> _sent = [];

    public Heartbeat RentHeartbeat() =>
        _heartbeats.TryPop(out var kept) ? kept : new() { From = 0, To = 0, Term = 0, CommitIndex = 0, SentAt = 0 };

    public HeartbeatAcknowledged RentResponse() =>
        _responses.TryPop(out var kept) ? kept : new() { From = 0, To = 0, Term = 0, SentAtEcho = 0 };

    /// <summary>Notes the messages of <see cref="RaftEffects.Messages"/>. They stay unchanged until <see cref="Reclaim"/>.</summary>
    public void OnHandedOut(List<Message> messages)
    {
        foreach (var message in messages)
        {
            if (message is Heartbeat or HeartbeatAcknowledged)
                _sent.Add(message);
        }
    }

    /// <summary>Takes back the messages of the previous effects, which have been carried out.</summary>
    public void Reclaim()
    {
        foreach (var message in _sent)
        {
            if (message is Heartbeat heartbeat && _heartbeats.Count < MaxKept)
                _heartbeats.Push(heartbeat);
            else if (message is HeartbeatAcknowledged response && _responses.Count < MaxKept)
                _responses.Push(response);
        }

        _sent.Clear();
    }
}
