using RaftKv.Engine;
using RaftKv.Engine.Io;

namespace RaftKv.Tests.Harness.Io;

/// <summary>Kind of a device operation.</summary>
public enum DeviceOperation
{
    /// <summary>Writes data or changes a length.</summary>
    Write,

    /// <summary>Syncs a file or directory.</summary>
    Sync,

    /// <summary>Creates, renames or deletes a name.</summary>
    Name,
}

/// <summary>
/// A disk in memory that loses data like a real one. <see cref="Crash"/> drops any subset of the unsynced sectors, lengths, names, and new or
/// deleted directories. <see cref="Kill"/> only ends the process, and the next one reads the page cache. After a failed sync, the data stays
/// readable but is never written, and later syncs succeed (Rebello et al., "Can Applications Recover from fsync Failures?", ATC 2020).
/// Faults are injected by the number of a device operation: every write, sync and name change counts. Deterministic and thread-safe. Paths
/// are normalized.
/// </summary>
public sealed class SimulatedFileSystem : IFileSystem
{
    private readonly SortedDictionary<string, SortedDictionary<string, SimulatedInode>> _directories = new(StringComparer.Ordinal);
    private readonly SortedDictionary<string, SortedDictionary<string, SimulatedInode>> _durable = new(StringComparer.Ordinal);
    private readonly SortedDictionary<string, List<NameChange>> _unsynced = new(StringComparer.Ordinal);
    private readonly SortedSet<string> _unsyncedDirectories = new(StringComparer.Ordinal);
    private readonly SortedSet<string> _deletedDirectories = new(StringComparer.Ordinal);
    private readonly Dictionary<long, Func<DeviceOperation, string, Exception?>> _faults = [];
    private readonly List<ArmedFault> _armed = [];
    private long _crashAt = long.MaxValue;
    private bool _off;

    /// <summary>Creates an empty disk.</summary>
    /// <param name="home">A directory that exists durably from the start.</param>
    public SimulatedFileSystem(string? home = null)
    {
        if (home is not null)
            CreateDirectory(home);
        _unsyncedDirectories.Clear();
    }

    /// <summary>One atomic change of names.</summary>
    private sealed record NameChange(string? Remove, string? Add, SimulatedInode? Inode);

    internal Lock Gate { get; } = new();

    /// <summary>Number of device operations.</summary>
    public long Operations { get; private set; }

    /// <summary>Number of syncs.</summary>
    public long Syncs { get; private set; }

    /// <summary>Number of bytes that reads have asked for.</summary>
    public long ReadBytes { get; internal set; }

    /// <summary>False for a file system that cannot free a part of a file.</summary>
    public bool HasHoles { get; set; } = true;

    /// <summary>Capacity for all files. Beyond it, writes throw <see cref="DiskFullException"/>.</summary>
    public long Capacity { get; set; } = long.MaxValue;

    /// <summary>Decides about each <see cref="IFile.TryReadCached"/>; null if all fail.</summary>
    public Func<bool>? IsCached { get; set; }

    /// <summary>Gets the offset and the length of each <see cref="IFile.Request"/>.</summary>
    public Action<long, int>? OnRequest { get; set; }

    /// <summary>Disk space in use.</summary>
    public long Used
    {
        get
        {
            lock (Gate)
                return _directories.Values.Sum(d => d.Values.Sum(i => i.Occupied));
        }
    }

    /// <summary>
    /// Cuts the power at a device operation, counted from the start. A write may be partially executed, a sync is not. All later calls
    /// throw.
    /// </summary>
    public void CrashAtOperation(long operation) => _crashAt = operation;

    /// <summary>Makes a device operation fail with the returned exception; null lets it succeed.</summary>
    public void FailAtOperation(long operation, Func<DeviceOperation, string, Exception?> fault) => _faults[operation] = fault;

    /// <summary>Makes the n-th sync from now on fail, starting with 1.</summary>
    public void FailSync(int n) => FailNext(DeviceOperation.Sync, n, path => new IOException($"Input/output error while syncing {path} (injected)."));

    /// <summary>Makes the n-th write from now on fail, starting with 1, with the given exception or an I/O error.</summary>
    public void FailWrite(int n, Exception? exception = null) =>
        FailNext(DeviceOperation.Write, n, path => exception ?? new IOException($"Input/output error while writing {path} (injected)."));

