using RaftKv.Engine.Io;
using RaftKv.Engine.Wal.Compaction;
using RaftKv.Engine.Wal.Format;
using RaftKv.Engine.Wal.Index;
using RaftKv.Engine.Wal.Read;
using RaftKv.Engine.Wal.Recovery;
using RaftKv.Engine.Wal.Write;

namespace RaftKv.Engine.Wal.Log;

/// <summary>
/// The durable log of a node, shared by all groups of all shards. Its files are segments. A segment holds frames, and a frame holds
/// records. One thread at a time writes, seals and compacts: the writing thread. Any thread can read. The design is described in docs/inside/log.md.
/// </summary>
/// <remarks>
/// A sync covers one frame, not one for each batch, so recovery need not decide which of several unsynced frames arrived. Long frames are synced in
/// parts to show progress: longer timeouts would keep a leader on a dead disk for seconds.
/// Invariant: frame n + 1 is written only after frame n is durable, so an intact frame proves all earlier frames (LogCrashes).
/// Invariant: the index describes durable records only: it changes after the sync (LogCrashes).
/// Invariant: the log writes nothing after a failed write or sync (WriteAheadLogTests).
/// Invariant: a segment leaves the log only after a durable frame has announced it, so recovery can tell a dropped
/// segment from a lost one (LogDamageTests).
/// </remarks>
public sealed class WriteAheadLog : IDisposable
{
    /// <summary>The groups are saved after this many <see cref="WalOptions.StepBytes"/>.</summary>
    private const int SavedSteps = 4;

    /// <summary>Format of the log's segments.</summary>
    public static readonly FileFormat Format = WalSegmentHeader.Format;

    private readonly IFileSystem _files;
    private readonly string _directory;
    private readonly WalIdentity _identity;
    private readonly WalOptions _options;
    private readonly WalIndex _index;
    private readonly WalSegmentAllocator _allocator;
    private readonly WalFrameEncoder _encoder;
    private readonly WalReader _reader;
    private readonly WalCompactor _compactor;
    private readonly WalActivity? _activity;
    private readonly long _compactAbove;
    private readonly WalBatch _empty = new();
    private readonly List<WalSegment> _removed = [];
    private readonly List<(uint Group, ulong Index)> _entriesToRestore;

    private WalSegment _current;
    private ulong _sequence;
    private ulong _announcedFirst;
    private bool _isSealed = true;
    private (int Length, ulong FirstNeeded) _inFlight;
    private long _frames;
    private long _bytes;
    private long _syncedParts;

    // True if recovery has left out damaged frames, until the records that they had are written again.
    private bool _mustRestore;

    // Value of _bytes when the groups were last saved.
    private long _savedAt;
    private WalFailedException? _failure;

    private WriteAheadLog(
        IFileSystem files, string directory, WalOptions options, WalIdentity identity, WalReplay replay, WalSegmentAllocator allocator)
    {
        (_files, _directory, _options, _identity) = (files, directory, options, identity);
        _index = replay.Index;
        _allocator = allocator;
        _index.Sequence = _sequence = replay.LastSequence;
        (_mustRestore, _entriesToRestore) = (replay.Salvage is not null, replay.Salvage?.EntriesToCopy ?? []);
        if (_index.Segments.Count == 0)
            _index.AddSegment(_allocator.TakeSegment(0, mayUseReserve: true));
        _current = _index.Segments[^1];
        _announcedFirst = _index.Segments[0].Number;
        _encoder = new WalFrameEncoder(_index, options.MaxFrameBytes);
        _activity = options.MinSegmentSize is null ? null : new WalActivity(options);
        _reader = new WalReader(_index);
        _compactAbove = Math.Max(Math.Min(options.RewriteAboveBytes, allocator.FreeBytes / 8), 4L * options.SegmentSize);
        _compactor = new WalCompactor(_index, options.MinSegmentSize is null ? _compactAbove : null, options.StepBytes);
        Recovery = WalRecoveryReport.Describe(replay);
    }

    /// <summary>The groups that <see cref="Open"/> found.</summary>
    public WalRecovery Recovery { get; private set; }

    /// <summary>Memory for the locations of entries, and for building frames. Checkpoints lower it. Any thread.</summary>
    public long MemoryBytes
    {
        get
        {
            lock (_index.Gate)
                return _index.MemoryBytes + _encoder.MemoryBytes;
        }
    }

