namespace RaftKv.Hosting;

/// <summary>Names and prefixes of the library's own keys that the ports must know too.</summary>
internal static class LibraryKeys
{
    public const string IndexDefinitions = "~indexes/";

    /// <summary>The lock that exists while a flush empties several partitions.</summary>
    public const string FlushLock = "~flush";
}
