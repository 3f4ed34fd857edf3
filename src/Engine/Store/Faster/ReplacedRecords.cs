namespace RaftKv.Engine.Store.Faster;

/// <summary>
/// Marks records in the oldest part of the store's log whose keys have newer records. Compaction skips them without a search in the key
/// indexes. The shard's thread changes the marks, and the maintenance thread reads them.
/// </summary>
/// <remarks>Invariant: a live record is never marked (ReplacedRecordsTests). A missing mark only costs that search.</remarks>
/// <param name="logBytes">Length of that part of the log, a power of two.</param>
/// <param name="begin">The log's begin.</param>
internal sealed class ReplacedRecords(long logBytes, long begin)
{
    /// <summary>No record is shorter than the bytes of one mark.</summary>
    private const int MarkBytes = 32, WordBytes = 32 * MarkBytes;

    // A ring of words, from the one with the log's begin.
    private readonly uint[] _words = new uint[logBytes / WordBytes];
    private long _firstWord = begin / WordBytes;

    public void Add(long address)
    {
        if (Covers(address))
            Word(address / WordBytes) |= MarkOf(address);
    }

    public bool Contains(long address) => Covers(address) && (Word(address / WordBytes) & MarkOf(address)) != 0;

    /// <summary>Frees the marks below the log's new begin for later addresses. No other thread may read meanwhile.</summary>
    public void MoveBegin(long address)
    {
        var end = Math.Min(address / WordBytes, _firstWord + _words.Length);
        for (var word = _firstWord; word < end; word++)
            Word(word) = 0;
        _firstWord = address / WordBytes;
    }

    private static uint MarkOf(long address) => 1u << (int)(address % WordBytes / MarkBytes);

    private bool Covers(long address) => address / WordBytes >= _firstWord && address / WordBytes < _firstWord + _words.Length;

    private ref uint Word(long number) => ref _words[number & (_words.Length - 1)];
}