    /// <summary>True if <see cref="Compact"/> has work. For the writing thread.</summary>
    public bool NeedsCompaction => !_mustRestore && _compactor.IsNeeded(IsDiskTight);

    /// <summary>True if <see cref="Seal"/> has work. For the writing thread.</summary>
    internal bool NeedsSeal => !_isSealed || _index.FirstNeeded != _announcedFirst || MustLeaveSegment;

    /// <summary>
    /// True if <see cref="Compact"/> needs no disk read. Otherwise <see cref="RunBackgroundStep"/> reads first; this
    /// property requests the read.
    /// </summary>
    internal bool IsCompactionReady => _compactor.EnsureRead();

    /// <summary>Number of parts of frames and of spare segments that were synced. Any thread.</summary>
    internal long SyncedParts => Volatile.Read(ref _syncedParts) + _allocator.ZeroedParts;

    /// <summary>Monotonic nanoseconds from <see cref="WalOptions.Clock"/>.</summary>
    internal long Now => _options.Clock();

    internal WalStatistics Statistics => new(_frames, _bytes, _index.Segments.Count, _allocator.ReadyCount, _compactor.CopiedBytes);

    internal WalIndex Index => _index;

    /// <summary>True if no further batch comes. The log then counts as quiet.</summary>
    internal bool IsClosing { get; set; }

    /// <summary>Called by the writing thread when <see cref="RunBackgroundStep"/> has work again.</summary>
    internal Action? OnBackgroundWork
    {
        set => _allocator.OnWorkAvailable = _compactor.OnReadNeeded = value;
    }

    /// <summary>
    /// True from the moment at which a reader has found damage until the damaged segments have left the log. They leave when checkpoints
    /// contain their entries. Any thread.
    /// </summary>
    public bool IsDamaged
    {
        get
        {
            lock (_index.Gate)
                return _index.IsDamaged;
        }
    }

    /// <summary>Called on any thread when a reader has found damage.</summary>
    public Action? OnDamaged
    {
        set => _index.OnDamaged = value;
    }

    /// <summary>True if the current segment is damaged or oversized, and another one is ready.</summary>
    private bool MustLeaveSegment => (_index.IsLastDamaged || IsOversized) && _allocator.ReadyCount > 1;

    /// <summary>True if a load has left a long segment to a quiet log. The short reserve could not take its further records.</summary>
    private bool IsOversized => _current.Size > _allocator.QuietSize;

    /// <summary>
    /// True if less space is free than the segments of idle groups may occupy.
    /// The store on the same disk refuses writes while two segments still fit. Then nothing new reaches the log, so
    /// the log must not wait for a full disk.
    /// </summary>
    private bool IsDiskTight => _allocator.IsDiskFull || _allocator.FreeBytes < _compactAbove;

    /// <summary>
    /// Opens the log in a directory. Creates the directory and the log if they are missing and
    /// <see cref="WalOptions.CreateIfMissing"/> is set.
    /// </summary>
    /// <exception cref="WalDamagedException">Durable bytes are missing or changed.</exception>
    /// <exception cref="WalForeignDataException">The log belongs to another cluster or node.</exception>
    /// <exception cref="UnsupportedFormatException">The log has a later format.</exception>
    /// <exception cref="DiskFullException">There is no space for the first segment.</exception>
    /// <exception cref="IOException">The disk failed.</exception>
    public static WriteAheadLog Open(IFileSystem files, string directory, WalOptions options, WalIdentity identity)
    {
        ArgumentNullException.ThrowIfNull(files);
        ArgumentNullException.ThrowIfNull(options);
        if (!files.DirectoryExists(directory))
        {
            if (!options.CreateIfMissing)
                throw Missing(directory, "missing");
            files.CreateDirectory(directory);
        }

        // Also for an existing directory: the process that created it may have been killed before this sync.
        files.SyncDirectory(Path.GetDirectoryName(Path.GetFullPath(directory)) ?? directory);
        var replay = new WalReplay(files, directory, options, identity);
        replay.Run();
        if (replay.Index.Segments.Count == 0 && !options.CreateIfMissing && !replay.IsNeverWritten)
            throw Missing(directory, "empty");
        replay.Repair();
        var next = replay.Index.Segments.Count == 0 ? 1 : replay.Index.Segments[^1].Number + 1;
        var allocator = new WalSegmentAllocator(files, directory, options, identity, next, replay.Spares, replay.Index);
        return new WriteAheadLog(files, directory, options, identity, replay, allocator);
    }

