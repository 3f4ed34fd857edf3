namespace RaftKv.Hosting;

/// <summary>Prefixes of the library's own keys that the ports must know too.</summary>
internal static class LibraryKeys
{
    public const string IndexDefinitions = "~indexes/";
}
