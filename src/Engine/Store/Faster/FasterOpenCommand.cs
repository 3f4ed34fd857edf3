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
    private bool _holdsCompaction;

    /// <summary>Keeps the records that the command has seen since its start, also beyond its end.</summary>
    public IPinnedRecords Pin()
    {
        Interlocked.Increment(ref _pins);
        return new SharedPin(this);
    }

    /// <summary>Stops compaction until the command has ended.</summary>
    public void HoldCompaction()
    {
        store.CompactionHolds += _holdsCompaction ? 0 : 1;
        _holdsCompaction = true;
    }

    public void OnSliceEnded() => store.OnEntryApplied();

    public void Dispose()
    {
        store.CompactionHolds -= _holdsCompaction ? 1 : 0;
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
