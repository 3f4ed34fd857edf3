using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;

namespace RaftKv.Hosting.Jobs;

/// <summary>A singleton in one host: its election, and the services that its parts share. Thread-safe.</summary>
/// <param name="name">Name of the election.</param>
/// <param name="tenant">Tenant of the election.</param>
/// <param name="lockTime">See <see cref="SingletonOptions.LockTime"/>.</param>
/// <param name="scopes">Scopes of the host.</param>
/// <param name="logger">Logger of the host.</param>
internal sealed partial class Singleton(string name, Tenant tenant, TimeSpan lockTime, IServiceScopeFactory scopes, ILogger logger)
{
    /// <summary>Pause after a request that has failed. Like timeouts, it does not follow the clock of a test.</summary>
    private static readonly TimeSpan RetryPause = TimeSpan.FromSeconds(1);

    public string Name => name;

    public Tenant Tenant => tenant;

    public TimeSpan LockTime => lockTime;

    public IServiceScopeFactory Scopes => scopes;

    public CancellationSignal CreateSignal() => new(logger, tenant.Client.Clock.Application);

    /// <summary>Waits before the next attempt of a request. Logs the failure, at most once a minute.</summary>
    public async Task BackOffAsync(string action, Exception failure, CancellationToken stop)
    {
        if (!stop.IsCancellationRequested && tenant.Client.ReportProblem($"singleton {name}", failure.Message, RetryPause))
            LogCannot(logger, name, action, failure.Message);
        await tenant.Client.Clock.DelayAsync(RetryPause, stop).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    /// <summary>Shows in the health check that the service has thrown. Only a message of the store is known to have no values.</summary>
    public void ReportFailure(Exception failure, TimeSpan pause) =>
        tenant.Client.ReportProblem($"service {name}", failure.IsObstacle() ? failure.Message : $"It has thrown {failure.GetType().Name}.", pause);

    public void LogStarts() => LogStarts(logger, name);

    public void LogLost() => LogEnds(logger, null, name, "its lock is lost");

    public void LogFailed(Exception exception) => LogEnds(logger, exception, name, "it has thrown");

    public void LogSlow(string step) => LogSlow(logger, name, step, lockTime.TotalSeconds);

    public void LogSetBack(DateTimeOffset planned, DateTimeOffset now) => LogSetBack(logger, name, planned, now);

    public void LogSkipped(DateTimeOffset planned) => LogSkipped(logger, name, planned);

    public void LogSkipped(DateTimeOffset planned, string tenants) => LogSkipped(logger, $"{name} of {tenants}", planned);

    [LoggerMessage(45, LogLevel.Warning, "singleton {name} ends on this instance: {reason}")]
    private static partial void LogEnds(ILogger logger, Exception? exception, string name, string reason);

    [LoggerMessage(46, LogLevel.Warning, "singleton {name} cannot {action}, and keeps trying: {reason}")]
    private static partial void LogCannot(ILogger logger, string name, string action, string reason);

    [LoggerMessage(47, LogLevel.Warning, "singleton {name} has not finished its {step} after {seconds} s; this instance keeps waiting for it")]
    private static partial void LogSlow(ILogger logger, string name, string step, double seconds);

    [LoggerMessage(48, LogLevel.Information, "singleton {name} starts on this instance")]
    private static partial void LogStarts(ILogger logger, string name);

    [LoggerMessage(49, LogLevel.Warning, "{name} has run until {planned:u}, but the clocks of the cluster show {now:u}; it follows the clocks")]
    private static partial void LogSetBack(ILogger logger, string name, DateTimeOffset planned, DateTimeOffset now);

    [LoggerMessage(50, LogLevel.Warning, "{name} skips its run of {planned:u}, because an earlier one has not begun yet")]
    private static partial void LogSkipped(ILogger logger, string name, DateTimeOffset planned);
}
