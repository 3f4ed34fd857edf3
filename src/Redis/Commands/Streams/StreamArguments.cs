using RaftKv.Engine.State.Commands.Streams;
using RaftKv.Engine.State.Streams;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

/// <summary>Reads the arguments that several commands for streams have. Methods that return a text return an error, or null.</summary>
internal static class StreamArguments
{
    public const string InvalidId = "ERR Invalid stream ID specified as stream command argument";

    /// <summary>Entries that a command with ~ and without LIMIT trims at most, as with the default settings of Redis.</summary>
    private const int DefaultLimit = 10_000;

    private const int MaxIdLength = 127;

    /// <summary>Streams that one command reads. The command for each repeats the names of the group and the consumer.</summary>
    private const int MaxStreams = 1_024;

    /// <summary>Like <see cref="CheckLevelAndNames"/>, for XREAD and XREADGROUP.</summary>
    public static string? CheckRead(RespSession session, RespArguments a, KeyPositions keys) =>
        keys.Last - keys.First + 1 is var count and > MaxStreams ? $"ERR the command would read {count} streams; the limit is {MaxStreams} streams"
        : CheckLevelAndNames(session, a, 1, keys.First);

    /// <summary>Like <see cref="CollectionLevel.Check"/>, for a command whose arguments beside its keys are names, ids and numbers.</summary>
    public static string? CheckLevelAndNames(RespSession session, RespArguments a, int from, int end)
    {
        for (var i = from; i < end; i++)
        {
            if (a[i].Length > StreamNames.MaxLength)
                return $"ERR the name of the group or consumer has {a[i].Length} bytes; the limit is {StreamNames.MaxLength} bytes";
        }

        return CollectionLevel.Check(session, a);
    }

    /// <summary>Returns the date by which a read measures idle times: that of the stream's group, if this node knows it.</summary>
    public static long DateOf(RespSession session, ReadOnlySpan<byte> key) =>
        new GroupClock(session.Server, session.Keys.RouteOf(session.Keys.HashOf(key)).Group).Date;

    public static bool TryReadId(ReadOnlySpan<byte> text, out StreamId id, ulong sequence = 0) =>
        StreamId.TryParse(text.Length > MaxIdLength ? [] : text, sequence, out id);

    /// <summary>Like <see cref="TryReadId"/>, and accepts - and + for the smallest and the greatest id.</summary>
    public static bool TryReadIdOrEnd(ReadOnlySpan<byte> text, out StreamId id, ulong sequence = 0)
    {
        id = text is [(byte)'+'] ? StreamId.Max : default;
        return text is [(byte)'+' or (byte)'-'] || TryReadId(text, out id, sequence);
    }

    /// <summary>Reads ids from a position on, until an argument is none.</summary>
    public static StreamId[] ReadIds(RespArguments a, int from)
    {
        var (ids, count) = (new StreamId[a.Count - from], 0);
        while (count < ids.Length && TryReadId(a[from + count], out ids[count]))
            count++;
        return count == ids.Length ? ids : ids[..count];
    }

    /// <summary>Reads the ends of a range. An end after ( is left out.</summary>
    public static string? ReadRange(ReadOnlySpan<byte> start, ReadOnlySpan<byte> end, out StreamRange range)
    {
        var (startError, endError) = (ReadEnd(start, isStart: true, out var from), ReadEnd(end, isStart: false, out var to));
        range = new(from, to);
        return startError ?? endError;
    }

    /// <summary>Reads the options of XTRIM, or those of XADD up to its id.</summary>
    /// <param name="at">Position of the first argument that is no option.</param>
    public static string? ReadTrim(RespArguments a, bool isAdd, out StreamTrim trim, out bool mustExist, out int at)
    {
        (trim, mustExist) = (default, false);
        var (hasRule, isApproximate, limit) = (false, false, -1L);
        for (at = 2; at < a.Count; at++)
        {
            var hasValue = at + 1 < a.Count;
            if (hasValue && (a.Is(at, "MAXLEN"u8) || a.Is(at, "MINID"u8)))
            {
                if (hasRule)
                    return "ERR syntax error, MAXLEN and MINID options at the same time are not compatible";
                var isLength = a.Is(at++, "MAXLEN"u8);
                if (at + 1 < a.Count && a[at] is [(byte)'~' or (byte)'='])
                    isApproximate = a[at++][0] == '~';
                if (ReadRule(a[at], isLength, out trim) is { } error)
                    return error;
                hasRule = true;
            }
            else if (hasValue && a.Is(at, "LIMIT"u8))
            {
                if (!RespNumbers.TryParse(a[++at], out limit))
                    return Replies.NotAnInteger;
                if (limit < 0)
                    return "ERR The LIMIT argument must be >= 0.";
            }
            else if (!isAdd)
                return Replies.Syntax;
            else if (a.Is(at, "NOMKSTREAM"u8))
                mustExist = true;
            else if (TryReadNewId(a[at], out _, out _))
                break;
            else
                return InvalidId;
        }

        if (isApproximate)
            trim = trim with { Limit = limit < 0 ? DefaultLimit : limit == 0 ? long.MaxValue : limit };
        return limit > 0 && !hasRule ? "ERR syntax error, LIMIT cannot be used without specifying a trimming strategy"
            : !isAdd && !hasRule ? "ERR syntax error, XTRIM must be called with a trimming strategy"
            : limit >= 0 && !isApproximate ? "ERR syntax error, LIMIT cannot be used without the special ~ option" : null;
    }

    /// <summary>Reads the id of XADD: *, time-* or a whole id.</summary>
    public static bool TryReadNewId(ReadOnlySpan<byte> text, out IdSource source, out StreamId id)
    {
        id = default;
        source = text is [(byte)'*'] ? IdSource.Clock : text.EndsWith("-*"u8) ? IdSource.GivenTime : IdSource.Given;
        return source switch
        {
            IdSource.Clock => true,
            IdSource.GivenTime => text.Count((byte)'-') == 1 && TryReadId(text[..^2], out id),
            _ => TryReadId(text, out id),
        };
    }

    private static string? ReadRule(ReadOnlySpan<byte> text, bool isLength, out StreamTrim trim)
    {
        trim = default;
        if (isLength && RespNumbers.TryParse(text, out var length))
            trim = new() { MaxLength = length };
        else if (!isLength && TryReadId(text, out var id))
            trim = new() { MinId = id };
        else
            return isLength ? Replies.NotAnInteger : InvalidId;
        return trim.MaxLength < 0 ? "ERR The MAXLEN argument must be >= 0." : null;
    }

    private static string? ReadEnd(ReadOnlySpan<byte> text, bool isStart, out StreamId id)
    {
        var sequence = isStart ? 0 : ulong.MaxValue;
        if (text is not [(byte)'(', _, ..])
            return TryReadIdOrEnd(text, out id, sequence) ? null : InvalidId;
        if (!TryReadId(text[1..], out id, sequence))
            return InvalidId;
        if (id == (isStart ? StreamId.Max : default))
            return $"ERR invalid {(isStart ? "start" : "end")} ID for the interval";
        id = isStart ? id.Next : id.Previous;
        return null;
    }
}
