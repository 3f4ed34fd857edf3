using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Partitions;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Changes;

/// <summary>
/// Latest changes of a group's user keys, for watches. Kept in memory: it starts at the last snapshot of this replica, or at its last
/// start without a <see cref="SavedHistory"/>. Used by the applying thread only.
/// </summary>
/// <remarks>
/// The history costs one copy of each written value. As replicated state, it would write each value twice.
/// Invariant: the changes of an entry appear together, with the entry's revision, when the entry is applied. Changes that were
/// rolled back never appear (<c>WatchCommandTests</c>).
/// Invariant: neither the state nor the result of an entry depends on the history, which differs between replicas. Commands that
/// read the history are refused as entries (<c>WatchCommandTests</c>).
/// Invariant: a saved history takes effect only at its own last entry, and only if the state hash is the same (<c>HistoryFileTests</c>).
/// </remarks>
public sealed class ChangeHistory : IDisposable
{
    /// <summary>
    /// Maximum size of one entry's changes. Above it, watches are told that the history has a gap: an entry that ends many large
    /// transactions could otherwise need gigabytes.
    /// </summary>
    private const int MaxOpenBytes = 128 << 20;

    private readonly PartitionTable _partitions;
    private readonly HistoryBudget _budget;
    private Dictionary<uint, PartitionHistory> _histories = [];
    private RecentPartitions _recent = new();

    // The history from before the start, until the replay of the log has reached its end.
    private SavedHistory? _saved;

    // Changes of the entry that is being applied, and the position at which the changes of each partition start.
    private readonly PooledBuffer _open = new();
    private readonly List<(uint Partition, int Start)> _runs = [];

    // The history of a partition that the current entry receives.
    private (uint Partition, ulong Since, byte[] Entries, long TimeShift)? _received;
    private uint? _dropped;
    private ulong _loadedAt;

    // Index of the latest raise of revisions. Earlier indexes have had other offsets.
    private ulong _raisedAt;

    internal ChangeHistory(PartitionTable partitions, HistoryBudget budget) => (_partitions, _budget) = (partitions, budget);

    /// <summary>Receives the changes; null if no watch needs them.</summary>
    public IChangeListener? Listener { get; set; }

    /// <summary>True if a saved history waits for its last entry.</summary>
    internal bool HasSaved => _saved is not null;

    /// <summary>Starts the history at an applied index, after the state was loaded or replaced.</summary>
    internal void Load(ulong applied)
    {
        Dispose();
        DiscardOpenEntry();
        _loadedAt = applied;
        Listener?.OnReplaced();
    }

    /// <summary>Removes and returns the content up to the last applied entry, or the saved history if one still waits.</summary>
    internal SavedHistory Detach(HistoryEnd end)
    {
        if (_saved is { } waiting)
        {
            _saved = null;
            return waiting;
        }

        var saved = new SavedHistory
        {
            End = end, LoadedAt = _loadedAt, RaisedAt = _raisedAt, IsWatched = _budget.IsWatched, Recent = _recent, Partitions = _histories,
        };
        (_histories, _recent, _loadedAt) = ([], new(), end.Position.Index);
        return saved;
    }

    /// <summary>Reads the history of the previous run, which then waits for <see cref="JoinSaved"/>.</summary>
    internal void ReadSaved(BinaryReader reader)
    {
        _saved = SavedHistory.ReadFrom(reader, _budget);
        _budget.WasWatched |= _saved.IsWatched;
    }

    /// <summary>Replaces the content by the saved history if that ends with the last applied entry. Drops one that can no longer do so.</summary>
    internal void JoinSaved(HistoryEnd applied)
    {
        // A later time at an earlier index shows that the directory was put back without the file.
        if (_saved is not { } saved || (applied.Position.Index < saved.End.Position.Index && applied.Position.Time <= saved.End.Position.Time))
            return;
        _saved = null;
        if (applied != saved.End)
        {
            saved.Dispose();
            return;
        }

        Dispose();
        (_histories, _recent, _loadedAt, _raisedAt) = (saved.Partitions, saved.Recent, saved.LoadedAt, saved.RaisedAt);
    }

    /// <summary>Notes that a watch reads this history.</summary>
    internal void OnWatched() => _budget.IsWatched = true;

    /// <summary>Notes that an entry has given a partition a new revision offset. Its history goes on.</summary>
    internal void OnRaised(ulong index, Partition before, ulong offset)
    {
        _raisedAt = index;
        HistoryOf(before).Skip(index + before.Offset, index - 1 + offset);
    }

