using System.Globalization;

namespace RaftKv.Redis.Scripts.Interpreter;

/// <summary>Converts between numbers and text as the C library does for Lua 5.1.</summary>
internal static class LuaNumbers
{
    public const string Spaces = " \t\n\v\f\r";

    /// <summary>Significant digits that preserve each double.</summary>
    public const int ExactDigits = 17;

    private static readonly CultureInfo Invariant = CultureInfo.InvariantCulture;

    /// <summary>Formats like <c>%.14g</c>, or with another number of significant digits.</summary>
    public static string Format(double value, int digits = 14)
    {
        if (!double.IsFinite(value))
            return (double.IsNegative(value) ? "-" : "") + (double.IsNaN(value) ? "nan" : "inf");
        if (digits >= 14 && (value != 0 || double.IsPositive(value)) && Math.Abs(value) < 1e14 && double.IsInteger(value))
            return ((long)value).ToString(Invariant);
        return value.ToString(digits == 14 ? "g14" : $"g{Math.Max(1, digits)}", Invariant);
    }

    /// <summary>Formats a finite number like <c>%f</c>.</summary>
    public static string FormatFixed(double value, int decimals) => value.ToString($"f{decimals}", Invariant);

    /// <summary>Formats a finite number like <c>%e</c>, with at least two digits in the exponent.</summary>
    public static string FormatScientific(double value, int decimals)
    {
        var text = value.ToString($"e{decimals}", Invariant);
        return text[^3] == '0' ? text.Remove(text.Length - 3, 1) : text;
    }

    /// <summary>Reads a decimal or hexadecimal number. Returns null for other text.</summary>
    public static double? Parse(ReadOnlySpan<char> text)
    {
        text = text.Trim(Spaces);
        var unsigned = WithoutSign(text, out var sign);
        if (unsigned is ['0', 'x' or 'X', ..])
            return sign * ParseDigits(unsigned[2..], 16, out _);
        if (unsigned.Equals("inf", StringComparison.OrdinalIgnoreCase))
            return sign * double.PositiveInfinity;
        return double.TryParse(text, NumberStyles.Float, Invariant, out var value) ? double.CopySign(value, sign) : null;
    }

    /// <summary>Reads an integer in a base from 2 to 36, as an unsigned number of 64 bits. Returns null for other text.</summary>
    public static double? Parse(ReadOnlySpan<char> text, int radix)
    {
        text = WithoutSign(text.Trim(Spaces), out var sign);
        if (radix == 16 && text is ['0', 'x' or 'X', ..])
            text = text[2..];
        if (ParseDigits(text, radix, out var exact) is null)
            return null;
        return exact is not { } value ? ulong.MaxValue : sign < 0 ? unchecked(0 - value) : value;
    }

    /// <summary>Drops the fraction. A number outside the range becomes the lowest integer, as in Redis on x64.</summary>
    public static long Truncate(double value) => Math.Abs(value) < -(double)long.MinValue ? (long)value : long.MinValue;

    // The exact value is null above 64 bits. Rounding after each digit would change the low bits of a hash.
    private static double? ParseDigits(ReadOnlySpan<char> text, int radix, out ulong? exact)
    {
        exact = 0;
        var value = 0d;
        foreach (var c in text)
        {
            var digit = char.IsAsciiDigit(c) ? c - '0' : char.IsAsciiLetter(c) ? (c | 0x20) - 'a' + 10 : radix;
            if (digit >= radix)
                return null;
            exact = exact <= (ulong.MaxValue - (ulong)digit) / (ulong)radix ? exact * (ulong)radix + (ulong)digit : null;
            value = exact is { } whole ? whole : value * radix + digit;
        }
        return text.IsEmpty ? null : value;
    }

    private static ReadOnlySpan<char> WithoutSign(ReadOnlySpan<char> text, out int sign)
    {
        sign = text is ['-', ..] ? -1 : 1;
        return text is ['-' or '+', ..] ? text[1..] : text;
    }
}
