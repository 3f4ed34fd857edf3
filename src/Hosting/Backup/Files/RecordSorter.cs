using System.IO.Hashing;
using System.Runtime.InteropServices;
using RaftKv.Engine.Budgets;
using RaftKv.Engine.Buffers;

namespace RaftKv.Hosting.Backup;

/// <summary>
/// Sorts entries by key, and those of one key by falling version. It fills a table, spools it as a sorted run, and merges the runs. A long value
/// is spooled at once, and only its position is sorted. Additions precede the first <see cref="MoveNext"/>. Not thread-safe.
/// Invariant: the memory depends on neither the number nor the lengths of the entries (<c>LongChainTests</c>).
/// </summary>
internal sealed class RecordSorter : IDisposable
{
    private const int BlockBytes = 32 << 10, MaxInlineBytes = 8 << 10, ValueBlockBytes = 128 << 10;

    private readonly SortSpace _space;
    private readonly BlockSpool _spool;
    private readonly PooledBuffer _table = new(), _block = new(), _lastKey = new();
    private readonly List<int> _offsets = [];
    private readonly Queue<Run> _runs = [];
    private readonly PriorityQueue<Run, Run> _merged = new(Comparer<Run>.Create(static (a, b) => a.Entry.CompareTo(b.Entry)));

    // The entries of the table by their keys; null if all versions are kept.
    private readonly HashSet<int>? _keys;
    private Run? _current;
    private int _longestBlock = BlockBytes;

    /// <param name="space">Memory and file.</param>
    /// <param name="keepsAllVersions">False to return only the highest version of each key, which must be added first.</param>
    public RecordSorter(SortSpace space, bool keepsAllVersions)
    {
        (_space, _spool) = (space, new(space.TableBytes, space.CreateFile));
        _keys = keepsAllVersions ? null : new(EqualityComparer<int>.Create(
            (a, b) => EntryAt(a).Key.SequenceEqual(EntryAt(b).Key), offset => unchecked((int)XxHash3.HashToUInt64(EntryAt(offset).Key))));
        space.Memory?.Add(MemoryPart.Backups, BorrowedBytes);
    }

    public ReadOnlySpan<byte> Key => _current!.Entry.Key;

    public int Version => _current!.Entry.Version;

    public int ValueLength => _current!.Entry.ValueLength;

    /// <summary>The spool, the table's index, and either the table or the blocks of a merge.</summary>
    private long BorrowedBytes => 4L * _space.TableBytes;

    private int MaxMergedRuns => (int)Math.Max(2, 2 * _space.TableBytes / PooledArrays.MaxSizeFor(_longestBlock));

    /// <summary>Adds an entry. Its key is not empty.</summary>
    public void Add(ReadOnlySpan<byte> key, int version, ReadOnlySpan<byte> value)
    {
        if (_table.Length + Entry.LengthOf(key.Length, value.Length) > _space.TableBytes)
            SpoolTable();
        var offset = _table.Length;
        _table.Write(MemoryMarshal.AsBytes<int>([key.Length, value.Length, version]));
        _table.Write(key);
        if (_keys?.Add(offset) == false)
        {
            _table.SetLength(offset);
            return;
        }

        _offsets.Add(offset);
        if (value.Length <= MaxInlineBytes)
        {
            _table.Write(value);
            return;
        }

        _table.Write(MemoryMarshal.AsBytes<long>([_spool.Length]));
        for (var at = 0; at < value.Length; at += ValueBlockBytes)
            _spool.Add(value.Slice(at, Math.Min(ValueBlockBytes, value.Length - at)));
    }

    /// <summary>Moves to the next entry. Returns false if there is none.</summary>
    public bool MoveNext(CancellationToken cancellationToken)
    {
        if (_offsets.Count > 0)
        {
            SpoolTable();
            _table.Dispose();
            while (_runs.Count > MaxMergedRuns)
                JoinRuns(Math.Min(MaxMergedRuns, _runs.Count - MaxMergedRuns + 1), cancellationToken);
            BeginMerge(_runs.Count);
        }

        return TryAdvance(cancellationToken);
    }

    /// <summary>Appends the value of the current entry to a buffer.</summary>
    public void CopyValueTo(PooledBuffer into)
    {
        var stored = _current!.Entry.StoredValue;
        if (ValueLength <= MaxInlineBytes)
        {
            into.Write(stored);
            return;
        }

        into.GetSpan(ValueLength);
        for (var (position, end) = (MemoryMarshal.Read<long>(stored), into.Length + ValueLength); into.Length < end;)
            _spool.Read(ref position, into);
    }

