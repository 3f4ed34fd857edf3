using System.Collections.Concurrent;
using System.Globalization;
using RaftKv.Engine.Io;
using RaftKv.Engine.Store.HybridLog;
using RaftKv.Engine.Store.Keys;

namespace RaftKv.Engine.Store.Checkpoints;

/// <summary>
/// Keeps a <see cref="KeyFile"/> for each whole page of the newest checkpoint, so that a start need not read the values. The files only repeat
/// the log. So they are not synced, they give way on a nearly full disk, and no failure here reaches the store.
/// </summary>
/// <remarks>
/// Invariant: a start has the same result with any of the files missing, damaged or unfinished (StoreEquivalenceProperties, KeyFileTests).
/// Invariant: a page has no file when it is written again (KeyFileTests).
/// Invariant: a page with known damage keeps its file, which only a start that <see cref="FasterStoreOptions.KeepsDamage"/> uses (DamagedPageTests).
/// </remarks>
internal sealed class KeyFiles(IFileSystem files, string directory, FasterStoreOptions options, HybridLogDevice device) : IDisposable
{
    /// <summary>Bytes of a page for each key of a run. The sorting then takes 1.5 MiB.</summary>
    private const int PageBytesPerRunKey = 2 << 10;

    private readonly long _pageBytes = options.PageBytes;
    private readonly HashSet<long> _refused = [], _unreadable = [];
    private readonly ConcurrentDictionary<long, long> _lengths = new(concurrencyLevel: 1, capacity: 1);

    // Pages with damage, and whether their files say so.
    private readonly ConcurrentDictionary<long, bool> _damaged = new(concurrencyLevel: 1, capacity: 1);

    // The maintenance thread would keep compaction and checkpoints waiting while a large store gets its first files.
    private WorkerThread? _worker;
    private volatile StoreManifest? _newest;
    private volatile bool _isClosing, _isQueued;
    private bool _mayHaveFiles;

    /// <summary>Bytes of the files that were loaded or written. Any thread.</summary>
    public long Bytes => _lengths.IsEmpty ? 0 : _lengths.Sum(file => file.Value);

    /// <summary>Describes damage to the log that has prevented a file; null if there was none. Any thread.</summary>
    public string? Damage { get; private set; }

    private bool IsSpaceNeeded => files.FreeBytes(directory) < options.KeptFreeBytes;

    /// <summary>Adds the keys from an address to the end of its page. If it returns false, the caller must add all those records again.</summary>
    public bool TryLoad(StoreManifest manifest, long from, RecoveredRecords into)
    {
        var page = from / _pageBytes;
        var usesFiles = options.UsesKeyFiles || options.KeepsDamage;
        if (!usesFiles || manifest.HasChains || page >= manifest.Tail / _pageBytes || !files.FileExists(PathOf(page)))
            return false;
        try
        {
            using var file = new KeyFile(files.OpenForReading(PathOf(page)), page, options.Keys);
            if (options.TrustsKeyFiles && file.TryReadScope() is { } scope && scope.From <= from && IsUsable(file, scope, from))
            {
                while (!file.IsAtEnd && file.TryReadFrame(out var run))
                    into.AddRun(run);
                _lengths[page] = file.Length;
                if (file.IsAtEnd)
                    return true;
            }
        }
        catch (IOException)
        {
            // If the log is the cause, the caller finds that too.
        }

        _refused.Add(page);
        return false;
    }

    /// <summary>Deletes the refused files, and those of pages that will be written again. Call it before the log is cut.</summary>
    public void CutAt(long tail)
    {
        foreach (var page in _refused)
            Attempt(() => Delete(page));
        var pages = ListPages();
        _mayHaveFiles = pages.Count > 0;
        var cut = pages.FindAll(page => page >= tail / _pageBytes);
        cut.ForEach(Delete);
        if (cut.Count > 0)
            files.SyncDirectory(directory);
    }

    /// <summary>Lets the files follow a durable checkpoint, in the background.</summary>
    public void Follow(StoreManifest manifest)
    {
        if (!options.UsesKeyFiles || manifest.HasChains || !(_mayHaveFiles |= IsLong(manifest)))
            return;
        _newest = manifest;
        if (options.IsSynchronous)
            Attempt(() => Update(manifest));
        else
            Attempt(() => (_worker ??= new("raftkv-store-keys") { OnFailure = static _ => { } }).Post(() => Update(manifest)));
    }

    /// <summary>Deletes files while the disk is nearly full, in the background.</summary>
    public void YieldSpace()
    {
        if (_isQueued || _lengths.IsEmpty || _newest is not { } manifest || !IsSpaceNeeded)
            return;
        _isQueued = true;
        Follow(manifest);
    }

