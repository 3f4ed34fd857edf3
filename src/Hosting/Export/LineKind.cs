namespace RaftKv.Hosting.Export;

/// <summary>The kinds of lines in an export. Users keep such files, so names never change. See docs/guide/export.md.</summary>
internal static class LineKind
{
    public const int Version = 1;

    public const string Begin = "export", End = "end", Index = "index";
    public const string Value = "string", Hash = "hash", List = "list", Set = "set", SortedSet = "zset", Queue = "queue";
    public const string Stream = "stream", Group = "stream-group", Consumer = "stream-consumer", Pending = "stream-pending", State = "stream-state";

    /// <summary>Text in the first line that a conversion with a wrong code page changes. Releases without the check ignore it.</summary>
    public const string Probe = "äЖ語";

    /// <summary>Ending of the name of a field whose bytes are no text.</summary>
    public const string Base64 = "Base64";
}
