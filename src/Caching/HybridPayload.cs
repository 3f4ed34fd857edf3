using System.Buffers.Binary;
using System.Text;

namespace RaftKv.Caching;

/// <summary>What <c>HybridCache</c> stores in front of a value.</summary>
/// <remarks>
/// Layout: 3 (1 byte), version (1), random (2), creation time (8); flags, length, duration, local size (version 2 only), number of tags; the
/// key and each tag as length and UTF-8. Numbers without a size have 7 bits in each byte, the lowest first.
/// </remarks>
/// <param name="Created">Creation time in ticks, by the clock of the instance that made the value.</param>
/// <param name="Tags">The tags, with <see cref="LocalTags.Everything"/>.</param>
internal readonly record struct HybridPayload(long Created, List<string> Tags)
{
    private const int TimeOffset = 4, FixedSize = TimeOffset + sizeof(long);

    /// <summary>Returns null if the bytes have no known layout.</summary>
    public static HybridPayload? Read(ReadOnlySpan<byte> bytes)
    {
        if (bytes is not [3, (1 or 2) and var version, ..] || bytes.Length < FixedSize)
            return null;
        var rest = bytes[FixedSize..];
        var tagCount = 0UL;
        for (var numbers = version == 1 ? 4 : 5; numbers > 0; numbers--)
            tagCount = ReadNumber(ref rest);
        List<string> tags = [LocalTags.Everything];
        for (var text = 0UL; text <= tagCount; text++)
        {
            var length = ReadNumber(ref rest);
            if (length > (ulong)rest.Length)
                return null;
            if (text > 0)
                tags.Add(Encoding.UTF8.GetString(rest[..(int)length]));
            rest = rest[(int)length..];
        }

        return new(BinaryPrimitives.ReadInt64LittleEndian(bytes[TimeOffset..]), tags);
    }

    /// <summary>Returns the greatest number if the bytes end too early.</summary>
    private static ulong ReadNumber(ref ReadOnlySpan<byte> rest)
    {
        var last = rest.IndexOfAnyInRange<byte>(0, 0x7F);
        if (last < 0)
            return ulong.MaxValue;
        var number = 0UL;
        for (var i = last; i >= 0; i--)
            number = (number << 7) | (rest[i] & 0x7FUL);
        rest = rest[(last + 1)..];
        return number;
    }
}
