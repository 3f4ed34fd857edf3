using System.Runtime.CompilerServices;
using RaftKv.Engine.Store.HybridLog;
using RaftKv.Engine.Store.Keys;

namespace RaftKv.Engine.Store.Checkpoints;

/// <summary>
/// Builds the indexes of a store from records and sorted runs. A worker sorts a batch of records, while the next one is read.
/// At the end, the key indexes are built from the sorted keys, and the expiry indexes from them.
/// </summary>
/// <remarks>Invariant: the last record of a key wins, also within a batch (RecoveredRecordsTests).</remarks>
internal sealed class RecoveredRecords : IDisposable
{
    private readonly IReadOnlyDictionary<Incarnation, StoreSpace> _spaces;
    private readonly SlabPool _pool = new();
    private readonly BatchPipeline _pipeline;
    private readonly KeySorter _sorter;
    private readonly IndexBuilder _builder;
    private readonly LiveRecords _live, _merged;
    private bool _hasExpiries;

    /// <summary>The space whose index the worker is building.</summary>
    private StoreSpace? _built;

    /// <param name="spaces">The live spaces, still empty.</param>
    /// <param name="keys">Number of live keys.</param>
    /// <param name="batchRecords">Maximum number of records in a batch.</param>
    /// <param name="addToHashIndex">Receives each batch in the order of the log.</param>
    /// <param name="worker">Null to do all work on the calling thread.</param>
    /// <param name="logBegin">Records below this address are garbage.</param>
    /// <param name="roomyBytes">See <see cref="KeySorter"/>.</param>
    public RecoveredRecords(
        IReadOnlyDictionary<Incarnation, StoreSpace> spaces, long keys, int batchRecords, Action<KeyBatch>? addToHashIndex, WorkerThread? worker,
        long logBegin = 0, long roomyBytes = 0)
    {
        _spaces = spaces;
        _live = new LiveRecords(spaces, logBegin);
        _merged = new LiveRecords(spaces, logBegin);
        _sorter = new KeySorter(_pool, keys, roomyBytes) { IsLive = _merged.Contains };
        _builder = new IndexBuilder(_pool);
        _pipeline = new BatchPipeline(batchRecords, worker) { OnFilled = addToHashIndex, Consumer = _sorter.Add };
    }

    /// <inheritdoc cref="LiveRecords.OfOtherSpaces"/>
    public long OfOtherSpaces => _live.OfOtherSpaces + _merged.OfOtherSpaces;

    /// <summary>Adds the next record of the log, unless it is known to be garbage.</summary>
    /// <param name="storedKey">The key as stored in FASTER.</param>
    /// <param name="entry">Address and properties of the record. A tombstone has the length <see cref="KeySorter.Removed"/>.</param>
    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    public void Add(ReadOnlySpan<byte> storedKey, IndexEntry entry)
    {
        if (_live.Contains(storedKey, entry.Address))
            _pipeline.Add(storedKey, entry);
    }

    /// <summary>Adds the next records of the log, as the bytes of a <see cref="SortedRun"/>.</summary>
    public void AddRun(ReadOnlySpan<byte> run)
    {
        _pipeline.Flush();
        _sorter.Add(SortedRun.Read(run, _pool));
    }

    /// <summary>Builds the indexes of the spaces.</summary>
    public void Finish()
    {
        BuildIndexes(areExpiries: false);
        if (!_hasExpiries)
            return;
        SortExpiries();
        BuildIndexes(areExpiries: true);
    }

    /// <summary>After <see cref="Finish"/>: passes the records that an action adds to a receiver only.</summary>
    public void Repeat(Action addRecords, Action<KeyBatch> receiver)
    {
        _pipeline.OnFilled = receiver;
        _pipeline.Consumer = static _ => { };
        addRecords();
        _pipeline.Flush();
    }

    public void Dispose() => _pipeline.Dispose();

    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    private void SortExpiries()
    {
        const int Prefix = Incarnation.Size + StoreSpace.ExpiryPrefix;
        _pipeline.Consumer = _sorter.Add;
        _sorter.IsLive = null;
        Span<byte> stored = [];
        foreach (var space in _spaces.Values)
        {
            for (var cursor = space.Keys.First(); cursor.IsValid; cursor.Next())
            {
                if (cursor.Entry is not { HasExpiry: true } entry)
                    continue;
                var key = cursor.Key;
                if (stored.Length < Prefix + key.Length)
                    stored = new byte[2 * (Prefix + key.Length)];
                space.Incarnation.Write(stored);
                StoreSpace.WriteExpiry(stored[Incarnation.Size..], entry.ExpireAt);
                key.CopyTo(stored[Prefix..]);
                _pipeline.Add(stored[..(Prefix + key.Length)], entry with { Address = 0, ExpireAt = 0 });
            }
        }
    }

    /// <summary>Merges the sorted keys, while the worker fills leaves with them.</summary>
    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    private void BuildIndexes(bool areExpiries)
    {
        _pipeline.Flush();
        _pipeline.OnFilled = null;
        _pipeline.Consumer = sorted => AppendToIndexes(sorted, areExpiries);
        for (var merged = _sorter.Merge(); merged.MoveNext();)
            _pipeline.Add(merged.Key, merged.Entry);
        _pipeline.Flush();
        CompleteIndex(areExpiries);
    }

    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    private void AppendToIndexes(KeyBatch sorted, bool areExpiries)
    {
        for (var i = 0; i < sorted.Count; i++)
        {
            var incarnation = Incarnation.Read(sorted.KeyAt(i));
            if (_built is null || _built.Incarnation.Number != incarnation.Number)
            {
                CompleteIndex(areExpiries);
                _built = _spaces[incarnation];
            }

            var key = sorted.KeyAt(i)[Incarnation.Size..];
            var entry = sorted.EntryAt(i);
            _builder.Append(key, entry);
            _hasExpiries |= entry.HasExpiry;
            if (!areExpiries)
                _built.CountLoaded(key.Length, entry);
        }
    }

    private void CompleteIndex(bool areExpiries)
    {
        if (areExpiries)
            _built?.LoadExpiries(_builder.Build());
        else
            _built?.LoadKeys(_builder.Build());
        _built = null;
    }
}
