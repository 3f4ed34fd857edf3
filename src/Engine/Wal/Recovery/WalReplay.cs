using RaftKv.Engine.Io;
using RaftKv.Engine.Wal.Format;
using RaftKv.Engine.Wal.Index;

namespace RaftKv.Engine.Wal.Recovery;

/// <summary>
/// Recovers a log: finds its segments, checks every frame and rebuilds the index. Zeroes a torn last write, and refuses damage.
/// </summary>
/// <remarks>
/// Frame n + 1 is written only after frame n is durable. So if the next frame is missing or not intact:
/// 1. An intact frame with a higher sequence number exists behind it: the missing frame was durable. Damage.
/// 2. The bytes in its place cannot come from a torn write (<see cref="WalScanner.IsCertainlyDamaged"/>): damage.
/// 3. Otherwise it was the last write, and it was never acknowledged: it is overwritten with zeros.
/// Damage is refused, unless <see cref="WalGroupsFile"/> is later than the last damaged frame: see <see cref="WalSalvage"/>.
/// Invariant: nothing is changed on disk before the whole log was read and found intact (LogDamageTests).
/// Invariant: a log is refused if its first needed segment is missing (LogDamageTests).
/// Invariant: everything that recovery returns is durable, even if the last sync of the previous process failed (KilledLogTests,
/// LogCrashes).
/// Invariant: the log is read only after the last write of the previous process has ended (DurableWritesTests).
/// </remarks>
internal sealed class WalReplay(IFileSystem files, string directory, WalOptions options, WalIdentity identity)
{
    /// <summary>Another process may use a segment for this long, for example one that was killed during a write.</summary>
    private static readonly TimeSpan MaxWaitForExclusiveUse = TimeSpan.FromSeconds(30);

    /// <summary>The damage. Frames up to <c>Through</c> are concerned; <see cref="ulong.MaxValue"/> if that is unknown.</summary>
    private readonly List<(ulong Segment, string Description, ulong Through)> _damage = [];
    private readonly List<WalScanner> _tail = [];
    private readonly List<string> _obsolete = [];
    private readonly WalSegmentLoader _loader = new(identity, options.Keys, options.StepBytes);

    /// <summary>Segments whose damaged header can be written again.</summary>
    private readonly List<WalSegment> _withNewHeader = [];

    /// <summary>Segments that exist only under their unfinished name. Nothing was ever written to them.</summary>
    private readonly SortedSet<ulong> _unfinished = [];

    /// <summary>Spare segments behind an unfinished one. They are prepared again later.</summary>
    private readonly List<WalSegment> _neverUsed = [];

    private ulong _firstNeeded;

    /// <summary>
    /// Position of the last frame, in the segment of the first scanner in <see cref="_tail"/>. Length 0 if there is no frame.
    /// </summary>
    private (long Offset, int Length) _lastFrame;

    /// <summary>Upper bound for the number of records in all segments that were ever written.</summary>
    private ulong _maxRecords;

    /// <summary>The recovered index. The log continues in its last segment.</summary>
    public WalIndex Index { get; private set; } = new();

    /// <summary>Prepared segments behind the last one of the index, in order.</summary>
    public List<WalSegment> Spares { get; } = [];

    /// <summary>
    /// True if segment 1 has only its unfinished name: the log was never written to, because an earlier start was killed.
    /// </summary>
    public bool IsNeverWritten => _unfinished.Contains(1);

    /// <summary>
    /// Null unless damaged frames were left out. Some of the recovered hard states and starts are then not in the log, and must be written again.
    /// </summary>
    public WalSalvage? Salvage { get; private set; }

    /// <summary>Describes the first damage that <see cref="Repair"/> removes; null if there is none.</summary>
    public string? RepairedDamage => _withNewHeader is [var first, ..] ? $"the header of {first.Path} is damaged" : null;

    /// <summary>Describes the first damage that was left out; null if there is none.</summary>
    public string? LeftOutDamage { get; private set; }

    /// <summary>Sequence number of the last intact frame.</summary>
    public ulong LastSequence { get; private set; }

