using System.Buffers.Binary;
using System.IO.Hashing;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Execution;

/// <summary>
/// Counts the keys that refer to each large collection. <see cref="RecordWriter"/> reports every change, so commands, expiry, transactions, moves
/// and restores need no code for it. A count is needed because these write the records of a renamed collection in any order.
/// </summary>
/// <remarks>
/// Records in <see cref="Keyspace.Collections"/>: under an id (8, big-endian) the number of its keys (8); under the empty key the bytes of the
/// elements of all keys (8). Records with 0 are removed.
/// Invariant: the id of each stored element has a count here, or is listed as garbage, and never both (<c>LargeCollectionTests</c>).
/// </remarks>
internal sealed class LargeCollections(CommandContext context, StagedState state) : IDisposable
{
    /// <summary>Feature level from which collections can be large.</summary>
    public const int Level = 3;

    /// <summary>Feature level from which a split learns of renames: <see cref="CollectionHead.MarksRename"/>.</summary>
    public const int RenameMarkLevel = 4;

    private readonly PooledBuffer _value = new();

    // Bytes by partition. Each write under a quota needs them, and their record may be on disk.
    private readonly Dictionary<uint, long> _bytes = [];
    private uint _created;

    // An id that has a count or is garbage. Most elements follow their key's record, or another element of it.
    private (uint Partition, ulong Id)? _known;

    /// <summary>Elements that the writes of keys have added, less those that they have removed. A rollback does not change the number.</summary>
    public long AddedElements { get; private set; }

    /// <summary>Bytes of the names and values in a partition's large collections, without garbage.</summary>
    public long BytesOf(uint partition)
    {
        if (state.Count(new Space(partition, Keyspace.Collections)) == 0)
            return 0;
        if (_bytes.TryGetValue(partition, out var bytes))
            return bytes;
        // A query may get a placeholder.
        return state.Fetched is null ? _bytes[partition] = Read(partition, []) : Read(partition, []);
    }

    public void Begin() => (_created, _known) = (0, null);

    /// <summary>Call it when records were restored, cleared or installed.</summary>
    public void Forget()
    {
        _known = null;
        _bytes.Clear();
    }

    /// <summary>Call it when an id is no longer listed as garbage.</summary>
    public void OnCollected() => _known = null;

    /// <summary>
    /// Returns the id for a new collection. It is a hash, because a restore can put collections of several partitions into one, and their
    /// revisions are not distinct.
    /// </summary>
    public ulong NewId()
    {
        Span<byte> bytes = stackalloc byte[20];
        BinaryPrimitives.WriteUInt64LittleEndian(bytes, context.Revision);
        BinaryPrimitives.WriteUInt32LittleEndian(bytes[8..], context.Group);
        BinaryPrimitives.WriteUInt32LittleEndian(bytes[12..], context.PartitionNumber);
        while (true)
        {
            BinaryPrimitives.WriteUInt32LittleEndian(bytes[16..], _created++);
            if (XxHash3.HashToUInt64(bytes) is var id && !IsKnown(context.PartitionNumber, id))
                return id;
        }
    }

    /// <summary>Call it before a user record is written, or removed with an empty value.</summary>
    public void OnReplacing(Space users, ReadOnlySpan<byte> key, ValueKind kind, ReadOnlySpan<byte> value)
    {
        var partition = users.Partition;
        var has = CollectionHead.TryRead(kind, value, out var after) && context.Level >= Level;
        if (!has && state.Count(new Space(partition, Keyspace.Collections)) == 0)
            return;
        var had = CollectionHead.TryReadStored(state, users, key, out var before);
        if (has || had)
            context.Records.EnsureUndo();
        if (has && !(had && before.Id == after.Id))
            AddKeys(partition, after.Id, 1);
        else if (has && MarksRenames(partition) && state.TryGetListed(users, key, out var old) && old.ExpireAt != 0 && context.Time > old.ExpireAt)
            OnRestored(partition, key);
        if (had && !(has && before.Id == after.Id))
            AddKeys(partition, before.Id, -1);
        AddedElements += after.Count - before.Count;
        if (after.Bytes != before.Bytes)
            Write(partition, [], _bytes[partition] = Math.Max(0, BytesOf(partition) + after.Bytes - before.Bytes));
        if (has)
            _known = (partition, after.Id);
    }

    /// <summary>Call it before an element is written. It is garbage until a key refers to its collection.</summary>
    public void OnElement(uint partition, ReadOnlySpan<byte> elementKey)
    {
        var id = CollectionHead.IdOf(elementKey);
        if (_known != (partition, id) && !IsKnown(partition, id))
            context.Garbage.Add(partition, elementKey[..CollectionHead.IdSize]);
        _known = (partition, id);
    }

    /// <summary>
    /// Call it for each key of an exported partition that a rollback has restored, or that a commit writes after its expiry. A split may have
    /// taken the mark of a rename while this key seemed absent, so the mark is repeated.
    /// </summary>
    public void OnRestored(uint partition, ReadOnlySpan<byte> key)
    {
        if (!MarksRenames(partition) || !CollectionHead.TryReadStored(state, new Space(partition, Keyspace.User), key, out var head))
            return;
        CollectionHead.WriteElementKey(_value, head.Id, []);
        context.Records.ListAsChanged(partition, _value.Span, isElement: true);
    }

    public void Dispose() => _value.Dispose();

    private bool MarksRenames(uint partition) => context.Level >= RenameMarkLevel && context.Records.IsSplitting(partition);

    private bool IsKnown(uint partition, ulong id)
    {
        Span<byte> key = stackalloc byte[CollectionHead.IdSize];
        BinaryPrimitives.WriteUInt64BigEndian(key, id);
        return state.GetValueLength(new Space(partition, Keyspace.Collections), key) >= 0 || context.Garbage.Contains(partition, key);
    }

    private void AddKeys(uint partition, ulong id, int keys)
    {
        Span<byte> key = stackalloc byte[CollectionHead.IdSize];
        BinaryPrimitives.WriteUInt64BigEndian(key, id);
        var before = Read(partition, key);
        if (keys > 0 && MarksRenames(partition) && IsKnown(partition, id))
            context.Records.ListAsChanged(partition, key, isElement: true);
        Write(partition, key, before + keys);
        if (before + keys <= 0)
            context.Garbage.Add(partition, key);
        else if (before == 0)
            context.Garbage.Remove(partition, key);
    }

    private long Read(uint partition, ReadOnlySpan<byte> key)
    {
        _value.Clear();
        return state.Read(new Space(partition, Keyspace.Collections), key, _value, out _) ? BinaryPrimitives.ReadInt64LittleEndian(_value.Span) : 0;
    }

    private void Write(uint partition, ReadOnlySpan<byte> key, long number)
    {
        Span<byte> value = stackalloc byte[sizeof(long)];
        BinaryPrimitives.WriteInt64LittleEndian(value, number);
        if (number > 0)
            context.Records.Write(new Space(partition, Keyspace.Collections), key, new RecordHeader(context.Index, 0), value);
        else
            context.Records.Remove(new Space(partition, Keyspace.Collections), key, context.Index);
    }
}
