using RaftKv.Hosting;

namespace RaftKv.Server.Http;

/// <summary>Values of the field <c>kind</c>. They are the names of the Redis command TYPE.</summary>
internal static class KeyKinds
{
    public const string Value = "string";

    public static string NameOf(EntryKind kind) => kind switch
    {
        EntryKind.Value => Value,
        EntryKind.Hash => "hash",
        _ => "unknown",
    };
}
