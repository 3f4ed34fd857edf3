namespace RaftKv.Engine.Store.Faster;

/// <summary>
/// Counts the changes of entries since compaction began its last pass over the whole log. Only they can justify another pass: the unused
/// ends of pages look like garbage too, but copies leave them again.
/// </summary>
/// <param name="begin">Begin of the log when the store opened. All garbage behind it counts as new.</param>
internal sealed class CompactionPass(FasterStateStore store, long begin)
{
    private long _copiedBytes;
    private long _writtenAtStart = store.TailAddress;
    private long _garbageAtStart = begin;

    /// <summary>The pass is complete when the log's begin has reached this address.</summary>
    public long End { get; private set; }

    /// <summary>Bytes that entries have appended since the pass began.</summary>
    public long WrittenBytes => TotalWritten - _writtenAtStart;

    /// <summary>Bytes that entries have made garbage since the pass began.</summary>
    public long NewGarbage => TotalWritten - store.LiveBytes - _garbageAtStart;

    private long TotalWritten => store.TailAddress - _copiedBytes;

    public void Begin()
    {
        End = store.TailAddress;
        _writtenAtStart = TotalWritten;
        _garbageAtStart = TotalWritten - store.LiveBytes;
    }

    /// <summary>Notes by how much copies have moved the tail.</summary>
    public void OnCopied(long bytes) => _copiedBytes += bytes;
}
