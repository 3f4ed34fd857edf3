using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Transport;

namespace RaftKv.Hosting.Node;

/// <summary>Stands in for the application's loggers. It formats each message and drops it. Thread-safe.</summary>
internal sealed class WarmUpLogger : ILoggerFactory, ILogger
{
    private int _failedDials;

    /// <summary>Number of messages about a failed attempt to connect.</summary>
    public int FailedDials => Volatile.Read(ref _failedDials);

    public ILogger CreateLogger(string categoryName) => this;

    public void AddProvider(ILoggerProvider provider)
    {
        // Messages of the warm-up must reach no provider.
    }

    public IDisposable? BeginScope<TState>(TState state)
        where TState : notnull => null;

    public bool IsEnabled(LogLevel logLevel) => true;

    public void Log<TState>(LogLevel logLevel, EventId eventId, TState state, Exception? exception, Func<TState, Exception?, string> formatter)
    {
        formatter(state, exception);
        if (eventId.Name == nameof(TransportLog.Unreachable))
            Interlocked.Increment(ref _failedDials);
    }

    public void Dispose()
    {
        // It holds nothing.
    }
}
