using System.Buffers.Binary;
using System.Runtime.InteropServices;
using System.Text;
using RaftKv.Engine.Io;

namespace RaftKv.Engine.Encryption;

/// <summary>
/// The data keys of a data directory, in its file <c>keys</c>. A new file gets the newest key; older ones stay for older files. After a
/// week, the next new file gets a new key. Thread-safe.
/// </summary>
/// <remarks>
/// The file, little-endian: magic "RAFTKVKY" (8), version (4), owner (8), id of the master key as text (8), number of keys (4); for each
/// key its number (4), its creation in milliseconds since 1970 (8) and the encrypted key (60), whose associated data are owner, number and
/// creation; CRC-32C of all that (4).
/// Invariant: a wrong master key is found here, before anything else of the directory is read (KeyRingTests).
/// Invariant: a key is durable before the first file is encrypted with it (KeyRingTests).
/// </remarks>
public sealed class KeyRing
{
    /// <summary>Bytes in the header of an encrypted file: the number of its data key (4) and its salt.</summary>
    public const int FileHeaderBytes = sizeof(uint) + FileCipher.SaltBytes;

    /// <summary>Format of the file.</summary>
    public static readonly FileFormat Format = new("keys", "RAFTKVKY", oldest: 1, newest: 1);

    /// <summary>Age at which a data key gets a successor.</summary>
    public static readonly TimeSpan MaxAge = TimeSpan.FromDays(7);

    private const int HeadBytes = FileFormat.HeadBytes + 8 + 8 + 4;
    private const int EntryBytes = 4 + 8 + MasterKey.EncryptedKeyBytes;

    /// <summary>Limits the file, however often an operator rotates the keys.</summary>
    private const int MaxKeys = 10_000;

    private readonly IFileSystem _files;
    private readonly string _path;
    private readonly MasterKey _master;
    private readonly ulong _owner;
    private readonly Func<long> _clock;
    private readonly Lock _gate = new();
    private List<Entry> _keys = [];
    private volatile string _masterKeyId = "";

    private KeyRing(IFileSystem files, string directory, MasterKey master, ulong owner, Func<long> clock) =>
        (_files, _path, _master, _owner, _clock) = (files, Path.Combine(directory, Format.Name), master, owner, clock);

    /// <summary>The <see cref="MasterKey.Id"/> of the key that encrypts the file on disk. The next start needs that key.</summary>
    public string MasterKeyId => _masterKeyId;

    /// <summary>Number of the key that new files get.</summary>
    public uint Newest
    {
        get
        {
            lock (_gate)
                return _keys[^1].Number;
        }
    }

    /// <summary>The keys, oldest first: their numbers and the times of their creation.</summary>
    public IReadOnlyList<(uint Number, DateTimeOffset Created)> Keys
    {
        get
        {
            lock (_gate)
                return _keys.ConvertAll(key => (key.Number, DateTimeOffset.FromUnixTimeMilliseconds(key.Created)));
        }
    }

    /// <summary>True if a directory has data keys, and so encrypted files.</summary>
    public static bool Exists(IFileSystem files, string directory)
    {
        ArgumentNullException.ThrowIfNull(files);
        return files.FileExists(Path.Combine(directory, Format.Name));
    }

    /// <summary>Creates the file <c>keys</c> with a first key; durable on return.</summary>
    /// <param name="files">The file system.</param>
    /// <param name="directory">The data directory.</param>
    /// <param name="master">The key that encrypts the data keys.</param>
    /// <param name="owner">A number of this directory alone. It tells the file from that of another directory.</param>
    /// <param name="clock">Returns the milliseconds since 1970. The age of keys depends on it.</param>
    /// <exception cref="IOException">The disk failed.</exception>
    public static KeyRing Create(IFileSystem files, string directory, MasterKey master, ulong owner, Func<long> clock)
    {
        var ring = new KeyRing(files, directory, master, owner, clock);
        ring.Rotate();
        return ring;
    }

