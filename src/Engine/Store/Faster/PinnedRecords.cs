using RaftKv.Engine.Buffers;

namespace RaftKv.Engine.Store.Faster;

/// <summary>Keeps compaction from truncating the log, so that any thread can read records by address.</summary>
internal sealed class PinnedRecords(FasterStateStore store, long ticket) : IPinnedRecords
{
    public RecordHeader Read(long address, PooledBuffer? value) => store.ReadAt(address, value);

    public void Dispose() => store.CloseSnapshot(ticket);
}
