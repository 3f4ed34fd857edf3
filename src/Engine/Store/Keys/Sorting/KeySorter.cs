using System.Runtime.CompilerServices;

namespace RaftKv.Engine.Store.Keys;

/// <summary>
/// Sorts any number of keys in about the memory of their index, and keeps the last entry of each. Each batch becomes a sorted run, and the
/// runs are merged at the end. Inserting the keys one by one would wait for the memory of another leaf each time. Used by one thread at a time.
/// </summary>
/// <param name="expectedKeys">Number of keys that remain at the end.</param>
/// <param name="roomyBytes">Memory beyond which runs are merged sooner, at the cost of time; 0 or less for no limit.</param>
/// <remarks>Invariant: overwritten and removed keys are dropped when the runs outgrow the index (RecoveredRecordsTests).</remarks>
internal sealed class KeySorter(SlabPool pool, long expectedKeys, long roomyBytes = 0)
{
    /// <summary>The <see cref="IndexEntry.ValueLength"/> of an entry that removes its key.</summary>
    public const int Removed = -1;

    /// <summary>Bytes that a leaf needs for a key, without the key itself.</summary>
    private const int LeafBytesPerKey = 17;

    /// <summary>Limits the estimate of a remaining key's length, because the long keys may be the removed ones.</summary>
    private const int MaxExpectedKeyBytes = 64;

    private const int MinMergedRuns = 4;

    private readonly List<SortedRun> _runs = [];
    private long _runBytes;
    private long _addedKeys;
    private long _addedKeyBytes;

    /// <summary>Merges drop a key if this is false for its last address.</summary>
    public Func<ReadOnlySpan<byte>, long, bool>? IsLive { get; set; }

    /// <summary>Memory of the runs.</summary>
    public long Bytes => _runBytes;

    public void Add(KeyBatch batch) => Add(SortedRun.Of(batch, pool));

    public void Add(SortedRun run)
    {
        if (run.Keys == 0)
            return;
        _addedKeys += run.Keys;
        _addedKeyBytes += run.KeyBytes;
        AddRun(run);
        var indexBytes = expectedKeys * (LeafBytesPerKey + Math.Min(MaxExpectedKeyBytes, _addedKeyBytes / _addedKeys));
        // The first run is the result of the last merge. The others must be worth reading it again.
        var limit = roomyBytes > 0 && _runBytes > roomyBytes ? _runs[0].Bytes * 9 / 8 : Math.Max(indexBytes, _runs[0].Bytes * 4 / 3);
        if (_runs.Count >= MinMergedRuns && _runBytes > limit)
            AddRun(RunOf(Merge()));
    }

    /// <summary>Returns the keys in order. The sorter is empty afterwards.</summary>
    public MergedRuns Merge()
    {
        var merged = new MergedRuns([.. _runs], IsLive);
        _runs.Clear();
        _runBytes = 0;
        return merged;
    }

    private void AddRun(SortedRun run)
    {
        run.Flush();
        _runs.Add(run);
        _runBytes += run.Bytes;
    }

    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    private SortedRun RunOf(MergedRuns merged)
    {
        var run = new SortedRun(pool);
        while (merged.MoveNext())
            run.Append(merged.Key, merged.Shared, merged.Entry);
        return run;
    }
}
