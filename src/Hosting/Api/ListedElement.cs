using System.Text;
using RaftKv.Engine;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Streams;
using RaftKv.Engine.Store;

namespace RaftKv.Hosting;

/// <summary>An element of any kind of collection, as users see it. The parts that its kind does not have are null.</summary>
internal sealed class ListedElement
{
    /// <summary>Place in a list or a sorted set, from 0.</summary>
    public long? Index { get; private init; }

    /// <summary>The field of a hash, the member of a set or a sorted set, or the id of a stream's entry as text.</summary>
    public byte[]? Name { get; private init; }

    public double? Score { get; private init; }

    /// <summary>The value in a hash or a list. For a stream, the bytes of an entry that are no list of fields.</summary>
    public byte[]? Value { get; private init; }

    /// <summary>The fields of a stream's entry. They are parsed on demand, because an entry can have millions.</summary>
    public IEnumerable<(ReadOnlyMemory<byte> Name, ReadOnlyMemory<byte> Value)>? Fields { get; private init; }

    /// <summary>Decodes a stored element. Accepts any bytes, because a restore can store them under any kind.</summary>
    public static ListedElement Of(ValueKind kind, long index, ReadOnlySpan<byte> name, ReadOnlySpan<byte> value) => kind switch
    {
        ValueKind.List => new() { Index = index, Value = value.ToArray() },
        ValueKind.Set => new() { Name = name.ToArray() },
        ValueKind.SortedSet => new() { Index = index, Name = SortedSetFormat.MemberOf(name).ToArray(), Score = SortedSetFormat.ScoreOf(name, value) },
        ValueKind.Stream when ElementList.TryCount(value, out _) => new() { Name = IdOf(name), Fields = ReadFields(value.ToArray()) },
        ValueKind.Stream => new() { Name = IdOf(name), Value = value.ToArray() },
        _ => new() { Name = name.ToArray(), Value = value.ToArray() },
    };

    private static byte[] IdOf(ReadOnlySpan<byte> name) => Encoding.UTF8.GetBytes(StreamId.Read(name).ToString());

    private static IEnumerable<(ReadOnlyMemory<byte> Name, ReadOnlyMemory<byte> Value)> ReadFields(ReadOnlyMemory<byte> fields)
    {
        for (var rest = fields; !rest.IsEmpty;)
            yield return (ReadBytes(ref rest), ReadBytes(ref rest));
    }

    private static ReadOnlyMemory<byte> ReadBytes(ref ReadOnlyMemory<byte> rest)
    {
        var reader = new ByteReader(rest.Span);
        Invariant.That(reader.TryReadBytes(out var bytes), "the fields of an entry were counted before");
        var read = rest[..^reader.Rest.Length];
        rest = rest[read.Length..];
        return read[^bytes.Length..];
    }
}
