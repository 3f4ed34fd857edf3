using RaftKv.Engine.Sockets;
using RaftKv.Redis.Access;

namespace RaftKv.Redis.Listeners;

/// <summary>Reads the certificate for clients again when its files change, and warns before it expires.</summary>
internal sealed partial class CertificateWatch(CertificateFiles certificate, TimeProvider clock, ILogger logger)
    : PeriodicCheck(TimeSpan.FromSeconds(10), logger, clock)
{
    /// <summary>Time before the end of the certificate from which on a warning is logged each day.</summary>
    public static readonly TimeSpan WarningTime = TimeSpan.FromDays(14);

    private DateTimeOffset _nextWarning;

    public void Check()
    {
        try
        {
            if (certificate.Refresh())
            {
                _nextWarning = default;
                LogReplaced(Logger, certificate.ExpiresAt);
            }
        }
        catch (InvalidDataException e)
        {
            LogInvalid(Logger, e.Message);
        }

        var now = Clock.GetUtcNow();
        if (certificate.ExpiresAt - now > WarningTime || now < _nextWarning)
            return;
        _nextWarning = now + TimeSpan.FromDays(1);
        if (certificate.ExpiresAt > now)
            LogExpires(Logger, (int)(certificate.ExpiresAt - now).TotalDays, certificate.ExpiresAt);
        else
            LogExpired(Logger, certificate.ExpiresAt);
    }

    protected override Task CheckAllAsync(CancellationToken stopping)
    {
        Check();
        return Task.CompletedTask;
    }

    [LoggerMessage(64, LogLevel.Information, "new TLS connections of clients use the new certificate, which is valid until {end:u}")]
    private static partial void LogReplaced(ILogger logger, DateTimeOffset end);

    [LoggerMessage(65, LogLevel.Error, "the new certificate for clients is not used, and the old one stays: {reason}")]
    private static partial void LogInvalid(ILogger logger, string reason);

    [LoggerMessage(66, LogLevel.Warning, "the certificate for clients expires in {days} days, at {end:u}")]
    private static partial void LogExpires(ILogger logger, int days, DateTimeOffset end);

    [LoggerMessage(67, LogLevel.Error, "the certificate for clients has expired at {end:u}; clients that check it cannot connect")]
    private static partial void LogExpired(ILogger logger, DateTimeOffset end);
}