    /// <summary>Returns the disk after a power cut. This instance throws from now on.</summary>
    public SimulatedFileSystem Crash(ulong seed)
    {
        lock (Gate)
        {
            _off = true;
            var random = new SeededRandom(seed);
            var after = new SimulatedFileSystem();
            var copies = new Dictionary<SimulatedInode, SimulatedInode>(ReferenceEqualityComparer.Instance);
            var gone = new HashSet<string>();
            foreach (var (directory, names) in _durable)
            {
                // Ordered by name, so that a directory comes before its content.
                var isUnsynced = _unsyncedDirectories.Contains(directory) || _deletedDirectories.Contains(directory);
                if (gone.Contains(Path.GetDirectoryName(directory) ?? "") || (isUnsynced && random.Chance(500)))
                {
                    gone.Add(directory);
                    continue;
                }

                var lost = random.Below(3) switch { 0 => 1000, 1 => 0, _ => 500 };
                var survived = new SortedDictionary<string, SimulatedInode>(names, StringComparer.Ordinal);
                foreach (var change in _unsynced.GetValueOrDefault(directory, []))
                {
                    if (!random.Chance(lost))
                        Apply(survived, change);
                }

                after.CreateDirectory(directory);
                after._unsyncedDirectories.Clear();
                foreach (var (name, inode) in survived)
                {
                    if (!copies.TryGetValue(inode, out var copy))
                        copies.Add(inode, copy = inode.AfterCrash(random));
                    after._directories[directory][name] = copy;
                    after._durable[directory][name] = copy;
                }
            }

            return after;
        }
    }

    /// <summary>
    /// Returns the disk for the next process after a kill. It contains all written data, synced or not. Meanwhile the kernel may have
    /// failed to write it back, without a process to notice. This instance throws from now on.
    /// </summary>
    public SimulatedFileSystem Kill(ulong seed)
    {
        lock (Gate)
        {
            _off = true;
            var after = new SimulatedFileSystem { Capacity = Capacity };
            foreach (var (directory, names) in _directories)
                after._directories[directory] = names;
            foreach (var (directory, names) in _durable)
                after._durable[directory] = names;
            foreach (var (directory, changes) in _unsynced)
                after._unsynced[directory] = changes;
            after._unsyncedDirectories.UnionWith(_unsyncedDirectories);
            after._deletedDirectories.UnionWith(_deletedDirectories);
            if (new SeededRandom(seed).Chance(500))
                after.FailWriteBack();
            return after;
        }
    }

    /// <summary>Makes the kernel fail to write back all unsynced data: it stays readable, but no later sync writes it.</summary>
    public void FailWriteBack()
    {
        lock (Gate)
        {
            foreach (var inode in _directories.Values.SelectMany(names => names.Values))
                inode.FailSync();
            _unsynced.Clear();
        }
    }

    /// <summary>Changes bytes of a file on the disk.</summary>
    public void Corrupt(string path, long offset, Func<byte, byte> change)
    {
        lock (Gate)
            Find(path).Corrupt(offset, change);
    }

    /// <summary>Changes one bit of a file on the disk.</summary>
    public void FlipBit(string path, long bit) => Corrupt(path, bit / 8, b => (byte)(b ^ (1 << (int)(bit % 8))));

    /// <summary>Makes the physical sector at an offset of a file unreadable, until it is written as a whole.</summary>
    public void SpoilSector(string path, long offset)
    {
        lock (Gate)
            Find(path).SpoilSector(offset);
    }

    /// <summary>Handles a failed sync of a file or directory: its unsynced data is never written, whatever later syncs report.</summary>
    public void ForgetUnsynced(string path)
    {
        lock (Gate)
        {
            if (_directories.ContainsKey(Path.GetFullPath(path)))
                _unsynced.Remove(Path.GetFullPath(path));
            else
                Find(path).FailSync();
        }
    }

    /// <summary>Returns the content of a file.</summary>
    public byte[] ReadAll(string path)
    {
        lock (Gate)
        {
            var inode = Find(path);
            var bytes = new byte[inode.Length];
            inode.Read(0, bytes);
            return bytes;
        }
    }

