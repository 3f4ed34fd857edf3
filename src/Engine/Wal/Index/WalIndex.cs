using System.Diagnostics.CodeAnalysis;
using RaftKv.Engine.Wal.Format;

namespace RaftKv.Engine.Wal.Index;

/// <summary>
/// Index of the log in memory: the groups, the locations of their entries, and the live records of each segment. The writing thread
/// changes it, and any thread reads it.
/// <see cref="Gate"/> guards it. The lock is taken once for each frame and each read, and never held during I/O.
/// </summary>
/// <remarks>
/// Invariant: LiveRecords of a segment counts the entries, latest hard states and latest starts in it
/// (LogCompactionTests, by LiveRecordCheck).
/// Invariant: segments are consecutive and removed only at the front. So a record stays at least as long as the records that it
/// replaces, and a replay from any segment up to the first needed one gives the same groups (LogCompactionTests).
/// </remarks>
internal sealed class WalIndex
{
    private readonly Dictionary<uint, WalGroupLog> _groups = [];
    private readonly List<WalSegment> _segments = [];
    private readonly WalEntryBlocks _blocks = new();

    /// <summary>New groups of the frame that is being written.</summary>
    private readonly Dictionary<uint, WalGroupLog> _staged = [];

    /// <summary>Number of the last segment in which a reader has found damage; 0 for none.</summary>
    private ulong _damagedThrough;

    public Lock Gate { get; } = new();

    public IReadOnlyCollection<WalGroupLog> Groups => _groups.Values;

    public IReadOnlyList<WalSegment> Segments => _segments;

    /// <summary>Bytes of all live records.</summary>
    public long LiveBytes { get; private set; }

    public long SegmentBytes { get; private set; }

    /// <summary>Memory for the locations of entries.</summary>
    public long MemoryBytes => _blocks.Bytes + _groups.Values.Sum(static group => group.Entries.Bytes);

    /// <summary>Sequence number of the last frame in the index.</summary>
    public ulong Sequence { get; set; }

    /// <summary>Called on any thread, outside the lock, when a reader has found damage.</summary>
    public Action? OnDamaged { get; set; }

    /// <summary>True if a segment of the log is known to be damaged.</summary>
    public bool IsDamaged => Volatile.Read(ref _damagedThrough) >= _segments[0].Number;

    /// <summary>True if the last segment is known to be damaged.</summary>
    public bool IsLastDamaged => Volatile.Read(ref _damagedThrough) >= _segments[^1].Number;

    /// <summary>Number of the first segment with a live record, or of the last segment.</summary>
    public ulong FirstNeeded
    {
        get
        {
            foreach (var segment in _segments)
            {
                if (segment.LiveRecords > 0)
                    return segment.Number;
            }

            return _segments[^1].Number;
        }
    }

    public bool TryGet(uint group, [MaybeNullWhen(false)] out WalGroupLog log) => _groups.TryGetValue(group, out log);

    public WalSegment GetSegment(ulong number) => _segments[(int)(number - _segments[0].Number)];

    public void AddSegment(WalSegment segment)
    {
        Invariant.That(_segments.Count == 0 || segment.Number == _segments[^1].Number + 1, $"segment {segment.Number} does not follow the last one");
        _segments.Add(segment);
        SegmentBytes += segment.Size;
    }

    public void RemoveBefore(ulong first, List<WalSegment> removed)
    {
        while (_segments[0].Number < first)
        {
            Invariant.That(_segments[0].LiveRecords == 0, $"segment {_segments[0].Number} still holds {_segments[0].LiveRecords} live records");
            SegmentBytes -= _segments[0].Size;
            removed.Add(_segments[0]);
            _segments.RemoveAt(0);
        }
    }

    /// <summary>Notes that a durable part of a segment cannot be read or has changed. Any thread.</summary>
    public void AddDamage(WalSegment segment)
    {
        lock (Gate)
            _damagedThrough = Math.Max(_damagedThrough, segment.Number);
        OnDamaged?.Invoke();
    }

    /// <summary>
    /// Returns the group for the check of a frame, with its staged values initialized. New groups are kept apart
    /// until the frame is durable. For the writing thread.
    /// </summary>
    public WalGroupLog StageGroup(uint group, ulong check)
    {
        if (!_groups.TryGetValue(group, out var log) && !_staged.TryGetValue(group, out log))
            _staged.Add(group, log = new WalGroupLog(group, _blocks));
        if (log.StagedFor != check)
            (log.StagedFor, log.StagedStart, log.StagedLast) = (check, log.Start, log.Last);
        return log;
    }

    /// <summary>Discards the groups that were staged for a frame.</summary>
    public void ClearStaged() => _staged.Clear();

    /// <summary>Removes and returns all groups. For recovery, when it meets damaged frames that may have changed any of them.</summary>
    public Dictionary<uint, WalGroupLog> RemoveGroups()
    {
        var removed = new Dictionary<uint, WalGroupLog>(_groups);
        _groups.Clear();
        _segments.ForEach(segment => segment.LiveRecords = segment.LiveBytes = 0);
        LiveBytes = 0;
        return removed;
    }

    /// <summary>Adds a missing entry that recovery has found before damaged frames.</summary>
    public void AddRecoveredEntry(WalGroupLog group, ulong index, in WalEntryLocation location)
    {
        group.Entries.Set(index, location);
        group.OldestSegment = Math.Min(group.OldestSegment, location.Segment);
        CountLive(GetSegment(location.Segment), location.Size);
    }

