using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Engine.State.Commands.SortedSets;

/// <summary>Reads members of a sorted set in a command or a result. For each: member (length, bytes), score (8; IEEE 754, never NaN).</summary>
public ref struct MemberList(ReadOnlySpan<byte> bytes)
{
    private ByteReader _reader = new(bytes);

    public ReadOnlySpan<byte> Member { get; private set; }

    public double Score { get; private set; }

    /// <summary>Appends a member.</summary>
    public static void Write(PooledBuffer into, ReadOnlySpan<byte> member, double score)
    {
        into.WriteBytes(member);
        into.WriteInt64(BitConverter.DoubleToInt64Bits(score));
    }

    /// <summary>Counts the members that are not read yet. Returns false if other bytes follow them.</summary>
    public readonly bool TryCount(out int count)
    {
        var rest = this;
        for (count = 0; rest.MoveNext();)
            count++;
        return rest._reader.AtEnd;
    }

    /// <summary>Moves to the next member. Returns false if there is none, or the bytes are malformed.</summary>
    public bool MoveNext()
    {
        var rest = _reader;
        if (!rest.TryReadBytes(out var member) || !rest.TryReadInt64(out var bits) || double.IsNaN(BitConverter.Int64BitsToDouble(bits)))
            return false;
        Member = member;
        Score = BitConverter.Int64BitsToDouble(bits);
        _reader = rest;
        return true;
    }
}
