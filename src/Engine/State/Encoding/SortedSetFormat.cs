using System.Buffers.Binary;
using RaftKv.Engine.Buffers;

namespace RaftKv.Engine.State.Encoding;

/// <summary>
/// How a sorted set is stored in a collection. Each member has two elements, so the first half of the collection is in the order of the members,
/// and the second half in the order of the scores:
/// 1. name: 0 (1), member; value: score (8).
/// 2. name: 1 (1), score (8), member; value: empty.
/// The bytes of scores have the order of the numbers. -0 is stored as 0.
/// </summary>
/// <remarks>Invariant: any bytes can be read, and no score is NaN (<c>SortedSetCommandTests</c>).</remarks>
public static class SortedSetFormat
{
    /// <summary>First byte of the names in each half.</summary>
    public const byte ByMember = 0, ByScore = 1;

    public const int ScoreSize = sizeof(double);

    /// <summary>Maximum length of a member, in bytes.</summary>
    public const int MemberCeiling = CommandLimits.NameCeiling - 1 - ScoreSize;

    private const ulong Sign = 1UL << 63;

    /// <summary>Returns the number of members in a collection with a number of elements.</summary>
    public static long CountMembers(long elements) => Math.Max(elements, 0) / 2;

    /// <summary>Replaces the content of <paramref name="buffer"/> by the name of a member's first element, and returns it.</summary>
    public static ReadOnlySpan<byte> NameOf(ReadOnlySpan<byte> member, PooledBuffer buffer)
    {
        buffer.Clear();
        buffer.WriteByte(ByMember);
        buffer.Write(member);
        return buffer.Span;
    }

    /// <summary>Replaces the content of <paramref name="buffer"/> by the name of a member's second element, and returns it.</summary>
    public static ReadOnlySpan<byte> NameOf(double score, ReadOnlySpan<byte> member, PooledBuffer buffer)
    {
        buffer.Clear();
        buffer.WriteByte(ByScore);
        WriteScore(buffer.GetSpan(ScoreSize), score);
        buffer.Advance(ScoreSize);
        buffer.Write(member);
        return buffer.Span;
    }

    /// <summary>Returns the member in the name of either element.</summary>
    public static ReadOnlySpan<byte> MemberOf(ReadOnlySpan<byte> name) => name[Math.Min(name.Length, name is [ByScore, ..] ? 1 + ScoreSize : 1)..];

    /// <summary>Returns the score in either element.</summary>
    public static double ScoreOf(ReadOnlySpan<byte> name, ReadOnlySpan<byte> value) => ReadScore(name is [ByScore, .. var rest] ? rest : value);

    public static void WriteScore(Span<byte> into, double score)
    {
        var bits = score == 0 ? 0 : BitConverter.DoubleToUInt64Bits(score);
        BinaryPrimitives.WriteUInt64BigEndian(into, bits >= Sign ? ~bits : bits | Sign);
    }

    /// <summary>Returns 0 for bytes that are no score.</summary>
    public static double ReadScore(ReadOnlySpan<byte> bytes) => BinaryPrimitives.TryReadUInt64BigEndian(bytes, out var bits)
        && BitConverter.UInt64BitsToDouble(bits >= Sign ? bits ^ Sign : ~bits) is var score && !double.IsNaN(score) ? score : 0;
}