    /// <summary>True if the directory has an encrypted segment.</summary>
    /// <exception cref="IOException">The disk failed.</exception>
    public static bool IsEncrypted(IFileSystem files, string directory)
    {
        ArgumentNullException.ThrowIfNull(files);
        return files.DirectoryExists(directory)
            && files.List(directory).Where(Format.IsOf).Any(name => WalSegmentHeader.IsEncrypted(files, Path.Combine(directory, name)));
    }

    /// <summary>
    /// Appends entries of a group to <paramref name="into"/>, from <paramref name="first"/> to <paramref name="last"/>, with payloads of up
    /// to <paramref name="maxBytes"/> in total. Returns at least one entry. Verifies the checksum of each entry and allocates its payload.
    /// Any thread, also during a write.
    /// </summary>
    /// <exception cref="ArgumentOutOfRangeException">The log does not hold all of these entries.</exception>
    /// <exception cref="WalDamagedException">An entry has changed since it was written.</exception>
    /// <exception cref="IOException">The disk failed.</exception>
    public void Read(uint group, ulong first, ulong last, long maxBytes, List<WalEntry> into) => _reader.Read(group, first, last, maxBytes, into);

    /// <summary>Reads headers and durable frames again from the disk, part by part, to find damage. Any thread.</summary>
    public IEnumerable<RereadPart> Reread() => new WalRereader(_index, _allocator.GetReady, _allocator.TryRequestRepair).Read();

    /// <summary>
    /// Completes and returns a group with <see cref="WalRecoveredGroup.IsStartTermLost"/>. If the group's checkpoint ends right before its first
    /// entry, the checkpoint supplies the term. Otherwise that entry becomes the start, as it does at the first write without this call.
    /// </summary>
    public WalRecoveredGroup ResolveStart(uint group, ulong checkpointIndex, ulong checkpointTerm)
    {
        lock (_index.Gate)
        {
            if (_index.TryGet(group, out var log) && log.IsStartTermLost)
            {
                var firstTerm = log.Entries[log.Start + 1].Term;
                // A checkpoint with a later term is a snapshot that has replaced these entries.
                if (checkpointIndex == log.Start && checkpointTerm <= firstTerm)
                    _index.SetRecoveredStart(log, log.Start, checkpointTerm);
                else
                    _index.SetRecoveredStart(log, log.Start + 1, firstTerm);
                var groups = new Dictionary<uint, WalRecoveredGroup>(Recovery.Groups) { [group] = WalRecoveryReport.Describe(log) };
                Recovery = Recovery with { Groups = groups };
            }

            return Recovery.Groups[group];
        }
    }

    /// <summary>
    /// Makes batches durable with one frame and returns their number, at least one. A frame ends at the end of its segment or at
    /// <see cref="WalOptions.MaxFrameBytes"/>.
    /// After a crash, all batches of the frame are there or none.
    /// </summary>
    /// <exception cref="DiskFullException">The first batch needs a new segment, and there is no space for one.
    /// Nothing has changed; the caller may try again.</exception>
    /// <exception cref="WalFailedException">The disk failed in this call or earlier. The node must end.</exception>
    public int Write(ReadOnlySpan<WalBatch> batches)
    {
        if (_mustRestore)
            RestoreGroups();
        var count = MakeRoom(batches, mayWait: true, out var bodyLength);
        var firstNeeded = _index.FirstNeeded;
        var frame = _encoder.Encode(batches[..count], bodyLength, _sequence + 1, _current, firstNeeded);
        try
        {
            // Long frames are synced in parts, so that a slow disk can be distinguished from one that hangs. Parts
            // are whole sectors: recovery treats a partly written frame as torn.
            var partLength = Math.Max(WalFrameHeader.Sector, _options.StepBytes & -WalFrameHeader.Sector);
            for (var from = 0; from < frame.Length; from += partLength)
            {
                _current.File.Write(_current.End + from, frame.Slice(from, Math.Min(partLength, frame.Length - from)));
                _current.File.SyncData();
                Volatile.Write(ref _syncedParts, _syncedParts + 1);
            }
        }
        catch (Exception e)
        {
            var failure = Fail($"A write to {_current.Path} failed.", e);
            if (e is IOException)
                throw failure;
            throw;
        }

        Publish(batches[..count], frame.Length, firstNeeded);
        return count;
    }