    /// <summary>Bytes of the torn write that were overwritten.</summary>
    public long TornBytes { get; private set; }

    /// <summary>Reads the whole log. Changes nothing on disk.</summary>
    /// <exception cref="WalDamagedException">The log is damaged.</exception>
    public void Run()
    {
        var segments = OpenSegments();
        var largest = (ulong)segments.Select(s => s.Size).Append(options.SegmentSize).Max();
        _maxRecords = (segments.Count == 0 ? 0 : segments[^1].Number) * (largest / WalRecord.HeadSize);
        try
        {
            Replay(segments);
            // Damage in segments that are no longer needed is harmless. Read the rest again without them.
            if (_damage.Exists(d => d.Segment < _firstNeeded))
            {
                segments.FindAll(s => s.Number < _firstNeeded).ForEach(MarkObsolete);
                segments.RemoveAll(s => s.Number < _firstNeeded);
                Replay(segments);
            }

            if (_damage.Count > 0 || _withNewHeader.Count > 0)
                ConsultSavedGroups(segments);
            CheckGroups();
            if (_damage.Count > 0)
            {
                Sometimes.Reached(Sometimes.LogDamageFound);
                throw new WalDamagedException(
                    $"The write-ahead log is damaged: {_damage[0].Description} Nothing was changed.");
            }
        }
        catch
        {
            segments.ForEach(s => s.File.Dispose());
            throw;
        }
    }

    /// <summary>
    /// Makes the recovered log durable, zeroes a torn write and deletes files that are not needed. Call it after
    /// <see cref="Run"/>. The recovered bytes may be in the page cache only: after a failed sync or write-back, the
    /// kernel treats them as written, and the next sync succeeds without writing them. All frames but the last are
    /// proved by the frame behind them. So the last frame is written again, and segments without a frame are renamed
    /// again.
    /// </summary>
    public void Repair()
    {
        if (_lastFrame.Length > 0)
            _tail[0].RewriteFrame(_lastFrame.Offset, _lastFrame.Length);
        WriteHeaders();
        ZeroTornTail();
        foreach (var scanner in _tail)
            scanner.Segment.File.SyncData();
        RenameUnprovenSegments();
        _tail.Clear();
        foreach (var path in _obsolete.Concat(files.List(directory).Where(WalSegmentHeader.IsKeptName).Select(name => Path.Combine(directory, name))))
            files.DeleteFile(path);
        // Numbers behind the last segment must not disappear, whichever renames the disk keeps: a file with an
        // unfinished name shows that no segment was lost.
        foreach (var segment in _neverUsed)
            files.Rename(segment.Path, Path.Combine(directory, WalSegmentHeader.UnfinishedName(segment.Number)));
        foreach (var number in _unfinished.TakeWhile(n => Index.Segments.Count > 0 && n <= Index.Segments[^1].Number + (ulong)Spares.Count))
            files.DeleteFile(Path.Combine(directory, WalSegmentHeader.UnfinishedName(number)));
        files.DeleteFile(Path.Combine(directory, WalSegmentHeader.FreshName));
        files.DeleteFile(Path.Combine(directory, WalSegmentHeader.CutName));
        files.SyncDirectory(directory);
    }

    /// <summary>
    /// Makes the names of segments durable that no frame proves. If the process is killed in between, a segment keeps
    /// its unfinished name, and the next start prepares it again.
    /// </summary>
    private void RenameUnprovenSegments()
    {
        foreach (var segment in LastSequence == 0 ? Index.Segments.Concat(Spares) : Spares)
        {
            var unfinished = Path.Combine(directory, WalSegmentHeader.UnfinishedName(segment.Number));
            files.Rename(segment.Path, unfinished);
            files.SyncDirectory(directory);
            files.Rename(unfinished, segment.Path);
            files.SyncDirectory(directory);
        }
    }

