using System.Buffers;
using System.Globalization;
using System.Text.Json;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// Writes long whole numbers as JSON strings, for a client that asks for it. Lua 5.1 prints only 14 digits of a number, and a revision or a fencing
/// token has 16.
/// </summary>
internal static class LongNumbers
{
    public const string Header = "RaftKv-Quote-Numbers";

    /// <summary>The least number with 15 digits.</summary>
    private const long Least = 100_000_000_000_000;

    /// <summary>True if the client wants long numbers in quotes.</summary>
    public static bool AreQuoted(HttpContext context) =>
        context.Request.Headers[Header] is [var value, ..] && !"false".Equals(value, StringComparison.OrdinalIgnoreCase);

    /// <summary>Writes a field with a whole number of 64 bits, signed or not.</summary>
    public static void WriteLongNumber(this Utf8JsonWriter json, string name, decimal value, bool isQuoted)
    {
        if (isQuoted && IsLong(value))
            json.WriteString(name, value.ToString(CultureInfo.InvariantCulture));
        else if (decimal.IsNegative(value))
            json.WriteNumber(name, (long)value);
        else
            json.WriteNumber(name, (ulong)value);
    }

    /// <summary>Returns a complete JSON text with its long numbers in quotes.</summary>
    public static byte[] Quote(ReadOnlySpan<byte> json)
    {
        var (quoted, copied) = (new ArrayBufferWriter<byte>(), 0);
        for (var reader = new Utf8JsonReader(json); reader.Read();)
        {
            if (reader.TokenType != JsonTokenType.Number || reader.ValueSpan.ContainsAny(".eE"u8) || !IsLong(reader.GetDecimal()))
                continue;
            quoted.Write(json[copied..(int)reader.TokenStartIndex]);
            quoted.Write<byte>([(byte)'"', .. reader.ValueSpan, (byte)'"']);
            copied = (int)reader.TokenStartIndex + reader.ValueSpan.Length;
        }

        return [.. quoted.WrittenSpan, .. json[copied..]];
    }

    private static bool IsLong(decimal value) => Math.Abs(value) >= Least;
}
