using RaftKv.Consensus.Groups;

namespace RaftKv.Hosting.Requests;

/// <summary>Ends a loop whose requests succeed, but which has to repeat them. The timeout begins with the creation.</summary>
internal readonly struct RetryDeadline(IOperationExecutor executor, TimeSpan timeout)
{
    private readonly long _deadline = executor.Now + TenantChecks.Nanoseconds(null, timeout);

    public bool HasPassed => executor.Now >= _deadline;

    /// <summary>Call it before each repetition, with the reason for it.</summary>
    public void Check(string reason, UnavailableCause cause = UnavailableCause.Overloaded)
    {
        if (HasPassed)
            throw new UnavailableException(cause, FormattableString.Invariant($"Timed out after {timeout.TotalSeconds:0.###} s: {reason}."));
    }
}