    /// <summary>True if a raise has skipped a revision. A watch can have it only from a life of the group that was lost.</summary>
    internal bool WasSkipped(uint partition, ulong revision) => _histories.TryGetValue(partition, out var history) && history.WasSkipped(revision);

    /// <summary>Revision at which the known changes of a partition start.</summary>
    internal ulong SinceOf(Partition partition) =>
        _histories.TryGetValue(partition.Number, out var history) ? history.Since : _loadedAt + partition.Offset;

    /// <summary>See <see cref="PartitionHistory.Read"/>.</summary>
    internal ulong Read(uint partition, ulong from, ulong current, in ChangeFilter filter, uint maxBytes, PooledBuffer into) =>
        _histories.TryGetValue(partition, out var history) ? history.Read(from, current, filter, maxBytes, into) : current;

    /// <summary>See <see cref="PartitionHistory.ReadNewest"/>.</summary>
    internal ulong ReadNewest(Partition partition, uint maxBytes, PooledBuffer into) =>
        _histories.TryGetValue(partition.Number, out var history) ? history.ReadNewest(maxBytes, into) : _loadedAt + partition.Offset;

    /// <summary>
    /// Returns the served partitions that may have a change after a log index that passes the filter. New settings count, because a move or a
    /// restore brings keys without changes.
    /// </summary>
    internal List<uint> FindChanged(ulong index, in ChangeFilter filter, long maxBytes)
    {
        if (index == 0 || index < _loadedAt)
            return [.. _partitions.All.Values.Where(p => p.IsServed).Select(p => p.Number).Order()];
        var changed = new List<uint>();
        foreach (var (number, hasNewSettings) in _recent.After(index))
        {
            if (_partitions.FindServed(number) is { } partition
                && (hasNewSettings || index < _raisedAt || _histories[number].MayHaveChanged(index + partition.Offset, filter, ref maxBytes)))
                changed.Add(number);
        }

        return changed;
    }

    /// <summary>False if no key in a range of a served partition has changed after a log index. An empty end stands for no end.</summary>
    internal bool MayHaveChanged(uint number, ReadOnlySpan<byte> from, ReadOnlySpan<byte> end, ulong index, ref long bytesLeft)
    {
        if (index < _loadedAt)
            return true;
        foreach (var (changed, hasNewSettings) in _recent.After(index))
        {
            if (changed != number)
                continue;
            var filter = new ChangeFilter([], isWhole: false) { From = from, End = end };
            return hasNewSettings || index < _raisedAt
                || _histories[number].MayHaveChanged(index + _partitions.FindServed(number)!.Offset, filter, ref bytesLeft);
        }

        return false;
    }

    /// <summary>Adds a written value of the current entry.</summary>
    internal void Put(uint partition, ReadOnlySpan<byte> key, RecordHeader header, ReadOnlySpan<byte> value, ReadOnlySpan<byte> events)
    {
        StartRun(partition);
        if (_open.Length <= MaxOpenBytes)
            ChangedKeys.WritePut(_open, key, header, value, events);
    }

    /// <summary>Adds the removal of a key, or of all keys of a partition, by the current entry.</summary>
    internal void Remove(uint partition, ChangeKind kind, ReadOnlySpan<byte> key, ReadOnlySpan<byte> events = default)
    {
        StartRun(partition);
        if (_open.Length <= MaxOpenBytes)
            ChangedKeys.Write(_open, kind, key, events);
    }

    /// <summary>
    /// Stores the history that a partition brings from its previous group. The sending group's log time is
    /// <paramref name="timeShift"/> milliseconds behind.
    /// </summary>
    internal void Receive(uint partition, ulong since, ReadOnlySpan<byte> entries, long timeShift) =>
        _received = (partition, since, entries.ToArray(), timeShift);

    /// <summary>Notes that the current entry removes the copy of a partition that has left. Its new group has its changes.</summary>
    internal void DropReleased(uint partition) => _dropped = partition;

    /// <summary>Drops the changes of the current entry.</summary>
    internal void DiscardOpenEntry()
    {
        _dropped = null;
        if (_runs.Count == 0 && _received is null)
            return;
        _received = null;
        _runs.Clear();
        _open.ClearAndTrim();
    }

    /// <summary>Publishes the changes of the current entry.</summary>
    internal void Complete(ulong index)
    {
        if (_received is var (partition, since, entries, timeShift))
        {
            Forget(partition);
            AppendReceived(_histories[partition] = new PartitionHistory(_budget, since), entries, timeShift);
            // Watches wait through a restore. They continue before the new history, and so learn that changes are missing.
            if (since > 1)
                Listener?.OnLeft(partition, since - 1);
        }

        if (_open.Length > MaxOpenBytes)
            DropHistories(index);
        else if (_runs.Count == 1)
            Append(_runs[0].Partition, index, _open.Span);
        else if (_runs.Count > 1)
            AppendSeveral(index);
        if (_dropped is { } number && _partitions.FindAny(number) is { } released)
            HistoryOf(released).BeginAfter(index + released.Offset);
        DiscardOpenEntry();
    }

