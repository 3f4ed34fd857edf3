namespace RaftKv.Hosting;

/// <summary>The background services of a node that wait because of an <see cref="Obstacle"/>, for logs and health check. Thread-safe.</summary>
/// <remarks>A problem ends when its service no longer reports it, so a service that succeeds or stops has nothing to do.</remarks>
internal sealed class ServiceProblems(TimeProvider time)
{
    /// <summary>Further services are neither listed nor logged. Names of tenants can come from the application's clients.</summary>
    public const int MaxServices = 1_000;

    private static readonly TimeSpan LogInterval = TimeSpan.FromMinutes(1);

    /// <summary>Allows for a late repetition.</summary>
    private static readonly TimeSpan Margin = TimeSpan.FromSeconds(2);

    private readonly Lock _gate = new();
    private readonly Dictionary<string, Problem> _problems = [];

    /// <summary>Notes a failure. Returns true if the caller should log it, which is once a minute for each service.</summary>
    /// <param name="service">Name of the service, with its tenant.</param>
    /// <param name="reason">Reason without stored values.</param>
    /// <param name="repeatsWithin">Time within which the service fails again if the obstacle stays.</param>
    public bool Report(string service, string reason, TimeSpan repeatsWithin)
    {
        lock (_gate)
        {
            if (!_problems.TryGetValue(service, out var known) && !TryMakeRoom())
                return false;
            var (now, shouldLog) = (time.GetTimestamp(), known is null || MayLog(known));
            _problems[service] = new Problem(reason, now, repeatsWithin, shouldLog ? now : known!.LoggedAt);
            return shouldLog;
        }
    }

    /// <summary>Returns the present problems in the order of their services.</summary>
    public List<(string Service, string Reason)> List()
    {
        lock (_gate)
            return [.. _problems.Where(p => IsPresent(p.Value)).OrderBy(p => p.Key, StringComparer.Ordinal).Select(p => (p.Key, p.Value.Reason))];
    }

    private bool IsPresent(Problem problem) => time.GetElapsedTime(problem.ReportedAt) - Margin < problem.RepeatsWithin;

    private bool MayLog(Problem problem) => time.GetElapsedTime(problem.LoggedAt) >= LogInterval;

    private bool TryMakeRoom()
    {
        foreach (var (service, _) in _problems.Where(p => MayLog(p.Value) && !IsPresent(p.Value)))
            _problems.Remove(service);
        return _problems.Count < MaxServices;
    }

    private sealed record Problem(string Reason, long ReportedAt, TimeSpan RepeatsWithin, long LoggedAt);
}
