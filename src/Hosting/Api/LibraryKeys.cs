namespace RaftKv.Hosting;

/// <summary>Names and prefixes of the library's own keys that the ports and restores must know too.</summary>
internal static class LibraryKeys
{
    public const string IndexDefinitions = "~indexes/";

    /// <summary>The lock that exists while a flush empties several partitions.</summary>
    public const string FlushLock = "~flush";

    /// <summary>True for the key whose loss makes a subscription send the present state. See docs/inside/subscriptions.md.</summary>
    public static bool IsSubscriptionAnchor(ReadOnlySpan<byte> key) => key.StartsWith("~index/"u8) && key.IndexOf((byte)0) is >= 0 and var end
        && key[end..] is [0, 0, 0, 0, 0, 0xFF, .. var name, 0, (byte)'a'] && !name.Contains((byte)0);
}