    /// <summary>Makes one batch durable.</summary>
    /// <inheritdoc cref="Write(ReadOnlySpan{WalBatch})"/>
    public void Write(WalBatch batch) => Write([batch]);

    /// <summary>
    /// Starts a write like <see cref="Write(ReadOnlySpan{WalBatch})"/> and returns at once. The log owns the batches
    /// until <paramref name="done"/> is called; the next call to the log must be <see cref="EndWrite"/>.
    /// False if the file does not support such writes, or if no segment is ready: this method never waits for a disk.
    /// </summary>
    /// <param name="count">Number of batches in the frame. Set before the write begins, because another thread may notice its end.</param>
    /// <inheritdoc cref="Write(ReadOnlySpan{WalBatch})"/>
    internal bool TryBeginWrite(ReadOnlySpan<WalBatch> batches, DurableWrites writes, Action<IOException?> done, out int count)
    {
        var bodyLength = 0;
        count = _mustRestore ? 0 : MakeRoom(batches, mayWait: false, out bodyLength);
        if (count == 0)
            return false;
        var firstNeeded = _index.FirstNeeded;
        var frame = _encoder.Encode(batches[..count], bodyLength, _sequence + 1, _current, firstNeeded);
        _inFlight = (frame.Length, firstNeeded);
        return _current.File.TryBeginDurableWrite(writes, _current.End, frame, done);
    }

    /// <summary>Completes the write that <see cref="TryBeginWrite"/> has started.</summary>
    /// <exception cref="WalFailedException">The write has failed. The node must end.</exception>
    internal void EndWrite(ReadOnlySpan<WalBatch> batches, IOException? failure)
    {
        if (failure is not null)
            throw Fail($"A write to {_current.Path} failed.", failure);
        Publish(batches, _inFlight.Length, _inFlight.FirstNeeded);
    }

    /// <summary>
    /// Writes an empty frame, unless the last frame is empty already. False if there was nothing to do. To be called
    /// when no batch is waiting. The empty frame proves that the last batch was durable, so recovery cannot take damage
    /// to that batch for a torn write. It also announces segments that are no longer needed.
    /// </summary>
    /// <exception cref="WalFailedException">The disk failed.</exception>
    public bool Seal()
    {
        ThrowIfFailed();
        if (!NeedsSeal)
            return false;
        try
        {
            Write(_empty);
            return true;
        }
        catch (DiskFullException)
        {
            // Not even the reserve is left. The last batch gets its proof when there is space.
            return false;
        }
    }

    /// <summary>
    /// Runs one step of compaction: copies live records of the oldest segment to the end of the log, so that the
    /// segment can be dropped. False if there was nothing to do.
    /// Each written byte pays for one copied byte. So the log stays below about twice its live bytes, or below
    /// <see cref="WalOptions.RewriteAboveBytes"/>, however slow or idle a group is.
    /// </summary>
    /// <exception cref="DiskFullException">There is no space for the copies. Nothing has changed.</exception>
    /// <exception cref="WalFailedException">The disk failed.</exception>
    public bool Compact()
    {
        ThrowIfFailed();
        if (!NeedsCompaction || _compactor.IsReading)
            return false;
        if (CollectCopies() is not { } copies)
            return Seal();
        Write(copies);
        OnUpkeepWritten(copies);
        return true;
    }

    /// <summary>
    /// Returns the batch that <see cref="Compact"/> would write, or, if <paramref name="isIdle"/>, the one of <see cref="Seal"/>. The
    /// caller writes it as the very next batch and then calls <see cref="OnUpkeepWritten"/>. Null if there is nothing to do, or if
    /// <see cref="RunBackgroundStep"/> has to read first: this method never waits for a disk.
    /// </summary>
    /// <exception cref="WalFailedException">The disk failed.</exception>
    internal WalBatch? GetUpkeepBatch(bool isIdle)
    {
        ThrowIfFailed();
        var canCompact = NeedsCompaction && _compactor.EnsureRead();
        if (canCompact && CollectCopies() is { } copies)
            return copies;
        return NeedsSeal && (isIdle || canCompact) ? _empty : null;
    }