    /// <summary>
    /// Opens the file <c>keys</c>. If an earlier master key has encrypted it, and <paramref name="master"/> has that one too, the file is
    /// encrypted again with the first one.
    /// </summary>
    /// <param name="files">The file system.</param>
    /// <param name="directory">The data directory.</param>
    /// <param name="master">The key that encrypts the data keys.</param>
    /// <param name="owner">The number that <see cref="Create"/> got.</param>
    /// <param name="clock">Returns the milliseconds since 1970. The age of keys depends on it.</param>
    /// <exception cref="MasterKeyException">The file is damaged or belongs to another directory, or the master key is wrong.</exception>
    /// <exception cref="UnsupportedFormatException">The file has a later format.</exception>
    /// <exception cref="IOException">The disk failed.</exception>
    public static KeyRing Open(IFileSystem files, string directory, MasterKey master, ulong owner, Func<long> clock)
    {
        ArgumentNullException.ThrowIfNull(master);
        var ring = new KeyRing(files, directory, master, owner, clock);
        ring._masterKeyId = ring.Load();
        if (ring._masterKeyId == master.Id)
            return ring;
        try
        {
            ring.Save(ring._keys);
        }
        catch (DiskFullException)
        {
            // A full disk must not keep a node from starting. The next start tries again, and needs both master keys until then.
        }

        return ring;
    }

    /// <summary>
    /// Returns the bytes of the encrypted files in some directories, by the number of their data key. Skips files with an unreadable header.
    /// </summary>
    /// <exception cref="IOException">The disk failed.</exception>
    public static Dictionary<uint, long> CountBytes(IFileSystem files, IEnumerable<string> directories, IReadOnlyList<FileFormat> formats)
    {
        ArgumentNullException.ThrowIfNull(files);
        ArgumentNullException.ThrowIfNull(directories);
        var bytes = new Dictionary<uint, long>();
        foreach (var path in directories.SelectMany(directory => files.List(directory).Select(name => Path.Combine(directory, name))))
        {
            if (formats.FirstOrDefault(format => format.IsOf(Path.GetFileName(path))) is not { } format)
                continue;
            try
            {
                using var file = files.OpenForReading(path);
                var number = new byte[sizeof(uint)];
                if (FileFormat.TryRead(file, format.KeyOffset, number))
                    CollectionsMarshal.GetValueRefOrAddDefault(bytes, BinaryPrimitives.ReadUInt32LittleEndian(number), out _) += file.Length;
            }
            catch (FileNotFoundException)
            {
                // The log or a store has deleted the file meanwhile.
            }
        }

        return bytes;
    }

    /// <summary>Checks that a file is encrypted if and only if its directory has keys: a directory never has files of both kinds.</summary>
    /// <exception cref="MasterKeyException">It is not so.</exception>
    public static void RequireKeys(string path, bool isEncrypted, KeyRing? keys)
    {
        if (isEncrypted && keys is null)
            throw new MasterKeyException($"{path} is encrypted, and the file '{Format.Name}' of its data directory is missing; restore that file");
        if (!isEncrypted && keys is not null)
            throw new MasterKeyException($"{path} is not encrypted, although its data directory is; {Advice.Rejoin}");
    }

    /// <summary>Adds a data key for new files; durable on return.</summary>
    /// <exception cref="DiskFullException">There is no space; nothing changed.</exception>
    /// <exception cref="IOException">The disk failed.</exception>
    public void Rotate()
    {
        lock (_gate)
        {
            if (_keys.Count == MaxKeys)
                throw new MasterKeyException($"{_path} has {MaxKeys} keys, and no more fit; {Advice.Rejoin}");
            var key = new Entry(_keys.Count == 0 ? 1 : _keys[^1].Number + 1, _clock(), DataKey.Create());
            List<Entry> keys = [.. _keys, key];
            Save(keys);
            _keys = keys;
        }
    }

    /// <summary>Returns the cipher for a new file, and writes <see cref="FileHeaderBytes"/> bytes for the file's header.</summary>
    public FileCipher CreateCipher(Span<byte> header)
    {
        RotateIfOld();
        lock (_gate)
        {
            var key = _keys[^1];
            BinaryPrimitives.WriteUInt32LittleEndian(header, key.Number);
            FileCipher.CreateSalt().CopyTo(header[sizeof(uint)..]);
            return key.Key.CreateCipher(header[sizeof(uint)..FileHeaderBytes]);
        }
    }