    /// <summary>Removes a file durably, as a disk fault.</summary>
    public void Drop(string path)
    {
        lock (Gate)
        {
            var (directory, name) = Split(path);
            _directories[directory].Remove(name);
            _durable[directory].Remove(name);
            _unsynced.GetValueOrDefault(directory)?.RemoveAll(c => c.Add == name);
        }
    }

    public IFile Open(string path, OpenMode mode)
    {
        var (directory, name) = Split(path);
        lock (Gate)
        {
            CheckPower();
            var names = Names(directory);
            if (names.TryGetValue(name, out var inode))
                return mode == OpenMode.CreateNew ? throw new IOException($"The file {path} exists already.") : new SimulatedFile(this, inode, path);
            if (mode == OpenMode.Existing)
                throw new FileNotFoundException($"The file {path} is missing.", path);
            inode = new SimulatedInode();
            Change(directory, new NameChange(null, name, inode), path);
            return new SimulatedFile(this, inode, path);
        }
    }

    public bool FileExists(string path)
    {
        var (directory, name) = Split(path);
        return Observe(() => _directories.TryGetValue(directory, out var names) && names.ContainsKey(name));
    }

    public bool DirectoryExists(string path) => Observe(() => _directories.ContainsKey(Path.GetFullPath(path)));

    public void CreateDirectory(string path)
    {
        lock (Gate)
        {
            CheckPower();
            for (var directory = Path.GetFullPath(path); directory is not null; directory = Path.GetDirectoryName(directory))
            {
                if (_directories.TryAdd(directory, new SortedDictionary<string, SimulatedInode>(StringComparer.Ordinal))
                    && Path.GetDirectoryName(directory) is not null)
                    _unsyncedDirectories.Add(directory);
                if (_deletedDirectories.Contains(directory))
                    CompleteDeletion(directory);
                _durable.TryAdd(directory, new SortedDictionary<string, SimulatedInode>(StringComparer.Ordinal));
            }
        }
    }

    public IReadOnlyList<string> List(string directory)
    {
        var full = Path.GetFullPath(directory);
        return Observe(() => Names(full).Keys
            .Concat(_directories.Keys.Where(d => Path.GetDirectoryName(d) == full).Select(d => Path.GetFileName(d)))
            .Order(StringComparer.Ordinal).ToList());
    }

    public void DeleteFile(string path)
    {
        var (directory, name) = Split(path);
        lock (Gate)
        {
            CheckPower();
            if (_directories.TryGetValue(directory, out var names) && names.ContainsKey(name))
                Change(directory, new NameChange(name, null, null), path);
        }
    }

    /// <summary>Until the parent is synced or the name is used again, a power cut can bring the directory back with any of its files.</summary>
    public void DeleteDirectory(string path)
    {
        var full = Path.GetFullPath(path);
        lock (Gate)
        {
            CheckPower();
            foreach (var (directory, names) in _directories.Where(d => IsWithin(d.Key, full)).ToList())
            {
                _directories.Remove(directory);
                _unsynced[directory] = [.. _unsynced.GetValueOrDefault(directory, []), .. names.Keys.Select(n => new NameChange(n, null, null))];
                _unsyncedDirectories.Remove(directory);
                _deletedDirectories.Add(directory);
            }

            AfterOperation(DeviceOperation.Name, path);
        }
    }

    public void Rename(string from, string to)
    {
        var (directory, name) = Split(from);
        var (toDirectory, toName) = Split(to);
        if (directory != toDirectory)
            throw new IOException($"Files are renamed within a directory only: {from}, {to}.");
        lock (Gate)
        {
            CheckPower();
            if (!Names(directory).TryGetValue(name, out var inode))
                throw new FileNotFoundException($"The file {from} is missing.", from);
            Change(directory, new NameChange(name, toName, inode), to);
        }
    }

    public long FreeBytes(string directory) => Capacity == long.MaxValue ? long.MaxValue : Math.Max(0, Capacity - Used);

