using RaftKv.Consensus.Groups;
using RaftKv.Engine;

namespace RaftKv.Consensus.Tenants;

/// <summary>
/// The operations that wait for a partition, in the order of their submission. A queue exists only while something is ahead of new
/// operations. After a split it serves both halves, until its operations can be dealt out to them. Under the router's lock.
/// </summary>
internal sealed class PartitionQueue
{
    /// <summary>Nanoseconds. A wave that takes longer has met an outage, which must count against all deadlines.</summary>
    private const long LongestWave = 1_000_000_000;

    private readonly List<WaitingOperation> _waiting = [];

    // Closed flights whose operations may still return to this queue.
    private readonly List<Flight> _earlier = [];
    private long? _lastWaveAt;

    /// <summary>The partitions whose operations wait here.</summary>
    public List<PartitionSlot> Slots { get; } = [];

    public bool IsEmpty => _waiting.Count == 0;

    /// <summary>True if a split has separated the keys of an operation.</summary>
    public bool HasSeparated => _waiting.Exists(static w => w.Slot is null);

    public long LastDeadline => _waiting.Max(static w => w.Operation.Deadline);

    public long LastTicket => _waiting.Max(static w => w.Operation.Ticket);

    public void Add(WaitingOperation waiting) => _waiting.Add(waiting);

    /// <summary>Closes a flight, and makes the queue wait for its end.</summary>
    public void WaitFor(Flight flight, long abandonAt)
    {
        flight.Close(abandonAt);
        _earlier.Add(flight);
    }

    /// <summary>Makes new operations for a partition wait here. The queue that the partition had becomes a part of this one.</summary>
    public void Cover(PartitionSlot slot)
    {
        if (slot.Queue == this)
            return;
        var other = slot.Queue;
        foreach (var covered in other?.Slots ?? [slot])
        {
            covered.Queue = this;
            Slots.Add(covered);
        }

        if (other is null)
            return;
        _waiting.AddRange(other._waiting);
        _earlier.AddRange(other._earlier);
        other._waiting.Clear();
        other.Slots.Clear();
    }

    /// <summary>True if no earlier operation can return and be sent again. Abandons flights that have kept operations waiting for too long.</summary>
    public bool TryEndEarlierFlights(long now)
    {
        foreach (var flight in _earlier)
            flight.IsAbandoned = !IsEmpty && now >= flight.AbandonAt;
        _earlier.RemoveAll(static flight => flight.HasEnded || flight.IsAbandoned);
        return _earlier.Count == 0;
    }

    /// <summary>Removes and returns the matching operations. They are tested and returned in their order.</summary>
    public List<WaitingOperation> Take(Predicate<WaitingOperation> match)
    {
        // Groups return operations in any order, and later than new ones arrive.
        _waiting.Sort(static (a, b) => a.Operation.Ticket.CompareTo(b.Operation.Ticket));
        List<WaitingOperation> taken = [];
        var kept = 0;
        for (var i = 0; i < _waiting.Count; i++)
        {
            if (match(_waiting[i]))
                taken.Add(_waiting[i]);
            else
                _waiting[kept++] = _waiting[i];
        }

        _waiting.RemoveRange(kept, _waiting.Count - kept);
        return taken;
    }

    public List<WaitingOperation> TakeExpired(long now) =>
        _waiting.Exists(w => w.Operation.Deadline <= now) ? Take(w => w.Operation.Deadline <= now) : [];

    /// <summary>
    /// Removes and returns the operations that can be in flight together after a split. A group keeps the order of the operations that it
    /// gets, but a transaction has no place in that order. So a transaction shares no key with another operation of its wave.
    /// </summary>
    public List<WaitingOperation> TakeWave(long now)
    {
        ProlongDeadlines(now);
        Sometimes.Reached(Sometimes.RequestMetDivision);
        // For each key of an earlier operation: the slot by which a later one can follow it; null if none can.
        var ahead = new Dictionary<ulong, PartitionSlot?>();
        var isComplete = false;
        return Take(waiting =>
        {
            if (isComplete)
                return false;
            if (waiting.Parts.Exists(static hashes => hashes.Count == 0))
            {
                // It concerns all keys of its partition, so it runs alone.
                isComplete = true;
                return ahead.Count == 0;
            }

            var keys = waiting.Keys;
            var canGo = keys.TrueForAll(key => !ahead.TryGetValue(key, out var slot) || (slot is not null && slot == waiting.Slot));
            keys.ForEach(key => ahead[key] = canGo ? waiting.Slot : null);
            return canGo;
        });
    }

    /// <summary>A thousand batches on one key take a thousand waves. A pipeline would time out, although each of its commands is quick.</summary>
    private void ProlongDeadlines(long now)
    {
        var duration = now - (_lastWaveAt ?? now);
        _lastWaveAt = now;
        foreach (var waiting in _waiting.Where(w => duration <= LongestWave && w.Operation.HasTimeoutPerTurn))
            waiting.Operation.Deadline += duration;
    }
}
