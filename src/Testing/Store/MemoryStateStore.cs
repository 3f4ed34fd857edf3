using System.Buffers.Binary;
using System.Globalization;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Io;
using RaftKv.Engine.Store;
using RaftKv.Engine.Store.Checkpoints;
using RaftKv.Engine.Store.Snapshots;

namespace RaftKv.Testing.Store;

/// <summary>
/// A store in sorted collections, for the simulation and for comparison with the FASTER store. It starts no thread. A
/// checkpoint is one file, <c>checkpoint-N</c>, little-endian: magic (8), version (4), sequence (8), number of groups
/// (4); for each group its number (4), position (24), snapshot length (4) and snapshot (<see cref="SnapshotFormat"/>);
/// CRC32C of all that (4). The newest two are kept. Without a file system, checkpoints complete but nothing is durable.
/// </summary>
/// <remarks>
/// Invariant: a checkpoint gets its final name after it was synced. Older ones are deleted after it was read back
/// (StoreEquivalenceProperties).
/// </remarks>
internal sealed class MemoryStateStore : IStateStore
{
    /// <summary>Format of the checkpoints.</summary>
    public static readonly FileFormat Format = new(Prefix + "*", "RTKVMEM1", oldest: 1, newest: 1);

    private const int HeadBytes = FileFormat.HeadBytes + 12;
    private const string Prefix = "checkpoint-";
    private const string Temporary = "checkpoint.tmp";

    private readonly SortedDictionary<uint, MemoryGroupState> _groups = [];
    private readonly IFileSystem? _files;
    private readonly string _directory;
    private ulong _sequence;
    private PooledBuffer? _pending;
    private CompletedCheckpoint? _pendingResult;

    /// <summary>Creates a store without a file system.</summary>
    public MemoryStateStore() => _directory = "";

    private MemoryStateStore(IFileSystem files, string directory)
    {
        _files = files;
        _directory = directory;
    }

    public IReadOnlyCollection<uint> Groups => _groups.Keys;

    /// <summary>Set to imitate a nearly full disk.</summary>
    public bool IsShortOfSpace { get; set; }

    /// <summary>
    /// Opens the store in a directory from its newest intact checkpoint. Creates the store if the directory is empty.
    /// </summary>
    /// <exception cref="StoreDamagedException">There is no intact checkpoint.</exception>
    /// <exception cref="UnsupportedFormatException">A checkpoint has a later format.</exception>
    public static MemoryStateStore Open(IFileSystem files, string directory)
    {
        StoreRecovery.MakeDirectoryDurable(files, directory);
        files.DeleteFile(Path.Combine(directory, Temporary));
        var store = new MemoryStateStore(files, directory);
        var sequences = store.Sequences();
        foreach (var sequence in sequences)
        {
            if (store.TryLoad(sequence))
            {
                store.SaveAgain();
                return store;
            }

            Sometimes.Reached(Sometimes.CheckpointDamaged);
        }

        store._sequence = DamagedStore.FirstSequence(files, directory);
        return sequences.Count == 0 ? store : throw new StoreDamagedException($"no checkpoint in {directory} is whole");
    }

    public IGroupState Open(uint group)
    {
        if (!_groups.TryGetValue(group, out var state))
            _groups.Add(group, state = new MemoryGroupState(group));
        return state;
    }

    public void Drop(uint group) => _groups.Remove(group);

    public bool TryBeginCheckpoint()
    {
        if (_pending is not null)
            return false;
        _pending = new PooledBuffer();
        _pendingResult = new CompletedCheckpoint(_groups.ToDictionary(pair => pair.Key, pair => pair.Value.Applied));
        Serialise(_pending, ++_sequence);
        return true;
    }

    public CompletedCheckpoint? PollCheckpoint()
    {
        if (_pending is null)
            return null;
        using var content = _pending;
        _pending = null;
        if (_files is not null)
            Save(_files, content.Span);
        return _pendingResult;
    }

    public void Dispose()
    {
        _pending?.Dispose();
        _pending = null;
    }

    private string PathOf(ulong sequence) => Path.Combine(_directory, Prefix + sequence.ToString("D20", CultureInfo.InvariantCulture));

