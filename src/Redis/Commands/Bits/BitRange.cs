using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

/// <summary>
/// Range argument of BITCOUNT and BITPOS: start and end in bytes or, with the word BIT, in bits. Negative positions
/// count from the end of the value. Immutable.
/// </summary>
internal sealed record BitRange
{
    private long _start;
    private long _end = -1;
    private bool _isInBits;

    public bool HasEnd { get; private init; }

    /// <summary>Error of the arguments, or null. Redis reports it only if the key exists.</summary>
    public string? Error { get; private init; }

    /// <summary>True if the range is empty for every value: two negative positions in the wrong order.</summary>
    public bool IsBackward => _start < 0 && _end < 0 && _start > _end;

    public static BitRange Read(RespArguments a, int index, bool needsEnd)
    {
        var count = a.Count - index;
        if (count > 3 || (count == 1 && needsEnd))
            return new() { Error = Replies.Syntax };
        if (count <= 0)
            return new();
        if (!RespNumbers.TryParse(a[index], out var start))
            return new() { Error = Replies.NotAnInteger };
        var (end, isInBits) = (-1L, count == 3 && a.Is(index + 2, "BIT"u8));
        var endError = count > 1 && !RespNumbers.TryParse(a[index + 1], out end) ? Replies.NotAnInteger : null;
        var unitError = count == 3 && !isInBits && !a.Is(index + 2, "BYTE"u8) ? Replies.Syntax : null;
        // If both arguments are wrong, BITCOUNT reports the first error and BITPOS the last, as in Redis.
        if ((needsEnd ? endError ?? unitError : unitError ?? endError) is { } error)
            return new() { Error = error };
        return new() { _start = start, _end = end, _isInBits = isInBits, HasEnd = count > 1 };
    }

    /// <summary>Returns the first and the last bit of the range in a value of this length. False if the range is empty.</summary>
    public bool TryLimitTo(int bytes, out long from, out long to)
    {
        var length = _isInBits ? (long)bytes << 3 : bytes;
        from = Math.Max(_start < 0 ? _start + length : _start, 0);
        to = Math.Min(Math.Max(_end < 0 ? _end + length : _end, 0), length - 1);
        if (from > to)
            return false;
        if (!_isInBits)
            (from, to) = (from << 3, (to << 3) + 7);
        return true;
    }
}
