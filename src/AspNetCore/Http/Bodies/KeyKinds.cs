using RaftKv.Hosting;

namespace RaftKv.AspNetCore.Http;

/// <summary>Values of the field <c>kind</c>. They are the names of the Redis command TYPE.</summary>
internal static class KeyKinds
{
    public const string Value = "string";

    public static string NameOf(KeyKind kind) => kind switch
    {
        KeyKind.Value => Value,
        KeyKind.Hash => "hash",
        KeyKind.List => "list",
        KeyKind.Set => "set",
        KeyKind.SortedSet => "zset",
        KeyKind.Stream => "stream",
        KeyKind.Queue => "queue",
        _ => "unknown",
    };
}
