namespace RaftKv.Hosting;

/// <summary>The deletion of a range has stopped at one of several steps. Earlier steps stay in effect. The same call deletes the rest.</summary>
public sealed class PartialDeleteException : RaftKvException
{
    internal PartialDeleteException(long deleted, Exception failure)
        : base($"The deletion of the range has stopped after {deleted} keys. Its next step has failed: {failure.Message}", failure) =>
        (Deleted, Failure) = (deleted, failure);

    /// <summary>Number of keys that the completed steps have deleted.</summary>
    public long Deleted { get; }

    /// <summary>The exception of the failed step. That step has had no effect, unless this is an <see cref="OutcomeUnknownException"/>.</summary>
    public Exception Failure { get; }
}
