using RaftKv.Hosting.Audit;

namespace RaftKv.Redis.Audit;

/// <summary>
/// Logs administrative actions, one line each, and refused tokens. Tokens themselves are never logged. Thread-safe.
/// </summary>
/// <remarks>
/// Invariant: refused tokens cause at most two lines in <see cref="Interval"/>: the first one, and the number of the
/// others (AdministrationLogTests). The same holds for the records in <see cref="Trail"/>.
/// </remarks>
internal sealed partial class AdministrationLog(ILogger logger, TimeProvider clock) : IDisposable
{
    /// <summary>Time between two lines about refused tokens.</summary>
    public static readonly TimeSpan Interval = TimeSpan.FromSeconds(10);

    private const string RefusedAction = "refused", WrongToken = "wrong password or token";

    private readonly Lock _gate = new();
    private ITimer? _pause;
    private int _suppressed;

    /// <summary>The replicated log of the cluster; null if there is none.</summary>
    public AuditTrail? Trail { get; init; }

    /// <summary>Logs a refused token.</summary>
    /// <param name="target">The tenant or request that the token was for.</param>
    /// <param name="who">Name of the token; null if it is unknown.</param>
    /// <param name="reason">Reason of the refusal; null for a wrong token.</param>
    public void AddRefusal(string address, string target, string? who = null, string? reason = null)
    {
        reason ??= WrongToken;
        lock (_gate)
        {
            if (_pause is not null)
            {
                _suppressed++;
                return;
            }

            _pause = clock.CreateTimer(static log => ((AdministrationLog)log!).EndPause(), this, Interval, Timeout.InfiniteTimeSpan);
        }

        LogRefused(address, reason, target);
        Trail?.AddRefusal(who ?? "", address, RefusedAction, target, reason);
    }

    public void Dispose()
    {
        lock (_gate)
            _pause?.Dispose();
    }

    private void EndPause()
    {
        int suppressed;
        lock (_gate)
        {
            (suppressed, _suppressed) = (_suppressed, 0);
            if (suppressed == 0)
            {
                _pause?.Dispose();
                _pause = null;
                return;
            }

            _pause?.Change(Interval, Timeout.InfiniteTimeSpan);
        }

        try
        {
            LogSuppressed(suppressed, (int)Interval.TotalSeconds);
            Trail?.AddRefusal("", "", RefusedAction, $"{suppressed} more in {(int)Interval.TotalSeconds} s", WrongToken);
        }
#pragma warning disable CA1031 // an exception in a timer would end the process
        catch (Exception)
#pragma warning restore CA1031
        {
            // A log has failed, so the defect cannot be logged. It costs this number.
        }
    }

    /// <summary>Logs an action that has ended.</summary>
    /// <param name="role">Role of the client: administrator, a tenant, or client where no token is needed.</param>
    [LoggerMessage(1, LogLevel.Information, "{role} at {address}: {action}: {result}")]
    public partial void Add(string role, string address, string action, string result);

    [LoggerMessage(2, LogLevel.Warning, "refused a client at {address}: {reason} for {target}")]
    private partial void LogRefused(string address, string reason, string target);

    [LoggerMessage(3, LogLevel.Warning, "refused {count} more wrong passwords or tokens in the last {seconds} s")]
    private partial void LogSuppressed(int count, int seconds);
}
