using RaftKv.Engine.Buffers;

namespace RaftKv.Engine.Store.Faster;

/// <summary>Protects a command that runs in slices from compaction.</summary>
/// <remarks>
/// Invariant: compaction waits while the command can restore records that it has removed from the key indexes without a tombstone.
/// Compaction would take these records for garbage (<c>OpenCommandTests</c>).
/// </remarks>
internal sealed class FasterOpenCommand(FasterStateStore store, Action onDisposed) : IOpenCommand
{
    private readonly PinnedRecords _records = store.PinRecords();
    private int _pins = 1;

    // Null unless the command holds compaction.
    private long? _ticket;

    /// <summary>Keeps the records that the command has seen since its start, also beyond its end.</summary>
    public IPinnedRecords Pin()
    {
        Interlocked.Increment(ref _pins);
        return new SharedPin(this);
    }

    /// <summary>Stops compaction, and the next removal of entries from the hash index, until the command has ended.</summary>
    public void HoldCompaction()
    {
        if (_ticket is not null)
            return;
        store.CompactionHolds++;
        _ticket = store.Sweeper?.Commands.Open() ?? 0;
    }

    public void OnSliceEnded() => store.OnEntryApplied();

    public void Dispose()
    {
        if (_ticket is { } ticket)
        {
            store.CompactionHolds--;
            store.Sweeper?.Commands.Close(ticket);
        }

        onDisposed();
        Unpin();
    }

    private void Unpin()
    {
        if (Interlocked.Decrement(ref _pins) == 0)
            _records.Dispose();
    }

    private sealed class SharedPin(FasterOpenCommand command) : IPinnedRecords
    {
        private bool _isDisposed;

        public RecordHeader Read(long address, PooledBuffer? value) => command._records.Read(address, value);

        public void Dispose()
        {
            if (!Interlocked.Exchange(ref _isDisposed, true))
                command.Unpin();
        }
    }
}
