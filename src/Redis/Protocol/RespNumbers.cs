using System.Buffers.Text;
using System.Globalization;
using System.Text;

namespace RaftKv.Redis.Protocol;

/// <summary>Parses numbers in arguments by the rules of Redis: one canonical form for integers, no spaces.</summary>
internal static class RespNumbers
{
    public static bool TryParse(ReadOnlySpan<byte> text, out long value)
    {
        value = 0;
        if (text.IsEmpty || text.Length > 20 || text[0] == (byte)'+')
            return false;
        var digits = text[0] == (byte)'-' ? text[1..] : text;
        if (digits.IsEmpty || (digits[0] == (byte)'0' && (digits.Length > 1 || text.Length > 1)))
            return false;
        return Utf8Parser.TryParse(text, out value, out var used) && used == text.Length;
    }

    /// <summary>
    /// Reads a decimal number. <c>inf</c>, <c>infinity</c> and numbers beyond the range of a double are infinite. False
    /// for NaN.
    /// </summary>
    public static bool TryParseFloat(ReadOnlySpan<byte> text, out double value)
    {
        var unsigned = text.Length > 0 && text[0] is (byte)'+' or (byte)'-' ? text[1..] : text;
        if (Ascii.EqualsIgnoreCase(unsigned, "inf"u8))
        {
            value = text[0] == (byte)'-' ? double.NegativeInfinity : double.PositiveInfinity;
            return true;
        }

        // .NET ignores NUL bytes behind a number.
        return double.TryParse(text.IndexOf((byte)0) < 0 ? text : default,
            NumberStyles.AllowLeadingSign | NumberStyles.AllowDecimalPoint | NumberStyles.AllowExponent, CultureInfo.InvariantCulture, out value)
                && !double.IsNaN(value);
    }
}
