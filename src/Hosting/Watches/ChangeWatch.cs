using RaftKv.Consensus.Groups;

namespace RaftKv.Hosting.Watches;

/// <summary>
/// Merges the changes of all partitions of a tenant. It keeps one read under way for each partition, which waits for the
/// next change there.
/// </summary>
/// <remarks>
/// Invariant: changes of a partition are returned in the order of their revisions, and the position of a batch includes
/// its changes: <c>WatchTests</c>, simulation (<c>WatchWorkload</c>).
/// Invariant: the first batch follows after all partitions have returned their revision: <c>WatchTests</c>.
/// Invariant: a watch continues at the same revision when a partition moves or is divided: <c>WatchTests</c>, simulation.
/// </remarks>
internal sealed class ChangeWatch(IChangeSource source)
{
    /// <summary>Nanoseconds after which a batch without changes provides a newer position.</summary>
    private const long ProgressAfter = 1_000_000_000;

    private const int MostBytes = 1 << 20, MostPageBytes = 256 << 10, FewestPageBytes = 16 << 10;

    private KeyLayout _layout = new(0, []);
    private PartitionCursor[] _cursors = [];

    /// <summary>Returns changes from now on, or from a position.</summary>
    /// <exception cref="HistoryCompactedException">The change history no longer has the next changes.</exception>
    /// <exception cref="ArgumentException">The position does not belong to this tenant.</exception>
    public async IAsyncEnumerable<ChangeBatch> RunAsync(KeyLayout? from, ulong[] revisions)
    {
        _layout = await source.FindLayoutAsync().ConfigureAwait(false);
        var places = from is null ? null : await FindPlacesAsync(from).ConfigureAwait(false);
        _cursors = [.. _layout.Partitions.Select((p, i) => new PartitionCursor(p.Number, places is null ? 0 : revisions[places[i]]))];
        while (Array.Exists(_cursors, c => c.Revision == 0))
        {
            await FollowLayoutAsync(isStarting: true).ConfigureAwait(false);
            await Task.WhenAll(_cursors.Select(LearnRevisionAsync)).ConfigureAwait(false);
        }

        yield return Batch([]);
        var (lastBatchAt, isFurther) = (source.Now, false);
        while (true)
        {
            await FollowLayoutAsync().ConfigureAwait(false);
            for (var i = 0; i < _cursors.Length; i++)
                _cursors[i].Next ??= StartRead(i);
            await (_cursors.Length == 1 ? _cursors[0].Next! : (Task)Task.WhenAny(_cursors.Select(c => c.Next!))).ConfigureAwait(false);
            foreach (var cursor in _cursors.Where(c => c.Next!.IsCompleted))
            {
                var page = await cursor.Next!.ConfigureAwait(false);
                cursor.Next = null;
                var readWithMemory = page.ReadWithMemory;
                if (readWithMemory is not null)
                    page = await readWithMemory().ConfigureAwait(false);
                if (page.IsCompacted)
                    throw Compacted(cursor, page.Through);
                foreach (var (revision, changes) in page.Entries)
                {
                    cursor.Revision = revision;
                    (lastBatchAt, isFurther) = (source.Now, false);
                    yield return Batch(changes);
                }

                isFurther |= page.Through > cursor.Revision;
                cursor.Revision = Math.Max(cursor.Revision, page.Through);
                if (readWithMemory is null)
                    continue;
                // Enumerators keep their last batch. An empty one takes the place of the long one, whose memory is then free.
                yield return Batch([]);
            }

            // Without newer positions, a watch of rarely changed keys could not continue after a pause: the history would
            // no longer reach back to its last position.
            if (isFurther && source.Now - lastBatchAt >= ProgressAfter)
            {
                (lastBatchAt, isFurther) = (source.Now, false);
                yield return Batch([]);
            }
        }
    }

    /// <summary>
    /// Starts the next read of a partition. If the watch ends early, for example through an error of another partition,
    /// the read's own error is ignored.
    /// </summary>
    private Task<ChangePage> StartRead(int index)
    {
        var page = source.ReadAsync(index, _cursors[index], Math.Clamp(MostBytes / _cursors.Length, FewestPageBytes, MostPageBytes));
        _ = page.ContinueWith(
            static read => read.Exception,
            CancellationToken.None,
            TaskContinuationOptions.OnlyOnFaulted | TaskContinuationOptions.ExecuteSynchronously,
            TaskScheduler.Default);
        return page;
    }

    /// <summary>
    /// Returns for each partition the index of the partition that had its keys when the position was created. The position can
    /// know a later split or a later tenant than this node, so it is refused only if all partitions of the layout still exist.
    /// </summary>
    private async Task<int[]> FindPlacesAsync(KeyLayout from)
    {
        int[]? places;
        while ((places = _layout.IndexesIn(from)) is null)
        {
            var reads = _layout.Partitions.Select((p, i) => source.ReadAsync(i, new PartitionCursor(p.Number, 0), 0));
            var pages = await Task.WhenAll(reads).ConfigureAwait(false);
            if (Array.TrueForAll(pages, page => page.Through > 0))
                throw WatchPosition.Invalid();
            _layout = await source.FindLayoutAsync().ConfigureAwait(false);
        }

        return places;
    }

    private async Task LearnRevisionAsync(PartitionCursor cursor, int index)
    {
        if (cursor.Revision == 0)
            cursor.Revision = (await source.ReadAsync(index, cursor, 0).ConfigureAwait(false)).Through;
    }

    /// <summary>Updates the cursors after a division. Both halves continue from the revision of the divided partition.</summary>
    /// <param name="isStarting">True if the watch has no position yet. Its first layout may have been that of a dropped tenant.</param>
    private async ValueTask FollowLayoutAsync(bool isStarting = false)
    {
        var latest = await source.FindLayoutAsync().ConfigureAwait(false);
        if (latest == _layout)
            return;
        var places = latest.IndexesIn(_layout);
        if (places is null && !isStarting)
            throw new UnavailableException(UnavailableCause.UnknownTenant, "The tenant was dropped, and its name belongs to a new tenant.");
        _cursors = [.. latest.Partitions.Select((p, i) => places is null ? new PartitionCursor(p.Number, 0) : CursorOf(p, _cursors[places[i]]))];
        _layout = latest;

        static PartitionCursor CursorOf(PartitionShare partition, PartitionCursor known) =>
            known.Number == partition.Number ? known : new PartitionCursor(partition.Number, known.Revision);
    }

    private ChangeBatch Batch(IReadOnlyList<Change> changes) => new(changes, _layout, Array.ConvertAll(_cursors, c => c.Revision));

    private HistoryCompactedException Compacted(PartitionCursor cursor, ulong first)
    {
        // A position cannot have revision 0. The first entry of a log changes no key.
        cursor.Revision = Math.Max(first, 1);
        return new HistoryCompactedException(
            "The change history no longer reaches back to the position of the watch: the watch has fallen behind, a node has crashed, "
            + "or a restore has replaced the tenant's data. Start a new watch, and then read the current state again.",
            Batch([]).Position);
    }
}
