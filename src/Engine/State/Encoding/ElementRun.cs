using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Encoding;

/// <summary>
/// Reads a run: neighbouring elements of a large collection in one record of the kind <see cref="ValueKind.Run"/>. The value has a
/// <see cref="RunHead"/>; for each element in the order of the names: length of the name (1), length of the value (1), name, value; and zeros.
/// </summary>
/// <remarks>
/// Invariant: the name in the key of a run is not above its first name, and is above all names of earlier records (<c>RunProperties</c>).
/// </remarks>
public ref struct ElementRun(ReadOnlySpan<byte> record)
{
    /// <summary>Feature level from which runs exist.</summary>
    public const int Level = 4;

    /// <summary>Bytes before the name of each element.</summary>
    public const int LengthBytes = 2;

    /// <summary>At least so many elements fit into a run. Fewer would save no memory.</summary>
    public const int MinCapacity = RunHead.MaxLength / MaxElementBytes;

    /// <summary>Maximum bytes of an element's name and value.</summary>
    private const int MaxElementBytes = 200;

    private ReadOnlySpan<byte> _rest = record[RunHead.Size..];
    private int _left = record[0];

    public ReadOnlySpan<byte> Name { get; private set; }

    public ReadOnlySpan<byte> Value { get; private set; }

    /// <summary>True if a run can hold the element. The empty name has its own meaning: <see cref="CollectionHead.MarksRename"/>.</summary>
    public static bool Fits(ReadOnlySpan<byte> name, ReadOnlySpan<byte> value) => !name.IsEmpty && name.Length + value.Length <= MaxElementBytes;

    /// <summary>Appends an element.</summary>
    public static void Write(PooledBuffer into, ReadOnlySpan<byte> name, ReadOnlySpan<byte> value)
    {
        into.WriteByte((byte)name.Length);
        into.WriteByte((byte)value.Length);
        into.Write(name);
        into.Write(value);
    }

    /// <summary>Returns the offset behind the element that begins at an offset.</summary>
    public static int EndOf(ReadOnlySpan<byte> bytes, int offset) => offset + LengthBytes + bytes[offset] + bytes[offset + 1];

    public static ReadOnlySpan<byte> NameAt(ReadOnlySpan<byte> bytes, int offset) => bytes.Slice(offset + LengthBytes, bytes[offset]);

    public static ReadOnlySpan<byte> ValueAt(ReadOnlySpan<byte> bytes, int offset) =>
        bytes.Slice(offset + LengthBytes + bytes[offset], bytes[offset + 1]);

    /// <summary>Checks a record that comes from another group or from a backup.</summary>
    public static bool IsWellFormed(ReadOnlySpan<byte> key, ReadOnlySpan<byte> value)
    {
        var previous = key[CollectionHead.IdSize..];
        if (!RunHead.TryRead(ValueKind.Run, value, value.Length, out var head) || !Fits(previous, []))
            return false;
        var (count, bytes) = (0, 0);
        for (var run = new ElementRun(value); run.MoveNext(); count++)
        {
            if (!Fits(run.Name, run.Value) || run.Name.SequenceCompareTo(previous) < Math.Min(count, 1))
                return false;
            previous = run.Name;
            bytes += run.Name.Length + run.Value.Length;
        }

        return head == new RunHead(count, bytes);
    }

    /// <summary>Moves to the next element. Returns false if there is none, or the bytes are malformed.</summary>
    public bool MoveNext()
    {
        if (_left == 0 || _rest.Length < LengthBytes || _rest.Length < EndOf(_rest, 0))
            return false;
        Name = NameAt(_rest, 0);
        Value = ValueAt(_rest, 0);
        _rest = _rest[EndOf(_rest, 0)..];
        _left--;
        return true;
    }
}