    /// <summary>Returns the cipher of a file with this header; null if the header names an unknown key, and so is damaged.</summary>
    public FileCipher? OpenCipher(ReadOnlySpan<byte> header)
    {
        var number = BinaryPrimitives.ReadUInt32LittleEndian(header);
        lock (_gate)
            return _keys.Find(key => key.Number == number)?.Key.CreateCipher(header[sizeof(uint)..FileHeaderBytes]);
    }

    private void RotateIfOld()
    {
        lock (_gate)
        {
            if (_clock() - _keys[^1].Created < (long)MaxAge.TotalMilliseconds)
                return;
        }

        try
        {
            Rotate();
        }
        catch (Exception e) when (e is DiskFullException or MasterKeyException)
        {
            // No space on the disk or in the file. The next file tries again, and the old key is still a good one.
        }
    }

    /// <summary>Reads the keys. Returns the id of the master key that has encrypted them.</summary>
    private string Load()
    {
        var content = AtomicFile.ReadDurable(_files, _path, HeadBytes + MaxKeys * EntryBytes + sizeof(uint)) ?? [];
        if (!Format.IsWhole(content))
            throw Damaged();
        Format.ReadVersion(_path, content);
        var reader = content.AsSpan(FileFormat.HeadBytes);
        if (BinaryPrimitives.ReadUInt64LittleEndian(reader) != _owner)
        {
            throw new MasterKeyException(
                $"{_path} belongs to another data directory; restore the file of this one; or, {Advice.Rejoin}");
        }

        var id = Encoding.ASCII.GetString(reader.Slice(8, 8));
        var count = BinaryPrimitives.ReadInt32LittleEndian(reader[16..]);
        if (count < 1 || content.Length != HeadBytes + (long)count * EntryBytes + sizeof(uint))
            throw Damaged();
        if (!_master.Ids.Contains(id))
        {
            throw new MasterKeyException(
                $"{Path.GetDirectoryName(_path)} is encrypted with master key {id}, and {_master.Source} has {string.Join(" and ", _master.Ids)}; "
                + "start the node with the right key");
        }

        for (var i = 0; i < count; i++)
        {
            var entry = content.AsSpan(HeadBytes + i * EntryBytes, EntryBytes);
            var number = BinaryPrimitives.ReadUInt32LittleEndian(entry);
            var created = BinaryPrimitives.ReadInt64LittleEndian(entry[4..]);
            _keys.Add(new Entry(number, created, _master.TryDecrypt(entry[12..], Associated(number, created)) ?? throw Damaged()));
        }

        return id;
    }

    private void Save(List<Entry> keys)
    {
        var content = new byte[HeadBytes + keys.Count * EntryBytes + sizeof(uint)];
        Format.Head(1).CopyTo(content, 0);
        var head = content.AsSpan(FileFormat.HeadBytes);
        BinaryPrimitives.WriteUInt64LittleEndian(head, _owner);
        Encoding.ASCII.GetBytes(_master.Id, head[8..]);
        BinaryPrimitives.WriteInt32LittleEndian(head[16..], keys.Count);
        for (var i = 0; i < keys.Count; i++)
        {
            var entry = content.AsSpan(HeadBytes + i * EntryBytes, EntryBytes);
            BinaryPrimitives.WriteUInt32LittleEndian(entry, keys[i].Number);
            BinaryPrimitives.WriteInt64LittleEndian(entry[4..], keys[i].Created);
            _master.Encrypt(keys[i].Key, Associated(keys[i].Number, keys[i].Created)).CopyTo(entry[12..]);
        }

        BinaryPrimitives.WriteUInt32LittleEndian(content.AsSpan(content.Length - 4), Crc32C.Compute(content.AsSpan(0, content.Length - 4)));
        AtomicFile.Replace(_files, _path, content);
        _masterKeyId = _master.Id;
    }

    private byte[] Associated(uint number, long created)
    {
        var bytes = new byte[20];
        BinaryPrimitives.WriteUInt64LittleEndian(bytes, _owner);
        BinaryPrimitives.WriteUInt32LittleEndian(bytes.AsSpan(8), number);
        BinaryPrimitives.WriteInt64LittleEndian(bytes.AsSpan(12), created);
        return bytes;
    }

    private MasterKeyException Damaged() =>
        new($"{_path} is damaged, and the data cannot be read without it; restore the file from a copy; or, {Advice.Rejoin}");

    private sealed record Entry(uint Number, long Created, DataKey Key);
}
