namespace RaftKv.AspNetCore.Http;

/// <summary>The final outcome of a tenant's write.</summary>
/// <param name="Status">committed, failure-committed, partly-committed, attempted, aborted or forgotten.</param>
internal sealed record OutcomeDescription(string Status);