    /// <summary>Makes the next start read a damaged part of the log, so that it replaces the store if it can. Any thread.</summary>
    public void OnDamage(long from, long to) => Attempt(() =>
    {
        for (var page = from / _pageBytes; page * _pageBytes < to; page++)
        {
            if (_damaged.GetOrAdd(page, false) || !_lengths.ContainsKey(page))
                continue;
            using var file = new KeyFile(files.Open(PathOf(page), OpenMode.Existing), page, options.Keys);
            file.NoteDamage();
            _damaged[page] = true;
        }
    });

    /// <summary>Completes the files of the newest pages.</summary>
    public void Dispose()
    {
        _isClosing = true;
        _worker?.Dispose();
    }

    private static void Attempt(Action action)
    {
        try
        {
            action();
        }
        catch (Exception e) when (e is IOException or OutOfMemoryException)
        {
            // The next checkpoint or start tries again.
        }
    }

    private bool IsUsable(KeyFile file, KeyFileScope scope, long from)
    {
        if (file.IsOfDamagedPage && !options.KeepsDamage)
            return false;
        try
        {
            if (scope.Checksum != ChecksumOf(scope.LastBlock))
                return false;
            if (!file.IsOfDamagedPage)
                return true;
        }
        catch (StoreDamagedException) when (options.KeepsDamage)
        {
            // The number of keys must still be that of the manifest.
        }

        device.ReportDamage(from, from + 1);
        return true;
    }

    /// <summary>A start that keeps damage may not know yet where it is.</summary>
    private bool MayBeDamaged(long page) => _damaged.ContainsKey(page) || (options.KeepsDamage && _damaged.IsEmpty);

    /// <summary>A shorter log is usually loaded into the pages anyway, and compaction soon replaces it.</summary>
    private bool IsLong(StoreManifest manifest) => manifest.Tail - manifest.Begin > Math.Min(options.MemoryBytes / 2, 4 * _pageBytes);

    private void Update(StoreManifest manifest)
    {
        _isQueued = false;
        var (first, present) = (manifest.Begin / _pageBytes, ListPages());
        var dispensable = present.Where(page => page < first || !MayBeDamaged(page));
        foreach (var page in dispensable.TakeWhile(page => page < first || IsSpaceNeeded))
            Attempt(() => Delete(page));
        var end = IsLong(manifest) ? manifest.Tail / _pageBytes : 0;
        var lastAtClose = end - 1 - (options.MemoryBytes / _pageBytes);
        KeyBatch? batch = null;
        SlabPool? pool = null;
        for (var page = end - 1; page >= first && ReferenceEquals(_newest, manifest) && (!_isClosing || page >= lastAtClose); page--)
        {
            if (present.BinarySearch(page) >= 0 || _unreadable.Contains(page))
                continue;
            if (device.Failure is not null || files.FreeBytes(directory) - (2 * _pageBytes) < options.KeptFreeBytes)
                return;
            Write(manifest, page, batch ??= new((int)Math.Clamp(_pageBytes / PageBytesPerRunKey, 64, 1 << 14)), pool ??= new());
        }
    }

    private void Write(StoreManifest manifest, long page, KeyBatch batch, SlabPool pool)
    {
        var (from, isWritten) = (Math.Max(manifest.Begin, page * _pageBytes), false);
        try
        {
            using var file = new KeyFile(files.Open(PathOf(page), OpenMode.CreateNew), page, options.Keys);
            file.BeginWriting();
            var last = new CheckpointReader(device, manifest).ReadPage(from, (key, entry) =>
            {
                while (!batch.TryAdd(key, entry))
                    WriteRun();
            });
            WriteRun();
            file.EndWriting(new(from, StoreRecovery.BlockStart(last), ChecksumOf(StoreRecovery.BlockStart(last))));
            _lengths[page] = file.Length;
            isWritten = true;
            // The page cache can have a good copy of a damaged block.
            if (_damaged.ContainsKey(page))
                file.NoteDamage();

            void WriteRun()
            {
                file.Write(SortedRun.Of(batch, pool));
                batch.Clear();
            }
        }
        catch (StoreDamagedException damage) when (from >= device.ReclaimedEnd)
        {
            Damage = damage.Message;
            _unreadable.Add(page);
            device.ReportDamage(from, from + 1);
            batch.Clear();
        }
        finally
        {
            if (!isWritten)
                Delete(page);
        }
    }

    private void Delete(long page)
    {
        files.DeleteFile(PathOf(page));
        _lengths.TryRemove(page, out _);
    }

    private uint ChecksumOf(long block) => Crc32C.Compute(device.ReadBlock(block, HybridLogDevice.BlockSize));

    private List<long> ListPages()
    {
        List<long> pages = [];
        foreach (var name in files.List(directory))
        {
            if (name.StartsWith(KeyFile.Prefix, StringComparison.Ordinal)
                && long.TryParse(name.AsSpan(KeyFile.Prefix.Length), NumberStyles.None, CultureInfo.InvariantCulture, out var page))
                pages.Add(page);
        }

        pages.Sort();
        return pages;
    }

    private string PathOf(long page) => Path.Combine(directory, KeyFile.Prefix + page.ToString(CultureInfo.InvariantCulture));
}
