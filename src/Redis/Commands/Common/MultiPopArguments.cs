using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

/// <summary>The arguments of commands like LMPOP: the number of keys, the keys, one of two words for an end, and [COUNT count].</summary>
internal readonly record struct MultiPopArguments(KeyPositions Keys, bool IsFirstWord, long Count)
{
    /// <summary>Reads the arguments from the number of keys on. Returns an error text, or null.</summary>
    public static string? Read(RespArguments a, int at, ReadOnlySpan<byte> firstWord, ReadOnlySpan<byte> secondWord, out MultiPopArguments read)
    {
        read = default;
        if (!RespNumbers.TryParse(a[at], out var keys) || keys <= 0)
            return "ERR numkeys should be greater than 0";
        if (keys >= a.Count - at - 1)
            return Replies.Syntax;
        var (end, count) = (at + (int)keys + 1, 1L);
        var hasCount = end + 2 < a.Count && a.Is(end + 1, "COUNT"u8);
        if (!a.Is(end, firstWord) && !a.Is(end, secondWord))
            return Replies.Syntax;
        if (hasCount && (!RespNumbers.TryParse(a[end + 2], out count) || count <= 0))
            return "ERR count should be greater than 0";
        read = new(KeyPositions.Counted(a, at), a.Is(end, firstWord), count);
        return a.Count == end + (hasCount ? 3 : 1) ? null : Replies.Syntax;
    }
}