    /// <summary>Lets a group begin behind a damaged entry. The last segment counts the start until it is written.</summary>
    /// <param name="term">Term of that entry; null if it is unknown.</param>
    public void SetRecoveredStart(WalGroupLog group, ulong index, ulong? term)
    {
        Apply(new WalRecord(WalRecordType.Start, 0, group.Group, index, term ?? 0, 0, 0), _segments[^1], 0);
        group.IsStartTermLost = term is null;
    }

    /// <summary>
    /// Adds the records of a durable batch. <paramref name="offset"/> is the position of its first record in the segment.
    /// </summary>
    public void Apply(ReadOnlySpan<byte> records, WalSegment segment, long offset)
    {
        for (var i = 0; i < records.Length;)
        {
            var record = WalRecord.Decode(records[i..]);
            Apply(record, segment, offset + i);
            i += (int)record.Size;
        }
    }

    /// <summary>Adds one durable record. <paramref name="offset"/> is its position in the segment.</summary>
    public void Apply(in WalRecord record, WalSegment segment, long offset)
    {
        if (record.Type == WalRecordType.Remove)
        {
            if (_groups.Remove(record.Group, out var removed))
            {
                DropAllEntries(removed);
                DropHardState(removed);
                DropStart(removed);
            }

            return;
        }

        if (!_groups.TryGetValue(record.Group, out var group))
        {
            if (!_staged.Remove(record.Group, out group))
                group = new WalGroupLog(record.Group, _blocks);
            group.OldestSegment = segment.Number;
            _groups.Add(record.Group, group);
        }

        switch (record.Type)
        {
            // The start of a log never moves back, except after a recovery that could not read a later start. That frame may be readable
            // again, and the records behind it can concern earlier entries.
            case WalRecordType.Entry when record.Index <= group.Start:
                Apply(record with { Type = WalRecordType.Reset }, segment, offset);
                break;
            case WalRecordType.Copy when record.Index <= group.Start:
            case WalRecordType.Start when record.Index < group.Start:
                break;
            case WalRecordType.Entry:
                DropEntriesFrom(group, record.Index);
                SetLocation(group, record, segment, offset);
                break;
            case WalRecordType.Copy:
                if (group.Entries.Contains(record.Index) && !group.Entries[record.Index].IsHole)
                    UncountEntry(group.Entries[record.Index]);
                SetLocation(group, record, segment, offset);
                break;
            case WalRecordType.HardState:
                DropHardState(group);
                (group.Term, group.Vote, group.Replica) = (record.Term, record.Index, (ulong)record.Timestamp);
                group.HardStateSegment = segment.Number;
                CountLive(segment, WalRecord.SizeOf(0));
                break;
            case WalRecordType.Start or WalRecordType.Reset:
                DropStart(group);
                if (record.Type == WalRecordType.Reset)
                    DropAllEntries(group);
                else
                    DropEntriesThrough(group, record.Index);
                (group.Start, group.StartTerm, group.StartSegment) = (record.Index, record.Term, segment.Number);
                CountLive(segment, WalRecord.SizeOf(0));
                break;
            default:
                Invariant.That(false, $"record type {record.Type} is not known");
                break;
        }
    }

    private void SetLocation(WalGroupLog group, in WalRecord record, WalSegment segment, long offset)
    {
        group.Entries.Set(record.Index, new WalEntryLocation(record.Term, (uint)segment.Number, (uint)offset, record.Length, record.Kind));
        CountLive(segment, record.Size);
    }

    private void CountLive(WalSegment segment, long bytes)
    {
        segment.LiveRecords++;
        segment.LiveBytes += bytes;
        LiveBytes += bytes;
    }

    private void UncountLive(ulong number, long bytes, int records = 1)
    {
        var segment = GetSegment(number);
        segment.LiveRecords -= records;
        segment.LiveBytes -= bytes;
        LiveBytes -= bytes;
        Invariant.That(segment.LiveRecords >= 0, $"segment {number} has a negative number of live records");
    }

    private void UncountEntry(in WalEntryLocation entry) => UncountLive(entry.Segment, entry.Size);

    private void DropEntriesFrom(WalGroupLog group, ulong index)
    {
        while (group.Entries.Count > 0 && group.Entries.Last >= index)
        {
            UncountEntry(group.Entries[group.Entries.Last]);
            group.Entries.RemoveLast();
        }
    }

    private void DropEntriesThrough(WalGroupLog group, ulong index)
    {
        while (group.Entries.Count > 0 && group.Entries.First <= index)
        {
            var (segment, records, bytes) = group.Entries.RemoveFirst(index);
            UncountLive(segment, bytes, records);
        }
    }

    private void DropAllEntries(WalGroupLog group) => DropEntriesThrough(group, ulong.MaxValue);

    private void DropHardState(WalGroupLog group)
    {
        if (group.HardStateSegment != 0)
            UncountLive(group.HardStateSegment, WalRecord.SizeOf(0));
        group.HardStateSegment = 0;
    }

    private void DropStart(WalGroupLog group)
    {
        if (group.StartSegment != 0)
            UncountLive(group.StartSegment, WalRecord.SizeOf(0));
        group.StartSegment = 0;
    }
}