    /// <summary>
    /// Replaces damaged headers. An encrypted spare segment can get another key, which must not stay in the page cache only. So after a failed
    /// sync, the file <see cref="WalSegmentHeader.CutName"/> tells the next process to write such headers again.
    /// </summary>
    private void WriteHeaders()
    {
        var mark = Path.Combine(directory, WalSegmentHeader.CutName);
        if (_withNewHeader.Count == 0 && !files.FileExists(mark))
            return;
        var unused = _tail.Select(scanner => scanner.Segment).Where(s => s is { Cipher: not null, End: WalSegmentHeader.Size }).ToList();
        if (unused.Exists(_withNewHeader.Contains))
        {
            files.Open(mark, OpenMode.OpenOrCreate).Dispose();
            files.SyncDirectory(directory);
        }

        foreach (var segment in _withNewHeader.Union(unused))
            segment.File.WriteDurably(0, segment.Header);
    }

    /// <summary>
    /// Zeroes the torn write behind the last frame. If the sync of the zeros fails, the next process reads zeros
    /// although the disk still has the torn write. The file <see cref="WalSegmentHeader.CutName"/> tells that process
    /// to write the zeros again. The file is durable before the first zero is written.
    /// </summary>
    private void ZeroTornTail()
    {
        var mark = Path.Combine(directory, WalSegmentHeader.CutName);
        var isMarked = files.FileExists(mark);
        foreach (var scanner in _tail)
        {
            var end = isMarked ? scanner.Segment.Size : scanner.TornEnd;
            if (end <= scanner.Position)
                continue;
            Sometimes.Reached(Sometimes.TornTailDropped);
            if (!isMarked)
            {
                files.Open(mark, OpenMode.OpenOrCreate).Dispose();
                files.SyncDirectory(directory);
                TornBytes += end - scanner.Position;
            }

            scanner.WriteZeros(end);
        }
    }

    /// <summary>
    /// Reads the log again without its damaged frames, if the terms, votes and last entries of all groups are known from a later time.
    /// </summary>
    private void ConsultSavedGroups(List<WalSegment> segments)
    {
        if (WalGroupsFile.Read(files, directory, identity, options.Keys) is not { } groups)
            return;
        if (groups.Sequence > LastSequence)
            _damage.Add((segments[^1].Number, $"the batches behind {LastSequence} are missing.", ulong.MaxValue));
        if (_damage.Count == 0 || _damage.Exists(d => d.Through > groups.Sequence))
            return;
        Sometimes.Reached(Sometimes.LogDamageLeftOut);
        (Salvage, LeftOutDamage) = (new WalSalvage(groups.Sequence, groups.Records), _damage[0].Description.TrimEnd('.'));
        Replay(segments);
        Salvage.Complete(Index, _firstNeeded);
        _damage.RemoveAll(d => d.Through <= groups.Sequence);
    }

    private List<WalSegment> OpenSegments()
    {
        var numbers = new List<ulong>();
        foreach (var name in files.List(directory))
        {
            if (WalSegmentHeader.TryParseName(name, out var number))
                numbers.Add(number);
            else if (WalSegmentHeader.TryParseUnfinishedName(name, out number))
                _unfinished.Add(number);
        }

        numbers.Sort();
        var segments = new List<WalSegment>();
        foreach (var number in numbers)
        {
            var path = Path.Combine(directory, WalSegmentHeader.FileName(number));
            var file = files.Open(path, OpenMode.Existing);
            // The last write of a killed process may still be under way. Reading before it ends would miss it.
            file.WaitForExclusiveUse(MaxWaitForExclusiveUse);
            segments.Add(new WalSegment(number, path, file, file.Length, WalSegmentHeader.Seed(identity, number)));
        }

        SkipSparesBehindUnfinished(segments);
        // Only the last run of consecutive numbers can be the log. The last frame tells whether the run is complete.
        for (var i = segments.Count - 2; i >= 0; i--)
        {
            if (segments[i].Number + 1 == segments[i + 1].Number)
                continue;
            segments.GetRange(0, i + 1).ForEach(MarkObsolete);
            segments.RemoveRange(0, i + 1);
            break;
        }

        return segments;
    }

