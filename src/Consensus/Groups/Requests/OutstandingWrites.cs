namespace RaftKv.Consensus.Groups.Requests;

/// <summary>
/// The writes of <see cref="ClientWrites"/> that have not ended, in the order in which they are sent. Only this class changes a
/// <see cref="WriteState"/>. Used by the shard's thread only.
/// </summary>
/// <remarks>Invariant: a write that leaves a state gives back everything that counted it there, see <see cref="Move"/>.</remarks>
internal sealed class OutstandingWrites(NodeConfiguration configuration, ForwardedWrites forwarded)
{
    private static readonly int StateCount = Enum.GetValues<WriteState>().Length;

    private readonly LinkedList<Operation> _writes = new();
    private readonly SessionRoom _room = new();
    private readonly HeldAllowance _allowance = new(configuration);
    private readonly TenantAmounts _backlogs = new();

    // Number of writes by state. The element for None has no meaning.
    private readonly int[] _counts = new int[StateCount];
    private int _newIdentityCount;

    // The first waiting write in the list, or one before it; null if unknown.
    private LinkedListNode<Operation>? _firstWaiting;

    /// <summary>Number of writes in the list. A write that awaits room is not in it yet.</summary>
    public int Count => _writes.Count;

    public bool HasNewIdentities => _newIdentityCount > 0;

    public LinkedListNode<Operation>? First => _writes.First;

    public LinkedListNode<Operation>? Last => _writes.Last;

    /// <summary>Since when the first held write waits; <see cref="long.MaxValue"/> if there is none.</summary>
    public long OldestHeldSince => Has(WriteState.Held) ? _writes.First(static w => w.WriteState == WriteState.Held).WaitsSince : long.MaxValue;

    public int WaitingCount => _counts[(int)WriteState.Waiting];

    /// <summary>Returns the number of waiting writes with this <see cref="Operation.BacklogTenant"/>.</summary>
    public long BacklogOf(uint tenant) => _backlogs.Of(tenant);

    public bool Has(WriteState state) => _counts[(int)state] > 0;

    public LinkedList<Operation>.Enumerator GetEnumerator() => _writes.GetEnumerator();

    public LinkedListNode<Operation>? FindFirstWaiting()
    {
        var entry = _firstWaiting ?? _writes.First;
        while (entry is { Value.WriteState: not WriteState.Waiting })
            entry = entry.Next;
        return _firstWaiting = entry;
    }

    /// <summary>Adds a write at the end, as soon as the session has room for its result. False if it is in a chain and would have to wait.</summary>
    public bool TryAdd(Operation write)
    {
        if (_room.TryReserve(write))
        {
            AddLast(write);
            return true;
        }

        if (write.Place.HasPredecessor)
            return false;
        Move(write, WriteState.AwaitsRoom);
        _room.Enqueue(write);
        return true;
    }

    public void AddFirst(Operation write)
    {
        Move(write, WriteState.Waiting);
        _writes.AddFirst(write.ListNode);
        _firstWaiting = write.ListNode;
    }

    public void AddLast(Operation write)
    {
        if (!Has(WriteState.Waiting))
            _firstWaiting = write.ListNode;
        Move(write, WriteState.Waiting);
        _writes.AddLast(write.ListNode);
    }

    /// <summary>Holds a waiting write. False if its tenant has too many held writes.</summary>
    public bool TryHold(Operation write, uint tenant)
    {
        if (!_allowance.TryAdd(write, tenant))
            return false;
        Move(write, WriteState.Held);
        // Other writes of the partition can begin meanwhile.
        write.Flow?.End(write.Cost);
        write.Flow = null;
        return true;
    }

    /// <summary>A write was proposed or forwarded, so it may take effect.</summary>
    public void MarkSent(Operation write, WriteState state)
    {
        Move(write, state);
        write.Attempts++;
    }

    public void Park(Operation write) => Move(write, WriteState.Parked);

    public void AwaitReplica(Operation write) => Move(write, WriteState.AwaitsReplica);

    /// <summary>Makes a write wait again, at its place in the order.</summary>
    public void Requeue(Operation write)
    {
        Move(write, WriteState.Waiting);
        _firstWaiting = null;
    }

    /// <summary>Makes the writes in a state wait again: all of them, or those that meet a condition.</summary>
    public void RequeueAll(WriteState state, Predicate<Operation>? condition = null)
    {
        for (var entry = _writes.First; entry is not null && Has(state); entry = entry.Next)
        {
            if (entry.Value.WriteState != state || condition?.Invoke(entry.Value) is false)
                continue;
            if (state == WriteState.Forwarded)
                forwarded.MarkOverdue(entry.Value);
            Requeue(entry.Value);
        }
    }

    /// <summary>Makes a write without effect get another identity, although later writes have theirs already.</summary>
    public void DropIdentity(Operation write)
    {
        write.Sequence = 0;
        write.Attempts = 0;
        forwarded.ForgetOverdue(write);
        if (!write.HasNewIdentity)
            _newIdentityCount++;
        write.HasNewIdentity = true;
    }

    public void Remove(Operation write)
    {
        Move(write, WriteState.None);
        forwarded.ForgetOverdue(write);
        if (write.HasNewIdentity)
            _newIdentityCount--;
        write.HasNewIdentity = false;
        if (_firstWaiting == write.ListNode)
            _firstWaiting = write.ListNode.Next;
        _writes.Remove(write.ListNode);
        if (write.Place.MaxResultBytes == 0)
            return;
        _room.Release(write);
        while (_room.AdmitAfter(write) is { } admitted)
            AddLast(admitted);
    }

    private void Move(Operation write, WriteState next)
    {
        var previous = write.WriteState;
        write.WriteState = next;
        _counts[(int)previous]--;
        _counts[(int)next]++;
        if (write.BacklogTenant is { } tenant && (previous == WriteState.Waiting) != (next == WriteState.Waiting))
            _backlogs.Add(tenant, next == WriteState.Waiting ? 1 : -1);
        if (previous == WriteState.Held)
            _allowance.Remove(write);
        else if (previous == WriteState.Forwarded)
            forwarded.Remove(write);
    }
}
