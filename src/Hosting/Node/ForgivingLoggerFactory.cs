using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;

namespace RaftKv.Hosting.Node;

/// <summary>
/// Wraps the application's loggers and drops messages whose logger throws. The node logs on its own threads and timers,
/// where an exception would end the process, and during its start, where an exception would leave files open.
/// It also makes each message printable, because clients choose the names in it, and an application's logger may write text as it is.
/// </summary>
/// <remarks>
/// Invariant: a logger that throws loses its message and nothing else: <c>StartMisuseTests</c>.
/// Invariant: no message of the library has a line end or a control character: <c>PrintableLogTests</c>.
/// </remarks>
internal sealed class ForgivingLoggerFactory(ILoggerFactory inner) : ILoggerFactory
{
    /// <summary>Returns a wrapped logger of an application that may have no logging.</summary>
    public static ILogger CreateLogger<T>(IServiceProvider services) =>
        services.GetService(typeof(ILogger<T>)) is ILogger logger ? new ForgivingLogger(logger) : NullLogger.Instance;

    public ILogger CreateLogger(string categoryName)
    {
        try
        {
            return new ForgivingLogger(inner.CreateLogger(categoryName));
        }
        catch (Exception)
        {
            return NullLogger.Instance;
        }
    }

    public void AddProvider(ILoggerProvider provider) => inner.AddProvider(provider);

    /// <summary>Does nothing: the application disposes its own factory.</summary>
    public void Dispose()
    {
    }

    /// <param name="inner">The wrapped logger.</param>
    /// <param name="cleans">False if <paramref name="inner"/> passes its messages to another logger of this class.</param>
    internal sealed class ForgivingLogger(ILogger inner, bool cleans = true) : ILogger
    {
        public IDisposable? BeginScope<TState>(TState state)
            where TState : notnull
        {
            try
            {
                return inner.BeginScope(state);
            }
            catch (Exception)
            {
                return null;
            }
        }

        public bool IsEnabled(LogLevel logLevel)
        {
            try
            {
                return inner.IsEnabled(logLevel);
            }
            catch (Exception)
            {
                return false;
            }
        }

        public void Log<TState>(LogLevel logLevel, EventId eventId, TState state, Exception? exception, Func<TState, Exception?, string> formatter)
        {
            try
            {
                if (cleans && PrintableMessage.TryClean(state, formatter(state, exception)) is { } message)
                    inner.Log(logLevel, eventId, message, exception, static (cleaned, _) => cleaned.ToString());
                else
                    inner.Log(logLevel, eventId, state, exception, formatter);
            }
            catch (Exception)
            {
                // The error cannot be logged: the logger itself has failed.
                return;
            }
        }
    }
}