    /// <summary>
    /// Removes spare segments behind an unfinished one from the list. A killed start or a power cut during renames
    /// can leave them. If such a segment has a frame, it was part of the log, and the missing one is a loss.
    /// </summary>
    private void SkipSparesBehindUnfinished(List<WalSegment> segments)
    {
        var first = segments.FindIndex(s => _unfinished.Contains(s.Number - 1) && !segments.Exists(before => before.Number == s.Number - 1));
        if (first < 0
            || segments.Skip(first).Any(s => _loader.Load(s) is not { } scanner || scanner.TryReadFrame(out _) || scanner.SkipToNextFrame()))
            return;
        Sometimes.Reached(Sometimes.SpareBehindUnfinishedSegment);
        _neverUsed.AddRange(segments.Skip(first));
        _neverUsed.ForEach(s => s.File.Dispose());
        segments.RemoveRange(first, segments.Count - first);
    }

    private void MarkObsolete(WalSegment segment)
    {
        _obsolete.Add(segment.Path);
        segment.File.Dispose();
    }

    private void Replay(List<WalSegment> segments)
    {
        Index = new WalIndex();
        Spares.Clear();
        _damage.Clear();
        _withNewHeader.Clear();
        _tail.Clear();
        LastSequence = 0;
        _firstNeeded = 0;
        _lastFrame = default;

        // The last segment in which a frame was found.
        WalSegment? last = null;
        (ulong Segment, long Offset)? hole = null;
        (ulong Segment, string Description, ulong Through)? doubt = null;
        var isSpare = false;
        foreach (var segment in segments)
        {
            segment.End = WalSegmentHeader.Size;
            segment.LiveRecords = segment.LiveBytes = 0;
            segment.ClearFrames();
            var scanner = _loader.Load(segment, followsSpare: isSpare);
            isSpare = false;
            if (scanner is { HasNewHeader: true })
                _withNewHeader.Add(segment);
            if (scanner is null)
            {
                hole ??= (segment.Number, 0);
                doubt ??= (segment.Number, $"segment {segment.Number} has no valid header.", ulong.MaxValue);
            }

            var inSegment = 0;
            while (scanner is not null)
            {
                if (!scanner.TryReadFrame(out var header))
                {
                    hole ??= (segment.Number, scanner.Position);
                    if (scanner.IsCertainlyDamaged())
                    {
                        doubt ??= (segment.Number,
                            $"the batch at offset {scanner.Position} of segment {segment.Number} was written whole and does not match its checksum.",
                            ulong.MaxValue);
                    }

                    if (!scanner.SkipToNextFrame())
                        break;
                    // Any later frame in this segment proves that the missing one was durable.
                    continue;
                }

                var due = LastSequence + 1;
                var first = last is null;
                if (first ? segment.Number == 1 && header.Sequence != 1 || hole is not null : header.Sequence != due)
                    AddDamage(hole ?? (segment.Number, scanner.Position - header.FrameSize), first ? 0 : due, header.Sequence - 1);
                hole = null;
                doubt = null;
                while (last is null || last.Number < segment.Number)
                    last = AddNextSegment(segments, last);
                segment.AddFrame(scanner.Position - header.FrameSize);
                ApplyFrame(scanner, header);
                segment.End = scanner.Position;
                _lastFrame = (scanner.Position - header.FrameSize, (int)header.FrameSize);
                inSegment++;
            }

            // A frame proves everything before it.
            if (inSegment > 0)
                _tail.Clear();
            if (scanner is null)
                continue;
            _tail.Add(scanner);
            if (scanner.IsKeyLost)
            {
                AddDamage(segment.Number, $"segment {segment.Number} has no valid header.", inSegment > 0 ? LastSequence : ulong.MaxValue);
                // The next frame needs another segment.
                segment.End = segment.Size;
            }

            isSpare = inSegment == 0 && scanner.TornEnd == scanner.Position;
        }

        FinishTail(segments, last, doubt);
    }

    /// <summary>Adds the next segment to the index.</summary>
    private WalSegment AddNextSegment(List<WalSegment> segments, WalSegment? last)
    {
        var next = segments[last is null ? 0 : segments.IndexOf(last) + 1];
        Index.AddSegment(next);
        return next;
    }

