using RaftKv.Engine.Store.HybridLog;

namespace RaftKv.Engine.Store.Faster;

/// <summary>
/// Frees the entries of the hash index that lead to no live key. FASTER reuses such an entry only when the log's begin has passed its record,
/// which can take millions of short records beside long values. A pass marks the entry of each key in the key indexes, and then removes the
/// older entries without a mark. It reads no record. New keys pay for its steps. Used by the shard's thread, while
/// the store keeps its <see cref="RecordChains"/>.
/// </summary>
/// <remarks>
/// Invariant: the memory of the hash index follows the most keys that were live at once, not the keys ever written (HashSweeperTests).
/// Invariant: no entry is removed while a command can restore a key that the marking has missed (HashSweeperTests).
/// </remarks>
internal sealed class HashSweeper(FasterStateStore store, HashIndex index)
{
    private const int KeysPerStep = 16;

    /// <summary>A unit of work is a bucket, or a key for each 64 of its bytes.</summary>
    private const int WorkPerStep = 16 * KeysPerStep, UnitBytes = 64;

    // The spaces that are still to mark, and those together with the marked ones.
    private readonly Queue<Incarnation> _unmarked = [];
    private readonly HashSet<Incarnation> _listed = [];
    private byte[]? _lastMarked;

    // Null between two passes.
    private byte[]? _marks;
    private long _tailAtStart;

    // The removal waits for the commands with lower tickets; 0 while keys are being marked.
    private long _ticket;
    private bool _isRemoving;
    private long _nextBucket;
    private long _nextCheck;

    /// <summary>Upper bound for the entries that remain after the running pass.</summary>
    public long Entries { get; set; }

    /// <summary>The commands in slices that can restore keys without writing them.</summary>
    public SnapshotTickets Commands { get; } = new();

    private bool IsMarking => _marks is not null && !_isRemoving;

    public void OnKeyAdded()
    {
        if (++Entries % KeysPerStep == 0)
            Step();
    }

    /// <summary>Keeps the entry of a key whose removal with a range was undone.</summary>
    public void OnKeyRestored(StoreSpace space, ReadOnlySpan<byte> key)
    {
        if (IsMarking)
            index.Mark(index.HashOf(space.Incarnation, key), _marks!);
    }

    /// <summary>Keeps the entries of a space, for example after its removal was undone.</summary>
    public void KeepSpace(StoreSpace space)
    {
        if (!IsMarking || !_listed.Add(space.Incarnation))
            return;
        _unmarked.Enqueue(space.Incarnation);
        _ticket = 0;
    }

    /// <summary>Call it between two entries, when only <see cref="Commands"/> can undo a removal.</summary>
    public void OnEntryApplied()
    {
        if (!IsMarking || _unmarked.Count > 0)
            return;
        if (_ticket == 0)
            _ticket = Commands.Next;
        _isRemoving = !Commands.HasOpenBefore(_ticket);
    }

    private void Step()
    {
        index.Overflow.GrowAhead();
        if (_isRemoving)
            RemoveNext();
        else if (IsMarking)
            MarkNext();
        else if (Entries >= _nextCheck)
            BeginIfDue();
    }

    private void BeginIfDue()
    {
        // Entries also counts keys that have reused an entry. A table that hardly overflows needs no pass, whatever that number is.
        if (index.OverflowBuckets > index.Buckets / 16 && store.LiveKeys is var live && Entries > index.MaxEntries(live) && TryCreateMarks())
        {
            (Entries, _tailAtStart, _ticket, _nextBucket) = (live, store.TailAddress, 0, 0);
            foreach (var space in store.Spaces.Values)
                KeepSpace(space);
        }

        _nextCheck = Entries + (index.Buckets / 4);
    }

    private bool TryCreateMarks()
    {
        try
        {
            _marks = index.CreateMarks();
            return true;
        }
        catch (OutOfMemoryException)
        {
            // The next check tries again.
            return false;
        }
    }

    private void MarkNext()
    {
        for (var work = WorkPerStep; work > 0 && _unmarked.TryPeek(out var next); work--)
        {
            if (!store.Spaces.TryGetValue(next, out var space))
                _listed.Remove(next);
            else if (!TryMarkRest(space, ref work))
                return;
            _unmarked.Dequeue();
            _lastMarked = null;
        }
    }

    private bool TryMarkRest(StoreSpace space, ref int work)
    {
        for (var cursor = _lastMarked is null ? space.Keys.First() : space.Keys.After(_lastMarked); cursor.IsValid; cursor.Next())
        {
            var key = cursor.Key;
            index.Mark(index.HashOf(space.Incarnation, key), _marks!);
            work -= 1 + (key.Length / UnitBytes);
            if (work <= 0)
            {
                _lastMarked = key.ToArray();
                return false;
            }
        }

        return true;
    }

    private void RemoveNext()
    {
        for (var work = WorkPerStep; work > 0 && _nextBucket < index.Buckets;)
            work -= index.RemoveUnmarked(_nextBucket++, _marks!, _tailAtStart);
        if (_nextBucket < index.Buckets)
            return;
        (_marks, _isRemoving) = (null, false);
        _listed.Clear();
    }
}
