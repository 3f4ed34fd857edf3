using System.Buffers.Binary;

namespace RaftKv.Engine.Store;

/// <summary>
/// The beginning of a value of the kind <see cref="ValueKind.Run"/>: number of its elements (1), bytes of their names and values (2). The store
/// keeps both in its index, so it finds and measures elements without reading from disk.
/// </summary>
internal readonly record struct RunHead(int Count, int Bytes)
{
    public const int Size = 3;

    /// <summary>Maximum length of the whole value, and maximum number of elements.</summary>
    public const int MaxLength = 1024, MaxCount = 127;

    /// <summary>Bytes that the run counts in a range: those of the elements, and the id with which each key begins.</summary>
    public int RangeBytes => sizeof(ulong) + Bytes;

    /// <summary>Reads the head from the first bytes of a value of a given length. Returns false if the record is no run.</summary>
    public static bool TryRead(ValueKind kind, ReadOnlySpan<byte> start, int length, out RunHead head)
    {
        head = kind == ValueKind.Run && length is >= Size and <= MaxLength
            ? new RunHead(start[0], BinaryPrimitives.ReadUInt16LittleEndian(start[1..])) : default;
        return head.Count is > 0 and <= MaxCount && head.Bytes < length;
    }

    /// <summary>Returns the number of elements in a record: 1 unless it is a run.</summary>
    public static int CountOf(ValueKind kind, ReadOnlySpan<byte> value) => TryRead(kind, value, value.Length, out var head) ? head.Count : 1;

    public void Write(Span<byte> into)
    {
        into[0] = (byte)Count;
        BinaryPrimitives.WriteUInt16LittleEndian(into[1..], (ushort)Bytes);
    }
}