    /// <summary>Notes that the batch from <see cref="GetUpkeepBatch"/> is durable.</summary>
    internal void OnUpkeepWritten(WalBatch batch)
    {
        if (batch.CopiesValidAt == 0)
            return;
        Sometimes.Reached(Sometimes.LogCompactionCopied);
        _compactor.OnCopied(batch);
    }

    /// <summary>
    /// Returns copies of about <see cref="WalOptions.StepBytes"/> of the oldest segment's live records. They must be
    /// the next batch written. Null if that segment holds no live record or is the only one.
    /// </summary>
    internal WalBatch? CollectCopies() => _compactor.CollectCopies(_sequence + 1);

    /// <summary>
    /// Runs one short step of background work: reads records for compaction, prepares a spare segment or deletes a
    /// surplus one. False if there was nothing to do.
    /// Called by one thread beside the writing thread, or by the writing thread itself.
    /// </summary>
    public bool RunBackgroundStep()
    {
        if (_activity is not null)
            _allocator.SetQuiet(IsClosing || _activity.Update(Volatile.Read(ref _bytes)));
        if ((_allocator.ReadyCount > 0 && _compactor.TryReadAhead()) || _allocator.RunStep() || _compactor.TryReadAhead())
            return true;
        if (Volatile.Read(ref _bytes) - _savedAt >= SavedSteps * (long)_options.StepBytes)
            SaveGroups();
        return false;
    }

    /// <summary>Ends the log when it needs another segment, like an error of the disk in <see cref="RunBackgroundStep"/>.</summary>
    internal void FailSegments(Exception cause) => _allocator.Fail(new IOException(cause.Message, cause));

    /// <summary>
    /// Saves the terms, votes and last entries of all groups apart from the log. So a start can do without damaged frames up to now if the
    /// checkpoints contain their entries. A full disk prevents it. Called like <see cref="RunBackgroundStep"/>, and when the log is closed.
    /// </summary>
    public void SaveGroups()
    {
        var groups = new WalBatch();
        ulong sequence;
        lock (_index.Gate)
        {
            sequence = _index.Sequence;
            WalGroupsFile.Describe(_index, starts: false, groups);
        }

        _savedAt = Volatile.Read(ref _bytes);
        try
        {
            WalGroupsFile.Save(_files, _directory, _identity, _options.Keys, sequence, groups);
        }
        catch (DiskFullException)
        {
            // The previous file stays valid.
        }
        catch (IOException e)
        {
            // A sync of the directory has failed, on which segments depend.
            _allocator.Fail(e);
        }
    }

    /// <summary>Closes the files without writing. Call <see cref="Seal"/> first.</summary>
    public void Dispose()
    {
        _failure ??= new WalFailedException("The log is closed.", new ObjectDisposedException(nameof(WriteAheadLog)));
        _allocator.Dispose();
        foreach (var segment in _index.Segments)
            segment.File.Dispose();
    }

    /// <summary>
    /// Writes the hard states and starts of all groups again, because recovery has left out the frames that had them. They are in the first frame
    /// after a start, because the damaged segments may leave the log with that frame. A start that is refused has changed nothing.
    /// </summary>
    private void RestoreGroups()
    {
        foreach (var group in Recovery.Groups.Keys)
            ResolveStart(group, 0, 0);
        var groups = new WalBatch();
        WalGroupsFile.Describe(_index, starts: true, groups);
        foreach (var (group, index) in _entriesToRestore.Where(e => e.Index > Recovery.Groups[e.Group].StartIndex))
        {
            var read = new List<WalEntry>();
            Read(group, index, index, long.MaxValue, read);
            var (_, term, kind, timestamp, payload) = read[0];
            groups.AppendCopy(new WalRecord(WalRecordType.Entry, kind, group, index, term, timestamp, payload.Length), payload.Span);
        }

        _mustRestore = false;
        try
        {
            if (!groups.IsEmpty)
                Write(groups);
        }
        catch (DiskFullException)
        {
            _mustRestore = true;
            throw;
        }
    }

    private static WalDamagedException Missing(string directory, string state) =>
        new($"The write-ahead log's directory {directory} is {state}.");

