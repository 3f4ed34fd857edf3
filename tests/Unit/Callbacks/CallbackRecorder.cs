using System.Collections.Concurrent;
using System.Diagnostics;
using System.Diagnostics.Metrics;
using Microsoft.Extensions.Logging;
using RaftKv.Engine.Callbacks;

namespace RaftKv.Tests.Unit.Callbacks;

/// <summary>A logger, a sampler and listeners that record the threads on which they are called.</summary>
internal sealed class CallbackRecorder : ILoggerProvider, ILogger
{
    public const string SampledCommand = "setrange";

    private readonly ConcurrentDictionary<(string Name, string Thread), bool> _calls = [];
    private readonly AsyncLocal<bool> _isOwnTest = new() { Value = true };
    private readonly MeterListener _meters = new();
    private readonly ActivityListener _spans;

    public CallbackRecorder()
    {
        _meters.SetMeasurementEventCallback<double>((instrument, _, _, _) => Add(instrument.Name));
        _meters.Start();
        // Set after the start, which would report the instruments of other tests.
        _meters.InstrumentPublished = (instrument, listener) =>
        {
            if (_isOwnTest.Value)
                listener.EnableMeasurementEvents(instrument);
        };
        _spans = new ActivityListener
        {
            ShouldListenTo = source => source.Name == "RaftKv",
            Sample = (ref ActivityCreationOptions<ActivityContext> options) =>
            {
                Add("sampler");
                return options.Name is SampledCommand or "replicate" ? ActivitySamplingResult.AllDataAndRecorded : ActivitySamplingResult.None;
            },
            ActivityStopped = span => Add(span.OperationName),
        };
        ActivitySource.AddActivityListener(_spans);
    }

    public HashSet<string> Names => [.. _calls.Keys.Select(call => call.Name)];

    public IEnumerable<(string Name, string Thread)> OnThreadsOfNodes => _calls.Keys.Where(call =>
        call.Thread.StartsWith("raftkv-", StringComparison.Ordinal) && call.Thread is not (ListenerQueue.ThreadName or "raftkv-loggers"));

    public ILogger CreateLogger(string categoryName) => this;

    public IDisposable? BeginScope<TState>(TState state)
        where TState : notnull => null;

    public bool IsEnabled(LogLevel logLevel)
    {
        Add("filter");
        return true;
    }

    public void Log<TState>(LogLevel logLevel, EventId eventId, TState state, Exception? exception, Func<TState, Exception?, string> formatter) =>
        Add("log");

    public void Dispose()
    {
        _meters.Dispose();
        _spans.Dispose();
    }

    private void Add(string name) => _calls[(name, Thread.CurrentThread.Name ?? "")] = true;
}