    public void SyncDirectory(string path)
    {
        var directory = Path.GetFullPath(path);
        lock (Gate)
        {
            BeforeSync(path, () => _unsynced.Remove(directory));
            _ = Names(directory);
            _unsyncedDirectories.RemoveWhere(d => Path.GetDirectoryName(d) == directory);
            _deletedDirectories.Where(d => Path.GetDirectoryName(d) == directory).ToList().ForEach(CompleteDeletion);
            if (!_unsynced.Remove(directory, out var changes))
                return;
            foreach (var change in changes)
                Apply(_durable[directory], change);
        }
    }

    internal T Observe<T>(Func<T> look)
    {
        lock (Gate)
        {
            CheckPower();
            return look();
        }
    }

    internal void CheckPower()
    {
        if (_off)
            throw new SimulatedCrashException("The machine is off.");
    }

    /// <summary>Checks faults and capacity before a change.</summary>
    internal void BeforeWrite(string path, SimulatedInode inode, long end)
    {
        CheckPower();
        Inject(DeviceOperation.Write, path);
        if (Capacity != long.MaxValue && end > inode.Length && Used + end - inode.Length > Capacity)
            throw new DiskFullException($"The disk is full: there is no space left to write {path}.");
    }

    internal void BeforeSync(string path, Action onFailure)
    {
        CheckPower();
        try
        {
            Inject(DeviceOperation.Sync, path);
        }
        catch (IOException)
        {
            onFailure();
            throw;
        }

        AfterOperation(DeviceOperation.Sync, path);
        Syncs++;
    }

    /// <summary>Counts an operation. A power cut may happen here, with a partially executed write or without a requested sync.</summary>
    internal void AfterOperation(DeviceOperation operation, string path)
    {
        if (++Operations < _crashAt)
            return;
        _off = true;
        throw new SimulatedCrashException($"The power failed at operation {Operations}, a {operation} of {path}.");
    }

    private void Inject(DeviceOperation operation, string path)
    {
        if (_faults.Count == 0 && _armed.Count == 0)
            return;
        var exception = _faults.TryGetValue(Operations + 1, out var fault) ? fault(operation, path) : null;
        foreach (var armed in _armed.Where(a => a.Kind == operation).ToList())
        {
            if (--armed.Left > 0)
                continue;
            _armed.Remove(armed);
            exception ??= armed.Make(path);
        }

        if (exception is null)
            return;
        Operations++;
        throw exception;
    }

    private void FailNext(DeviceOperation kind, int n, Func<string, Exception> make)
    {
        lock (Gate)
            _armed.Add(new ArmedFault { Kind = kind, Left = n, Make = make });
    }

    private sealed class ArmedFault
    {
        public required DeviceOperation Kind { get; init; }
        public required int Left { get; set; }
        public required Func<string, Exception> Make { get; init; }
    }

    private void Change(string directory, NameChange change, string path)
    {
        Inject(DeviceOperation.Name, path);
        Apply(Names(directory), change);
        if (!_unsynced.TryGetValue(directory, out var changes))
            _unsynced.Add(directory, changes = []);
        changes.Add(change);
        AfterOperation(DeviceOperation.Name, path);
    }

    private void CompleteDeletion(string path)
    {
        foreach (var directory in _deletedDirectories.Where(d => IsWithin(d, path)).ToList())
        {
            _deletedDirectories.Remove(directory);
            _durable.Remove(directory);
            _unsynced.Remove(directory);
        }
    }

    private static bool IsWithin(string path, string directory) =>
        path == directory || path.StartsWith(directory + Path.DirectorySeparatorChar, StringComparison.Ordinal);

    private static void Apply(SortedDictionary<string, SimulatedInode> names, NameChange change)
    {
        if (change.Remove is not null && (change.Inode is null || !names.TryGetValue(change.Remove, out var there) || there == change.Inode))
            names.Remove(change.Remove);
        if (change.Add is not null)
            names[change.Add] = change.Inode!;
    }

    private SortedDictionary<string, SimulatedInode> Names(string directory) =>
        _directories.TryGetValue(directory, out var names) ? names : throw new DirectoryNotFoundException($"The directory {directory} is missing.");

    private SimulatedInode Find(string path)
    {
        var (directory, name) = Split(path);
        return Names(directory)[name];
    }

    private static (string Directory, string Name) Split(string path)
    {
        var full = Path.GetFullPath(path);
        return (Path.GetDirectoryName(full)!, Path.GetFileName(full));
    }
}
