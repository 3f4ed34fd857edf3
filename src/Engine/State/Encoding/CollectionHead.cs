using System.Buffers.Binary;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Encoding;

/// <summary>
/// The value of a key that holds a large collection: form 1 (1), id (8), number of elements (8), bytes of their names and values (8). Each
/// element is a record of <see cref="Keyspace.Elements"/> under the id (8, big-endian) and its name, or is in an <see cref="ElementRun"/>.
/// The value of a small collection is form 0 (1) and an <see cref="ElementList"/> in the order of the names.
/// </summary>
public readonly record struct CollectionHead(ulong Id, long Count, long Bytes)
{
    /// <summary>Bytes of the id before the name of an element.</summary>
    public const int IdSize = sizeof(ulong);

    internal const int Size = 1 + (3 * sizeof(ulong));

    internal const byte SmallForm = 0, LargeForm = 1;

    /// <summary>Reads the value of a user record. Returns false if it is no large collection.</summary>
    public static bool TryRead(ValueKind kind, ReadOnlySpan<byte> value, out CollectionHead head)
    {
        var isHead = value.Length == Size && value[0] == LargeForm && kind.HasElements();
        head = !isHead ? default : new CollectionHead(
            BinaryPrimitives.ReadUInt64LittleEndian(value[1..]),
            BinaryPrimitives.ReadInt64LittleEndian(value[9..]),
            BinaryPrimitives.ReadInt64LittleEndian(value[17..]));
        return isHead;
    }

    /// <summary>Returns the id of the collection from the key of an element's record.</summary>
    public static ulong IdOf(ReadOnlySpan<byte> elementKey) => BinaryPrimitives.ReadUInt64BigEndian(elementKey);

    /// <summary>True if a changed element can stand for a rename of its collection: it has the empty name.</summary>
    public static bool MarksRename(ReadOnlySpan<byte> elementKey) => elementKey.Length == IdSize;

    /// <summary>Returns the part of <see cref="Count"/> that the record of an element or run has.</summary>
    public static int CountOfElement(in TransferredRecords element) => RunHead.CountOf(element.Header.Kind, element.Value);

    /// <summary>Returns the part of <see cref="Bytes"/> that the record of an element or run has.</summary>
    public static long BytesOfElement(in TransferredRecords element) =>
        RunHead.TryRead(element.Header.Kind, element.Value, element.Value.Length, out var run) ? run.Bytes
        : element.Key.Length - IdSize + (long)element.Value.Length;

    /// <summary>Reads a stored head, expired or not. Reads no records of other kinds or lengths, which may be on disk.</summary>
    internal static bool TryReadStored(IGroupState state, Space users, ReadOnlySpan<byte> key, out CollectionHead head)
    {
        if (state.TryPeek(users, key, out var record))
            return TryRead(record.Header.Kind, record.Value, out head);
        head = default;
        return state.GetValueLength(users, key) == Size && TryReadOfLength(state, users, key, out head);
    }

    /// <summary>Returns the bytes that a value counts against a quota: its length, and the elements of a large collection.</summary>
    internal static long BytesOf(ValueKind kind, ReadOnlySpan<byte> value) => value.Length + (TryRead(kind, value, out var head) ? head.Bytes : 0);

    /// <summary>Like <see cref="BytesOf"/>, for a stored value; -1 if there is none.</summary>
    internal static long BytesOfStored(IGroupState state, Space users, ReadOnlySpan<byte> key, out long elements)
    {
        var length = state.GetValueLength(users, key);
        var head = length == Size && TryReadOfLength(state, users, key, out var stored) ? stored : default;
        elements = head.Count;
        return length + head.Bytes;
    }

    /// <summary>Returns the elements that a value counts against a quota: those of a large collection.</summary>
    internal static long ElementsOf(ValueKind kind, ReadOnlySpan<byte> value) => TryRead(kind, value, out var head) ? head.Count : 0;

    internal static void WriteElementKey(PooledBuffer into, ulong id, ReadOnlySpan<byte> name)
    {
        into.Clear();
        BinaryPrimitives.WriteUInt64BigEndian(into.GetSpan(IdSize), id);
        into.Advance(IdSize);
        into.Write(name);
    }

    internal void Write(Span<byte> into)
    {
        into[0] = LargeForm;
        BinaryPrimitives.WriteUInt64LittleEndian(into[1..], Id);
        BinaryPrimitives.WriteInt64LittleEndian(into[9..], Count);
        BinaryPrimitives.WriteInt64LittleEndian(into[17..], Bytes);
    }

    private static bool TryReadOfLength(IGroupState state, Space users, ReadOnlySpan<byte> key, out CollectionHead head)
    {
        head = default;
        if (!state.TryGetListed(users, key, out var listed) || !listed.Kind.HasElements())
            return false;
        var value = PooledBuffer.Rent(Size);
        var isHead = state.Read(users, key, value, out _) && TryRead(listed.Kind, value.Span, out head);
        value.Return();
        return isHead;
    }
}
