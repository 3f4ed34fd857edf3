using RaftKv.Engine.State.Streams;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Execution;

/// <summary>Error texts for a missing stream or consumer group. Redis has several, which clients compare.</summary>
internal static class StreamErrors
{
    public static string NoKeyOrGroup(StreamRefusal refusal) =>
        $"NOGROUP No such key '{Quote(refusal.Key)}' or consumer group '{Quote(refusal.Group)}'";

    public static string NoGroup(StreamRefusal refusal) =>
        $"NOGROUP No such consumer group '{Quote(refusal.Group)}' for key name '{Quote(refusal.Key)}'";

    /// <summary>The text of XREADGROUP, the only command whose refusal can undo a batch.</summary>
    public static string OfRead(StreamRefusal refusal) => NoKeyOrGroup(refusal) + " in XREADGROUP with GROUP option";

    /// <summary>Redis quotes a name up to its first NUL byte.</summary>
    public static string Quote(ReadOnlySpan<byte> name) => QuotedBytes.Quote(name.IndexOf((byte)0) is var end and >= 0 ? name[..end] : name);
}
