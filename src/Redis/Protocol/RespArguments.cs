using System.Runtime.InteropServices;
using System.Text;
using RaftKv.Engine.Buffers;

namespace RaftKv.Redis.Protocol;

/// <summary>Position of an argument, relative to the start of its command.</summary>
internal readonly record struct ArgumentRange(int Start, int Length);

/// <summary>
/// A view of a parsed command. Argument 0 is the command's name. Valid until the parser or its buffer is used again.
/// </summary>
internal readonly ref struct RespArguments
{
    private readonly ReadOnlySpan<byte> _bytes;
    private readonly ReadOnlySpan<ArgumentRange> _ranges;

    public RespArguments(ReadOnlySpan<byte> bytes, ReadOnlySpan<ArgumentRange> ranges)
    {
        _bytes = bytes;
        _ranges = ranges;
    }

    public int Count => _ranges.Length;

    /// <summary>Returns a view of separate arguments. It replaces the content of the buffer and the list.</summary>
    public static RespArguments Join(byte[][] arguments, PooledBuffer bytes, List<ArgumentRange> ranges)
    {
        bytes.Clear();
        ranges.Clear();
        foreach (var argument in arguments)
        {
            ranges.Add(new ArgumentRange(bytes.Length, argument.Length));
            bytes.Write(argument);
        }

        return new(bytes.Span, CollectionsMarshal.AsSpan(ranges));
    }

    /// <summary>Like the other overload, for arguments with one byte in each char.</summary>
    public static RespArguments Join(string[] arguments, PooledBuffer bytes, List<ArgumentRange> ranges)
    {
        bytes.Clear();
        ranges.Clear();
        foreach (var argument in arguments)
        {
            ranges.Add(new ArgumentRange(bytes.Length, argument.Length));
            bytes.Advance(Encoding.Latin1.GetBytes(argument, bytes.GetSpan(argument.Length)));
        }

        return new(bytes.Span, CollectionsMarshal.AsSpan(ranges));
    }

    public byte[][] ToArrays()
    {
        var copies = new byte[Count][];
        for (var i = 0; i < copies.Length; i++)
            copies[i] = this[i].ToArray();
        return copies;
    }

    /// <summary>Returns the command that begins at an argument.</summary>
    public RespArguments From(int index) => new(_bytes, _ranges[index..]);

    public ReadOnlySpan<byte> this[int index] => _bytes.Slice(_ranges[index].Start, _ranges[index].Length);

    /// <summary>True for a line of an HTTP request that cannot be a Redis command.</summary>
    public bool IsHttp => Is(0, "POST"u8) || Is(0, "HOST:"u8);

    /// <summary>Compares an argument with a word, ignoring case.</summary>
    public bool Is(int index, ReadOnlySpan<byte> upperCaseWord) => System.Text.Ascii.EqualsIgnoreCase(this[index], upperCaseWord);
}
