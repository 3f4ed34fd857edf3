using System.Buffers.Text;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

/// <summary>The options behind the cursor of SCAN and HSCAN: [MATCH pattern] [COUNT n] [TYPE type].</summary>
/// <param name="Error">Reply to the first wrong option; null if there is none.</param>
/// <param name="Pattern">Text of MATCH. A command that waits for its page does not keep the compiled form, which is 32 times as long.</param>
/// <param name="Kind">Kind that TYPE names; null without TYPE and for an unknown name.</param>
internal sealed record ScanOptions(string? Error, byte[]? Pattern = null, uint Count = 1, bool HasType = false, ValueKind? Kind = null)
{
    /// <summary>Limits of a page.</summary>
    public const uint PageCount = 5_000, PageBytes = 1 << 20;

    /// <summary>Longest pattern that a thread that serves sockets compiles, bytes.</summary>
    private const int FastPatternBytes = 128;

    public const string InvalidCursor = "ERR invalid cursor";
    public const string UnknownCursor = "ERR the cursor is unknown to this node; begin again with cursor 0";

    /// <summary>Bytes with which every match begins.</summary>
    public ReadOnlySpan<byte> Prefix => GlobPattern.PrefixOf(Pattern);

    /// <summary>Value for <see cref="ReplyPlan.IsSlow"/>.</summary>
    public bool IsSlow => Pattern?.Length > FastPatternBytes;

    public static bool TryParseCursor(ReadOnlySpan<byte> text, out ulong cursor) =>
        Utf8Parser.TryParse(text, out cursor, out var used) && used == text.Length;

    /// <summary>Reads the arguments from an index on.</summary>
    public static ScanOptions Read(RespArguments a, int first, bool allowsType)
    {
        byte[]? pattern = null;
        var (count, hasType, kind) = (10L, false, default(ValueKind?));
        for (var i = first; i < a.Count; i += 2)
        {
            if (i + 1 >= a.Count)
                return new(Replies.Syntax);
            if (a.Is(i, "COUNT"u8))
            {
                if (!RespNumbers.TryParse(a[i + 1], out count))
                    return new(Replies.NotAnInteger);
                if (count < 1)
                    return new(Replies.Syntax);
            }
            else if (a.Is(i, "MATCH"u8))
            {
                if (a[i + 1].Length > GlobPattern.MaxBytes)
                    return new(Replies.PatternTooLong(a[i + 1].Length));
                pattern = a[i + 1].ToArray();
            }
            else if (allowsType && a.Is(i, "TYPE"u8))
                (hasType, kind) = (true, ValueKindTable.Find(a[i + 1]));
            else
                return new(Replies.Syntax);
        }

        return new(null, pattern, (uint)Math.Min(count, PageCount), hasType, kind);
    }

    /// <summary>True if a name matches. The caller keeps <paramref name="compiled"/> for one page, and passes null at first.</summary>
    public bool Matches(ReadOnlySpan<byte> name, ref GlobPattern? compiled) =>
        Pattern is null || (compiled ??= new GlobPattern(Pattern)).Matches(name);
}
