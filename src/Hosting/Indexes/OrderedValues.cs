using System.Buffers;
using System.Buffers.Binary;
using System.Globalization;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json;

namespace RaftKv.Hosting.Indexes;

/// <summary>The first byte of an encoded value. Persisted: numbers never change.</summary>
internal enum ValueTag : byte
{
    Null = 1,
    False = 2,
    True = 3,
    NegativeInfinity = 4,
    Negative = 5,
    Zero = 6,
    Positive = 7,
    PositiveInfinity = 8,
    NaN = 9,
    Date = 10,
    Duration = 11,
    Guid = 12,
    Text = 13,
}

/// <summary>Encodes JSON values so that their bytes have the order of the values. See docs/inside/indexes.md.</summary>
/// <remarks>
/// Invariant: no encoding begins with another one, and none depends on the machine's culture or time zone (<c>OrderedValuesTests</c>).
/// </remarks>
internal static class OrderedValues
{
    /// <summary>Number of bytes of a text, or characters of a number, that decide its order.</summary>
    public const int OrderedBytes = 512;

    private const int HashBytes = 16, MaxExponent = 30_000, ExponentBias = 0x8000;

    /// <summary>Writes any value. A string that does not fit the kind is text, and an object or array is null.</summary>
    /// <exception cref="InvalidOperationException">A string is not valid Unicode.</exception>
    public static ValueTag Write(IBufferWriter<byte> into, JsonElement value, FieldKind kind, bool ignoreCase) => value.ValueKind switch
    {
        JsonValueKind.False => WriteTag(into, ValueTag.False),
        JsonValueKind.True => WriteTag(into, ValueTag.True),
        JsonValueKind.Number => TryWriteNumber(into, value.GetRawText()) ?? WriteText(into, value.GetRawText(), ignoreCase),
        JsonValueKind.String => TryWriteAs(into, value, kind) ?? WriteText(into, value.GetString()!, ignoreCase),
        _ => WriteTag(into, ValueTag.Null),
    };

    /// <summary>Returns the bytes by which a text is compared.</summary>
    public static byte[] Fold(string text, bool ignoreCase) => Encoding.UTF8.GetBytes(ignoreCase ? CaseFolding.Fold(text) : text);

    private static ValueTag? TryWriteAs(IBufferWriter<byte> into, JsonElement value, FieldKind kind) => kind switch
    {
        FieldKind.Number => value.GetString()! switch
        {
            "-Infinity" => WriteTag(into, ValueTag.NegativeInfinity),
            "Infinity" => WriteTag(into, ValueTag.PositiveInfinity),
            "NaN" => WriteTag(into, ValueTag.NaN),
            var text => TryWriteNumber(into, text),
        },
        // A date without an offset would get that of the machine as a DateTimeOffset, and one with an offset as a DateTime.
        FieldKind.Date when value.TryGetDateTime(out var date) && date.Kind != DateTimeKind.Local => WriteTicks(into, ValueTag.Date, date.Ticks),
        FieldKind.Date when value.TryGetDateTimeOffset(out var date) => WriteTicks(into, ValueTag.Date, date.UtcTicks),
        FieldKind.Duration when TimeSpan.TryParseExact(value.GetString(), "c", CultureInfo.InvariantCulture, out var time) =>
            WriteTicks(into, ValueTag.Duration, time.Ticks),
        FieldKind.Guid when value.TryGetGuid(out var id) => WriteTag(into, ValueTag.Guid, id.ToByteArray(bigEndian: true)),
        _ => null,
    };

    private static ValueTag WriteTag(IBufferWriter<byte> into, ValueTag tag, ReadOnlySpan<byte> body = default)
    {
        into.Write([(byte)tag]);
        into.Write(body);
        return tag;
    }

    private static ValueTag WriteTicks(IBufferWriter<byte> into, ValueTag tag, long ticks)
    {
        Span<byte> body = stackalloc byte[sizeof(long)];
        BinaryPrimitives.WriteInt64BigEndian(body, ticks ^ long.MinValue);
        return WriteTag(into, tag, body);
    }

    public static ValueTag WriteText(IBufferWriter<byte> into, string text, bool ignoreCase)
    {
        var bytes = Fold(text, ignoreCase);
        WriteTag(into, ValueTag.Text);
        ReadOnlySpan<byte> rest = bytes.AsSpan(0, Math.Min(bytes.Length, OrderedBytes));
        for (int low; (low = rest.IndexOfAny((byte)0, (byte)1)) >= 0; rest = rest[(low + 1)..])
        {
            into.Write(rest[..low]);
            into.Write([(byte)1, (byte)(rest[low] + 1)]);
        }

        into.Write(rest);
        into.Write([bytes.Length > OrderedBytes ? byte.MaxValue : byte.MinValue]);
        if (bytes.Length > OrderedBytes)
            into.Write<byte>(SHA256.HashData(bytes).AsSpan(0, HashBytes));
        return ValueTag.Text;
    }

    /// <summary>Writes a number as 0.digits times a power of ten, which is exact for all of .NET's types.</summary>
    private static ValueTag? TryWriteNumber(IBufferWriter<byte> into, ReadOnlySpan<char> text)
    {
        var isNegative = text.StartsWith('-');
        text = text[(isNegative ? 1 : 0)..];
        var exponent = 0;
        if (text.IndexOfAny('e', 'E') is >= 0 and var mark)
        {
            if (!int.TryParse(text[(mark + 1)..], NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out exponent))
                return null;
            text = text[..mark];
        }

        var point = text.IndexOf('.');
        var all = point < 0 ? text : string.Concat(text[..point], text[(point + 1)..]).AsSpan();
        if (all.Length is 0 or > OrderedBytes || all.ContainsAnyExceptInRange('0', '9') || exponent is < -MaxExponent or > MaxExponent)
            return null;
        var digits = all.Trim('0');
        if (digits.IsEmpty)
            return WriteTag(into, ValueTag.Zero);
        exponent += (point < 0 ? all.Length : point) - all.IndexOfAnyExcept('0');
        Span<byte> body = stackalloc byte[sizeof(ushort) + (digits.Length / 2) + 1];
        body.Clear();
        BinaryPrimitives.WriteUInt16BigEndian(body, (ushort)(exponent + ExponentBias));
        for (var i = 0; i < digits.Length; i++)
            body[sizeof(ushort) + (i / 2)] |= (byte)((digits[i] - '0' + 1) << (i % 2 == 0 ? 4 : 0));
        for (var i = 0; isNegative && i < body.Length; i++)
            body[i] ^= byte.MaxValue;
        return WriteTag(into, isNegative ? ValueTag.Negative : ValueTag.Positive, body);
    }
}
