using System.Buffers;
using System.Globalization;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

/// <summary>Reads and writes the scores of sorted sets as Redis 7.0 does, which uses <c>strtod</c> and <c>%.17g</c> of C.</summary>
internal static class Scores
{
    private const int MaxLength = 32;

    private static readonly SearchValues<byte> AnySpace = SearchValues.Create(Spaces);

    private static ReadOnlySpan<byte> Spaces => " \t\n\v\f\r"u8;

    /// <summary>Reads a score or a weight. False for NaN, and for a number that is too large or too small for a double.</summary>
    public static bool TryParse(ReadOnlySpan<byte> text, out double score) => TryParseAny(text, out score, out var isInRange) && isInRange;

    /// <summary>Reads a bound of a range. It may be empty, begin with spaces, end at a NUL byte, and be beyond the range of a double.</summary>
    public static bool TryParseBound(ReadOnlySpan<byte> text, out double score, out bool isExcluded)
    {
        (score, isExcluded) = (0, text is [(byte)'(', ..]);
        text = text[(isExcluded ? 1 : 0)..(text.IndexOf((byte)0) is var end and >= 0 ? end : text.Length)];
        return text.IsEmpty || TryParseAny(text.TrimStart(Spaces), out score, out _);
    }

    /// <summary>Reads a weight of SORT. It may be empty, begin with spaces, and end at a NUL byte.</summary>
    public static bool TryParseWeight(ReadOnlySpan<byte> text, out double weight)
    {
        weight = 0;
        text = text[..(text.IndexOf((byte)0) is var end and >= 0 ? end : text.Length)];
        return text.IsEmpty || (TryParse(text.TrimStart(Spaces), out weight) && !double.IsSubnormal(weight));
    }

    /// <summary>Writes a double in RESP3, and a text in RESP2.</summary>
    public static void Write(RespWriter writer, double score)
    {
        if (writer.Protocol < 3)
        {
            WriteText(writer, score);
            return;
        }

        writer.Raw(","u8);
        writer.Raw(Format(score, stackalloc byte[MaxLength]));
        writer.Raw("\r\n"u8);
    }

    public static void WriteText(RespWriter writer, double score) => writer.Bulk(Format(score, stackalloc byte[MaxLength]));

    private static ReadOnlySpan<byte> Format(double score, Span<byte> text)
    {
        if (double.IsInfinity(score))
            return score > 0 ? "inf"u8 : "-inf"u8;
        score.TryFormat(text, out var length, "g17", CultureInfo.InvariantCulture);
        return text[..length];
    }

    private static bool TryParseAny(ReadOnlySpan<byte> text, out double score, out bool isInRange)
    {
        (score, isInRange) = (0, false);
        var unsigned = text is [(byte)'+' or (byte)'-', .. var rest] ? rest : text;
        var isHex = unsigned is [(byte)'0', (byte)'x' or (byte)'X', ..];
        var end = unsigned.IndexOfAny(isHex ? "pP"u8 : "eE"u8);
        var digits = unsigned[(isHex ? 2 : 0)..(end < 0 ? unsigned.Length : end)];
        if (text.ContainsAny(AnySpace)
            || !(isHex ? TryParseHex(digits, end < 0 ? "0"u8 : unsigned[(end + 1)..], out score) : RespNumbers.TryParseFloat(text, out score)))
            return false;
        score = isHex && text[0] == '-' ? -score : score;
        isInRange = double.IsInfinity(score) ? unsigned[0] is (byte)'i' or (byte)'I' : score != 0 || !digits.ContainsAnyExcept("0."u8);
        return true;
    }

    /// <param name="digits">May contain a point.</param>
    /// <param name="power">Decimal exponent of 2.</param>
    private static bool TryParseHex(ReadOnlySpan<byte> digits, ReadOnlySpan<byte> power, out double number)
    {
        number = 0;
        if (!digits.ContainsAnyExcept((byte)'.') || digits.Count((byte)'.') > 1 || power.Contains((byte)0)
            || !int.TryParse(power, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out var exponent))
            return false;
        var (bits, shift) = (0L, exponent - (digits.IndexOf((byte)'.') is var point and >= 0 ? 4L * (digits.Length - 1 - point) : 0));
        foreach (var digit in digits)
        {
            if (digit == '.')
                continue;
            if (!char.IsAsciiHexDigit((char)digit))
                return false;
            // Digits beyond the precision only decide the rounding.
            var value = digit <= '9' ? digit - '0' : (digit | 0x20) - 'a' + 10L;
            (bits, shift) = bits < 1L << 59 ? ((bits << 4) | value, shift) : (bits | Math.Min(value, 1), shift + 4);
        }

        number = Math.ScaleB(bits, int.CreateSaturating(shift));
        return true;
    }
}