    /// <summary>Returns the sequence numbers of all checkpoints, newest first.</summary>
    private List<ulong> Sequences() => _files!.List(_directory)
        .Where(name => name.StartsWith(Prefix, StringComparison.Ordinal))
        .Select(name => ulong.Parse(name.AsSpan(Prefix.Length), CultureInfo.InvariantCulture))
        .OrderDescending().ToList();

    private void Serialise(PooledBuffer into, ulong sequence)
    {
        into.Write(Format.Head(1));
        into.SetLength(HeadBytes);
        BinaryPrimitives.WriteUInt64LittleEndian(into.WritableSpan[12..], sequence);
        BinaryPrimitives.WriteInt32LittleEndian(into.WritableSpan[20..], _groups.Count);
        foreach (var (group, state) in _groups)
        {
            var start = into.Length;
            into.SetLength(start + 32);
            using (var snapshot = state.OpenSnapshot())
            {
                while (snapshot.ReadChunk(into, 1 << 20))
                    continue;
            }
            var head = into.WritableSpan[start..];
            BinaryPrimitives.WriteUInt32LittleEndian(head, group);
            BinaryPrimitives.WriteUInt64LittleEndian(head[4..], state.Applied.Index);
            BinaryPrimitives.WriteUInt64LittleEndian(head[12..], state.Applied.Term);
            BinaryPrimitives.WriteInt64LittleEndian(head[20..], state.Applied.Time);
            BinaryPrimitives.WriteInt32LittleEndian(head[28..], head.Length - 32);
        }
        var crc = Crc32C.Compute(into.Span);
        BinaryPrimitives.WriteUInt32LittleEndian(into.GetSpan(4), crc);
        into.Advance(4);
    }

    private void Save(IFileSystem files, ReadOnlySpan<byte> content)
    {
        var temporary = Path.Combine(_directory, Temporary);
        files.DeleteFile(temporary);
        using (var file = files.Open(temporary, OpenMode.CreateNew))
        {
            file.Write(0, content);
            file.SyncData();
        }
        files.Rename(temporary, PathOf(_sequence));
        files.SyncDirectory(_directory);
        if (ReadWhole(_sequence) is not { } stored || !content.SequenceEqual(stored))
            throw new StoreFailedException($"checkpoint {_sequence} did not read back as it was written");
        foreach (var old in Sequences().Skip(2))
            files.DeleteFile(PathOf(old));
    }

    /// <summary>
    /// Writes the recovered checkpoint again, because its name may be in the page cache only. See
    /// <see cref="StoreRecovery"/>.
    /// </summary>
    private void SaveAgain()
    {
        try
        {
            Save(_files!, ReadWhole(_sequence)!);
        }
        catch (DiskFullException)
        {
            _files!.SyncDirectory(_directory);
        }
    }

    /// <summary>Returns the bytes of an intact checkpoint, else null.</summary>
    private byte[]? ReadWhole(ulong sequence)
    {
        using var file = _files!.Open(PathOf(sequence), OpenMode.Existing);
        var content = new byte[file.Length];
        try
        {
            if (file.Read(0, content) < content.Length || !Format.IsWhole(content))
                return null;
        }
        catch (IOException)
        {
            // A sector cannot be read.
            return null;
        }

        Format.ReadVersion(PathOf(sequence), content);
        return content.Length >= HeadBytes + sizeof(uint) && BinaryPrimitives.ReadUInt64LittleEndian(content.AsSpan(12)) == sequence ? content : null;
    }

    private bool TryLoad(ulong sequence)
    {
        if (ReadWhole(sequence) is not { } content)
            return false;
        var rest = content.AsSpan(HeadBytes..^4);
        for (var left = BinaryPrimitives.ReadInt32LittleEndian(content.AsSpan(20)); left > 0; left--)
        {
            var position = new AppliedPosition(
                BinaryPrimitives.ReadUInt64LittleEndian(rest[4..]),
                BinaryPrimitives.ReadUInt64LittleEndian(rest[12..]),
                BinaryPrimitives.ReadInt64LittleEndian(rest[20..]));
            var length = BinaryPrimitives.ReadInt32LittleEndian(rest[28..]);
            using var install = Open(BinaryPrimitives.ReadUInt32LittleEndian(rest)).BeginInstall();
            install.Write(rest.Slice(32, length));
            install.Complete(position);
            rest = rest[(32 + length)..];
        }
        _sequence = sequence;
        return true;
    }
}
