using RaftKv.Consensus.Groups;

namespace RaftKv.Hosting;

/// <summary>A load has stopped. Its first entries are stored, and some later ones may be too. The inner exception is the cause.</summary>
public sealed class PartialLoadException : RaftKvException
{
    // The message of the source's exception can quote data, which health checks would show.
    internal PartialLoadException(long loaded, IReadOnlyList<RequestId> unknownWrites, Exception failure)
        : base(
            $"The load has stopped after {loaded} entries, and may have stored some further ones: "
            + (failure is RaftKvException ? failure.Message : $"its source has caused a {failure.GetType().Name}."),
            failure) =>
        (Loaded, UnknownWrites) = (loaded, unknownWrites);

    /// <summary>Number of the first entries that are certainly stored. Another load can skip them.</summary>
    public long Loaded { get; }

    /// <summary>
    /// Writes that got no answer, and can still take effect. Call <see cref="Tenant.GetOutcomeAsync"/> for each, before you write newer values
    /// to their keys.
    /// </summary>
    public IReadOnlyList<RequestId> UnknownWrites { get; }
}
