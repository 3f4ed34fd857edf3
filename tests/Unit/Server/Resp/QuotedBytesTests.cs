using System.Buffers;
using System.Text;
using RaftKv.Redis.Protocol;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

public sealed class QuotedBytesTests
{
    [Fact]
    public void Every_byte_except_NUL_is_restored()
    {
        var bytes = Enumerable.Range(1, 255).Select(static b => (byte)b).ToArray();
        Assert.Equal(bytes, Encode(QuotedBytes.Quote(bytes)));
    }

    [Fact]
    public void A_quote_ends_at_the_first_NUL() => Assert.Equal("ab", QuotedBytes.Quote("ab\0c"u8));

    /// <summary>The second half of U+1F480 is the surrogate that represents the byte 0x80.</summary>
    [Fact]
    public void Characters_next_to_a_quoted_byte_stay_UTF8()
    {
        byte[] expected = [.. "né \U0001F480"u8, 0x80, 0xFF, .. "\U0001F4FF é"u8];
        Assert.Equal(expected, Encode($"né \U0001F480{QuotedBytes.Quote([0x80, 0xFF])}\U0001F4FF é"));
    }

    /// <summary>A reply is one line.</summary>
    [Fact]
    public void An_error_contains_quoted_bytes_but_no_line_break()
    {
        var output = new ArrayBufferWriter<byte>();
        new RespWriter(output).Error($"ERR '{QuotedBytes.Quote([0xC3, 0x0D, 0x0A, 0xFE])}'");
        Assert.Equal("-ERR '\u00C3  \u00FE'\r\n", Encoding.Latin1.GetString(output.WrittenSpan));
    }

    private static byte[] Encode(string text)
    {
        var bytes = new byte[Encoding.UTF8.GetMaxByteCount(text.Length)];
        return bytes[..QuotedBytes.GetBytes(text, bytes)];
    }
}