    public void Dispose()
    {
        _space.Memory?.Add(MemoryPart.Backups, -BorrowedBytes);
        _spool.Dispose();
        _table.Dispose();
        _block.Dispose();
        _lastKey.Dispose();
    }

    private Entry EntryAt(int offset) => new(_table.Span[offset..]);

    private void SpoolTable()
    {
        var start = _spool.Length;
        _offsets.Sort((a, b) => EntryAt(a).CompareTo(EntryAt(b)));
        foreach (var offset in _offsets)
            AppendToRun(EntryAt(offset).Bytes);
        EndRun(start);
        _offsets.Clear();
        _keys?.Clear();
        _table.Clear();
    }

    private void JoinRuns(int count, CancellationToken cancellationToken)
    {
        var start = _spool.Length;
        BeginMerge(count);
        while (TryAdvance(cancellationToken))
            AppendToRun(_current!.Entry.Bytes);
        EndRun(start);
    }

    private void AppendToRun(ReadOnlySpan<byte> entry)
    {
        if (_block.Length + entry.Length > BlockBytes)
            SpoolBlock();
        _block.Write(entry);
    }

    private void EndRun(long start)
    {
        SpoolBlock();
        _runs.Enqueue(new(_spool, start, _spool.Length, new()));
    }

    private void SpoolBlock()
    {
        if (_block.Length > 0)
            _spool.Add(_block.Span);
        _longestBlock = Math.Max(_longestBlock, _block.Length);
        _block.Clear();
    }

    private void BeginMerge(int count)
    {
        _lastKey.Clear();
        for (var i = 0; i < count; i++)
            EnqueueNextOf(_runs.Dequeue());
    }

    private void EnqueueNextOf(Run? run)
    {
        if (run?.MoveNext() == true)
            _merged.Enqueue(run, run);
    }

    private bool TryAdvance(CancellationToken cancellationToken)
    {
        cancellationToken.ThrowIfCancellationRequested();
        do
        {
            EnqueueNextOf(_current);
            if (!_merged.TryDequeue(out _current, out _))
                return false;
        }
        while (_keys is not null && Key.SequenceEqual(_lastKey.Span));
        _lastKey.Clear();
        _lastKey.Write(Key);
        return true;
    }

    /// <summary>Length of the key (4), length of the value (4), version (4), key, and the value or its position in the spool (8).</summary>
    private readonly ref struct Entry(ReadOnlySpan<byte> start)
    {
        private const int HeadBytes = 3 * sizeof(int);

        private readonly ReadOnlySpan<byte> _start = start;

        public ReadOnlySpan<byte> Key => _start.Slice(HeadBytes, MemoryMarshal.Read<int>(_start));

        public int ValueLength => MemoryMarshal.Read<int>(_start[sizeof(int)..]);

        public int Version => MemoryMarshal.Read<int>(_start[(2 * sizeof(int))..]);

        public ReadOnlySpan<byte> Bytes => _start[..LengthOf(Key.Length, ValueLength)];

        public ReadOnlySpan<byte> StoredValue => Bytes[(HeadBytes + Key.Length)..];

        public static int LengthOf(int key, int value) => HeadBytes + key + (value <= MaxInlineBytes ? value : sizeof(long));

        public int CompareTo(Entry other) => Key.SequenceCompareTo(other.Key) is not 0 and var order ? order : other.Version.CompareTo(Version);
    }

    /// <summary>Position in a sorted run. It has one block in memory while it is merged.</summary>
    private sealed class Run(BlockSpool spool, long position, long end, PooledBuffer block)
    {
        private int _offset;

        public Entry Entry => new(block.Span[_offset..]);

        public bool MoveNext()
        {
            if (block.Length > 0 && (_offset += Entry.Bytes.Length) < block.Length)
                return true;
            block.Dispose();
            _offset = 0;
            if (position < end)
                spool.Read(ref position, block);
            return block.Length > 0;
        }
    }
}

/// <summary>The resources of a <see cref="RecordSorter"/>.</summary>
/// <param name="CreateFile">Creates the temporary file.</param>
/// <param name="Memory">Counts the memory; null outside of a node.</param>
/// <param name="TableBytes">Length of the entries that are sorted at a time. A sorter takes four times as much memory.</param>
internal sealed record SortSpace(Func<Stream> CreateFile, MemoryBudget? Memory = null, int TableBytes = 4 << 20);
