using System.Text;
using Microsoft.Extensions.Logging;
using RaftKv.Tests.Harness.Scheduling;

namespace RaftKv.Tests.Jepsenish.Simulation.Whole;

/// <summary>The steps of a run and the logs of its nodes, with their simulated times. Each line also goes into the scheduler's hash.</summary>
internal sealed class RunTrace(Scheduler scheduler)
{
    public List<string> Lines { get; } = [];

    /// <summary>The lines in which a node has reported an unexpected exception.</summary>
    public List<string> Defects { get; } = [];

    /// <summary>Returns true for a logged exception that the run causes on purpose.</summary>
    public Predicate<Exception> IsExpected { get; init; } = static _ => false;

    public void Add(string line)
    {
        Lines.Add($"{SimulatedTime.Show(scheduler.Now)} {line}");
        scheduler.Note(Encoding.UTF8.GetBytes(line));
    }

    public ILoggerFactory LoggersOf(string node, bool mayFail = false) => new NodeLoggers(this, node, mayFail);

    private sealed class NodeLoggers(RunTrace trace, string node, bool mayFail) : ILoggerFactory, ILogger
    {
        public ILogger CreateLogger(string categoryName) => this;

        public bool IsEnabled(LogLevel logLevel) => logLevel >= LogLevel.Information;

        public IDisposable? BeginScope<TState>(TState state)
            where TState : notnull => null;

        public void Log<TState>(LogLevel logLevel, EventId eventId, TState state, Exception? exception, Func<TState, Exception?, string> formatter)
        {
            trace.Add($"{node}: {formatter(state, exception)}");
            if (exception is not null && trace.IsExpected(exception))
                return;
            if (!mayFail && exception is not (null or { Message: SimulatedNode.Killed } or Hosting.RaftKvException or OperationCanceledException))
                trace.Defects.Add($"{trace.Lines[^1]}: {exception}");
        }

        public void AddProvider(ILoggerProvider provider) => throw new NotSupportedException("The trace is the only provider.");

        public void Dispose()
        {
            // The trace outlives the node.
        }
    }
}