    /// <summary>
    /// Updates the histories after an entry has changed a partition's settings. Watches of a partition that has left are told to look for
    /// its new group.
    /// </summary>
    internal void OnPartitionChanged(uint partition, ulong index)
    {
        var found = _partitions.FindAny(partition);
        if (found is null)
            Forget(partition);
        else
            _recent.Add(partition, index, isSettings: true);
        if (found is { IsServed: true })
            Listener?.OnServed(index);
        else
            Listener?.OnLeft(partition, index + (found?.Offset ?? 0));
    }

    /// <summary>Drops all histories and releases their memory.</summary>
    public void Dispose()
    {
        foreach (var history in _histories.Values)
            history.Release();
        _histories.Clear();
        _recent.Clear();
        _saved?.Dispose();
        _saved = null;
    }

    private PartitionHistory HistoryOf(Partition partition) => _histories.TryGetValue(partition.Number, out var history)
        ? history
        : _histories[partition.Number] = new PartitionHistory(_budget, SinceOf(partition));

    private void StartRun(uint partition)
    {
        if (_runs.Count == 0 || _runs[^1].Partition != partition)
            _runs.Add((partition, _open.Length));
    }

    // Removing expired keys visits the partitions alternately. Each partition gets its changes as one entry.
    private void AppendSeveral(ulong index)
    {
        using var own = new PooledBuffer();
        foreach (var runs in _runs.Select((run, i) => (run.Partition, run.Start, End: i + 1 < _runs.Count ? _runs[i + 1].Start : _open.Length))
            .GroupBy(run => run.Partition))
        {
            own.Clear();
            foreach (var (_, start, end) in runs)
                own.Write(_open.Span[start..end]);
            Append(runs.Key, index, own.Span);
        }
    }

    private void Append(uint number, ulong index, ReadOnlySpan<byte> changes)
    {
        // Skip partitions that the entry has dropped, and arriving ones. A partition that the entry releases still gets its last changes:
        // the next group asks for them.
        if (_partitions.FindAny(number) is not { Transfer.Phase: not PartitionPhase.Importing } partition)
            return;
        var revision = index + partition.Offset;
        // The saved history has the changes of a replay, and must not lose its memory to their copies.
        if (_saved is null || _budget.IsHalfFree)
            HistoryOf(partition).Append(revision, changes);
        else
            HistoryOf(partition).BeginAfter(revision);
        _recent.Add(number, index);
        if (Listener is not { } listener)
            return;
        for (var keys = new ChangedKeys(changes); keys.MoveNext();)
            listener.OnChanged(number, index, revision, keys.Key);
    }

    /// <summary>Restarts the histories of the changed partitions behind this entry.</summary>
    private void DropHistories(ulong index)
    {
        foreach (var number in _runs.Select(run => run.Partition).Distinct())
        {
            if (_partitions.FindAny(number) is not { } partition)
                continue;
            HistoryOf(partition).RestartAfter(index + partition.Offset);
            _recent.Add(number, index);
            Listener?.OnChanged(number, index, index + partition.Offset, []);
        }
    }

    private static void AppendReceived(PartitionHistory history, ReadOnlySpan<byte> entries, long timeShift)
    {
        if (!entries.IsEmpty)
            Sometimes.Reached(Sometimes.HistoryMoved);
        using var changes = new PooledBuffer();
        for (var read = new ChangedEntries(entries); read.MoveNext();)
        {
            if (read.Changes.IsEmpty)
            {
                history.Skip(read.Revision, read.MoveNext() ? read.Revision : 0);
                continue;
            }

            changes.Clear();
            for (var keys = new ChangedKeys(read.Changes); keys.MoveNext();)
            {
                if (!keys.Header.IsExpiring)
                    changes.Write(keys.Encoded);
                else
                    ChangedKeys.WritePut(changes, keys.Key, keys.Header with { ExpireAt = Math.Max(1, keys.Header.ExpireAt + timeShift) },
                        keys.Value, keys.Events);
            }

            history.Append(read.Revision, changes.Span);
        }
    }

    private void Forget(uint partition)
    {
        _recent.Remove(partition);
        if (_histories.Remove(partition, out var history))
            history.Release();
    }
}
