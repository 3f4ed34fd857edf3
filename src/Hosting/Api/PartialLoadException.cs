namespace RaftKv.Hosting;

/// <summary>A load has stopped. Its first entries are stored, and some later ones may be too.</summary>
public sealed class PartialLoadException : RaftKvException
{
    internal PartialLoadException(long loaded, Exception failure)
        : base($"The load has stopped after {loaded} entries, and may have stored some further ones: {failure.Message}") =>
        (Loaded, Failure) = (loaded, failure);

    /// <summary>Number of the first entries that are certainly stored. Another load can skip them.</summary>
    public long Loaded { get; }

    /// <summary>The exception of a write, or of the source of the entries.</summary>
    public Exception Failure { get; }
}