    /// <summary>
    /// Returns the number of batches for the next frame. Switches to a new segment if the first batch does not fit into
    /// the current one. Returns 0 if no segment is ready and the caller may not wait for one.
    /// </summary>
    private int MakeRoom(ReadOnlySpan<WalBatch> batches, bool mayWait, out int bodyLength)
    {
        ThrowIfFailed();
        Invariant.That(batches.Length > 0, "nothing to write");
        if (_allocator.IsReserveInUse)
            batches = batches[..CountUrgent(batches)];
        if (MustLeaveSegment)
            TrySwitchSegment(0, mayUseReserve: false, mayWait: false);
        var count = _encoder.CountFitting(batches, _current, out bodyLength);
        if (count > 0 || !TrySwitchSegment(_current.FrameSizeOf(batches[0].BodyLength), batches[0].CanUseReserve, mayWait))
            return count;
        count = _encoder.CountFitting(batches, _current, out bodyLength);
        Invariant.That(count > 0, $"a batch of {batches[0].BodyLength} bytes does not fit into a new segment of {_current.Size}");
        return count;
    }

    /// <summary>Counts the first batches that may use the reserve. Copies may, because they free a segment.</summary>
    /// <exception cref="DiskFullException">The first batch may not use it.</exception>
    private int CountUrgent(ReadOnlySpan<WalBatch> batches)
    {
        var count = 0;
        while (count < batches.Length && (batches[count].CanUseReserve || batches[count].CopiesValidAt != 0))
            count++;
        return count > 0 ? count : throw _allocator.Refuse();
    }

    private bool TrySwitchSegment(long bytes, bool mayUseReserve, bool mayWait)
    {
        try
        {
            if ((mayWait ? _allocator.TakeSegment(bytes, mayUseReserve) : _allocator.TryTakeReady(bytes, mayUseReserve)) is not { } next)
                return false;
            lock (_index.Gate)
                _index.AddSegment(next);
            _current.File.EndDurableWrites();
            _current = next;
            return true;
        }
        catch (IOException e) when (e is not DiskFullException)
        {
            throw Fail("A new segment could not be prepared.", e);
        }
    }

    /// <summary>
    /// Adds the records of a durable frame to the index and drops the segments that the frame announced as no longer needed.
    /// </summary>
    private void Publish(ReadOnlySpan<WalBatch> batches, int frameLength, ulong firstNeeded)
    {
        if (FindDisplacement() is { } reason)
            throw _failure = new WalFailedException(reason, new IOException(reason));
        _sequence++;
        _frames++;
        _bytes += frameLength;
        _announcedFirst = firstNeeded;
        _isSealed = true;
        _removed.Clear();
        lock (_index.Gate)
        {
            _index.Sequence = _sequence;
            var offset = _current.End + WalFrameHeader.Size + SealsOf(batches);
            _current.AddFrame(_current.End);
            foreach (var batch in batches)
            {
                _isSealed &= batch.IsEmpty;
                _index.Apply(batch.Body, _current, offset);
                offset += batch.BodyLength;
            }

            _current.End += frameLength;
            _index.RemoveBefore(firstNeeded, _removed);
            _index.ClearStaged();
        }

        _compactor.OnWritten(frameLength);
        if (_removed.Count == 0)
            return;
        Sometimes.Reached(Sometimes.SegmentDropped);
        _allocator.Retire(_removed);
    }

    /// <summary>Returns the bytes in front of the records in the frame of these batches.</summary>
    private long SealsOf(ReadOnlySpan<WalBatch> batches)
    {
        if (_current.Cipher is null)
            return 0;
        var bytes = 0L;
        foreach (var batch in batches)
            bytes += batch.BodyLength;
        return _current.SealsOf(bytes);
    }

    private void ThrowIfFailed()
    {
        if (_failure is not null)
            throw new WalFailedException(_failure.Message, _failure.InnerException ?? _failure);
    }

    /// <summary>Returns the reason why the next start would not find the frame that was just synced; null if it would.</summary>
    private string? FindDisplacement() => _options.FindDisplacement()
        ?? (_current.File.IsAt(_current.Path) ? null : $"{_current.Path} was removed or replaced while the node ran, or a disk was mounted there");

    private WalFailedException Fail(string message, Exception inner)
    {
        _failure = new WalFailedException(message + " The log accepts no more writes.", inner);
        return _failure;
    }
}
