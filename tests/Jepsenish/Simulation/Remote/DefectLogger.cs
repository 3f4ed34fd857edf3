using Microsoft.Extensions.Logging;
using RaftKv.Tests.Harness.Scheduling;

namespace RaftKv.Tests.Jepsenish.Simulation.Remote;

/// <summary>Fails the run if a client or a port logs an error. Both catch their defects, and would go on.</summary>
internal sealed class DefectLogger(Cluster cluster) : ILoggerFactory, ILogger
{
    public ILogger CreateLogger(string categoryName) => this;

    public void AddProvider(ILoggerProvider provider) => throw new NotSupportedException();

    public IDisposable? BeginScope<TState>(TState state)
        where TState : notnull => null;

    public bool IsEnabled(LogLevel logLevel) => logLevel >= LogLevel.Error;

    public void Log<TState>(LogLevel logLevel, EventId eventId, TState state, Exception? exception, Func<TState, Exception?, string> formatter)
    {
        if (IsEnabled(logLevel))
            cluster.Problem ??= new SimulationViolationException($"{formatter(state, exception)}: {exception}");
    }

    public void Dispose()
    {
        // Nothing to dispose.
    }
}
