namespace RaftKv.Hosting.Collections;

/// <summary>The result of a retry of dead letters in all tenants.</summary>
public sealed class RetriedDeadLetters
{
    /// <summary>Number of dead letters that are known to be back in their queues.</summary>
    public long Count { get; init; }

    /// <summary>Names of the tenants that may still have their dead letters, each with the reason. Empty if all tenants were served.</summary>
    public required IReadOnlyDictionary<string, RaftKvException> Failures { get; init; }
}
