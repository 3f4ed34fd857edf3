using System.Buffers;
using System.Buffers.Text;
using System.Text;

namespace RaftKv.Redis.Protocol;

/// <summary>
/// Writes replies in the protocol version that the connection chose. Types that only RESP3 has (null, map, set, push)
/// get their old form in RESP2.
/// </summary>
internal sealed class RespWriter(IBufferWriter<byte> output)
{
    private const int MaxHeaderLength = 32;

    /// <summary>Destination of the bytes. <see cref="Execution.ReplyChannel"/> changes it to discard replies.</summary>
    public IBufferWriter<byte> Output { get; set; } = output;

    /// <summary>Protocol version: 2 or 3.</summary>
    public int Protocol { get; set; } = 2;

    /// <summary>Last error that was written. The caller resets it to null.</summary>
    public string? LastError { get; set; }

    /// <summary>Bytes written since the start of the connection.</summary>
    public long Written { get; private set; }

    public void Ok() => Raw("+OK\r\n"u8);

    public void Simple(ReadOnlySpan<byte> text)
    {
        var span = Output.GetSpan(text.Length + 3);
        span[0] = (byte)'+';
        text.CopyTo(span[1..]);
        "\r\n"u8.CopyTo(span[(text.Length + 1)..]);
        Advance(text.Length + 3);
    }

    /// <summary>
    /// Writes an error; its first word is the code. Line breaks become spaces, because they would forge further
    /// replies. <see cref="QuotedBytes"/> are restored.
    /// </summary>
    public void Error(string text)
    {
        LastError = text;
        var span = Output.GetSpan(Encoding.UTF8.GetMaxByteCount(text.Length) + 3);
        span[0] = (byte)'-';
        var length = QuotedBytes.GetBytes(text, span[1..]);
        var body = span.Slice(1, length);
        body.Replace((byte)'\r', (byte)' ');
        body.Replace((byte)'\n', (byte)' ');
        "\r\n"u8.CopyTo(span[(length + 1)..]);
        Advance(length + 3);
    }

    public void Integer(long value)
    {
        if ((ulong)value <= 9)
        {
            var small = Output.GetSpan(4);
            small[0] = (byte)':';
            small[1] = (byte)('0' + value);
            small[2] = (byte)'\r';
            small[3] = (byte)'\n';
            Advance(4);
            return;
        }
        Header((byte)':', value);
    }

    public void Bulk(ReadOnlySpan<byte> value)
    {
        // Common case: one span for header, small value and trailer.
        if (value.Length <= 2048)
        {
            var span = Output.GetSpan(value.Length + MaxHeaderLength);
            span[0] = (byte)'$';
            Utf8Formatter.TryFormat(value.Length, span[1..], out var digits);
            var at = digits + 1;
            span[at++] = (byte)'\r';
            span[at++] = (byte)'\n';
            value.CopyTo(span[at..]);
            at += value.Length;
            span[at++] = (byte)'\r';
            span[at++] = (byte)'\n';
            Advance(at);
            return;
        }
        Header((byte)'$', value.Length);
        Raw(value);
        Raw("\r\n"u8);
    }

    public void Bulk(string text)
    {
        var bytes = Encoding.UTF8.GetBytes(text);
        Bulk(bytes);
    }

    /// <summary>Writes text of several lines: verbatim in RESP3, bulk in RESP2.</summary>
    public void Text(string text)
    {
        if (Protocol < 3)
        {
            Bulk(text);
            return;
        }
        var bytes = Encoding.UTF8.GetBytes(text);
        Header((byte)'=', bytes.Length + 4);
        Raw("txt:"u8);
        Raw(bytes);
        Raw("\r\n"u8);
    }

    public void Null() => Raw(Protocol < 3 ? "$-1\r\n"u8 : "_\r\n"u8);

    public void NullArray() => Raw(Protocol < 3 ? "*-1\r\n"u8 : "_\r\n"u8);

    public void Array(long count) => Header((byte)'*', count);

    /// <summary>Begins a message that the client did not request: a push in RESP3.</summary>
    public void Push(long count) => Header(Protocol < 3 ? (byte)'*' : (byte)'>', count);

    public void Set(long count) => Header(Protocol < 3 ? (byte)'*' : (byte)'~', count);

    /// <summary>Begins a map of <paramref name="count"/> pairs: a flat array in RESP2.</summary>
    public void Map(long count) => Header(Protocol < 3 ? (byte)'*' : (byte)'%', Protocol < 3 ? count * 2 : count);

    /// <summary>Appends bytes that are already RESP.</summary>
    public void Raw(ReadOnlySpan<byte> bytes)
    {
        Output.Write(bytes);
        Written += bytes.Length;
    }

    private void Header(byte type, long value)
    {
        var span = Output.GetSpan(MaxHeaderLength);
        span[0] = type;
        Utf8Formatter.TryFormat(value, span[1..], out var digits);
        span[digits + 1] = (byte)'\r';
        span[digits + 2] = (byte)'\n';
        Advance(digits + 3);
    }

    private void Advance(int count)
    {
        Output.Advance(count);
        Written += count;
    }
}