    private void FinishTail(List<WalSegment> segments, WalSegment? last, (ulong Segment, string Description, ulong Through)? doubt)
    {
        if (doubt is { } damage)
            _damage.Add(damage);
        if (segments.Count == 0)
            return;
        if (last is null)
        {
            if (segments[0].Number is not 1 and var number)
                _damage.Add((number, $"segment {number} is the first one, and no segment has a frame.", ulong.MaxValue));
            last = AddNextSegment(segments, null);
        }
        else if (segments[0].Number > Math.Max(_firstNeeded, 1))
        {
            _damage.Add((_firstNeeded, $"segments {_firstNeeded} to {segments[0].Number - 1} are missing.", ulong.MaxValue));
        }

        Spares.AddRange(segments.Where(s => s.Number > last.Number));
    }

    private void ApplyFrame(WalScanner scanner, in WalFrameHeader header)
    {
        LastSequence = header.Sequence;
        _firstNeeded = header.FirstSegment;
        if (scanner.IsKeyLost)
            return;
        var body = scanner.Body;
        var offset = 0;
        for (var i = 0; i < header.Records; i++)
        {
            var record = offset + WalRecord.HeadSize <= body.Length ? WalRecord.Decode(body[offset..]) : default;
            if (record.Type is < WalRecordType.Entry or > WalRecordType.Copy
                || record.Length < 0 || offset + record.Size > body.Length || !IsPlausible(record))
            {
                throw new WalDamagedException(
                    $"The write-ahead log is damaged: the record at offset {scanner.BodyOffset + offset} of segment {scanner.Segment.Number} "
                    + "is invalid.");
            }

            Salvage?.OnRecord(Index, header.Sequence, record);
            Index.Apply(record, scanner.Segment, scanner.BodyOffset + offset);
            offset += (int)record.Size;
        }
    }

    /// <summary>
    /// Returns false if the index of an entry is too far from the other entries of its group. All entries in between were in the
    /// log once, so the distance cannot exceed the number of records that fit into the log. Without this check, a wrong record
    /// could reserve any amount of memory.
    /// </summary>
    private bool IsPlausible(in WalRecord record)
    {
        if (record.Type is not (WalRecordType.Entry or WalRecordType.Copy) || !Index.TryGet(record.Group, out var group) || group.Entries.Count == 0)
            return true;
        var entries = group.Entries;
        var distance = record.Index > entries.Last ? record.Index - entries.Last : entries.First > record.Index ? entries.First - record.Index : 0;
        return distance <= _maxRecords;
    }

    private void AddDamage((ulong Segment, long Offset) at, ulong from, ulong through)
    {
        var what = from == 0 ? $"batches before {through + 1}" : from >= through ? $"batch {from}" : $"batches {from} to {through}";
        AddDamage(at.Segment, $"{what} at offset {at.Offset} of segment {at.Segment} cannot be read, although later ones can.",
            // A misplaced copy of an earlier frame stands where the due one should be.
            Math.Max(from, through));
    }

    /// <summary>Notes damaged frames. They may have changed any group, so the frames behind them are replayed without the earlier ones.</summary>
    private void AddDamage(ulong segment, string description, ulong through)
    {
        _damage.Add((segment, description, through));
        var before = Index.RemoveGroups();
        Salvage?.AddRun(before);
    }

    /// <summary>Finds groups with missing entries.</summary>
    private void CheckGroups()
    {
        foreach (var group in Index.Groups)
        {
            var whole = group.Entries.Count == 0 || group.Entries.First == group.Start + 1;
            for (var i = 0; whole && i < group.Entries.Count; i++)
                whole = !group.Entries[group.Entries.First + (ulong)i].IsHole;
            if (!whole)
            {
                _damage.Add((Index.Segments[0].Number,
                    $"group {group.Group} lacks entries between {group.Start + 1} and {group.Last}, although no batch is missing.", ulong.MaxValue));
            }
        }
    }
}
