using Microsoft.Extensions.Logging;
using RaftKv.Engine;
using RaftKv.Engine.Callbacks;

namespace RaftKv.Hosting.Node;

/// <summary>
/// Calls the application's loggers on another thread, in order and with the scopes of the caller. The values of a message must not change
/// after it is logged. Thread-safe.
/// </summary>
/// <remarks>Invariant: a logger that blocks delays no thread of the node: <c>QueuedLoggerTests</c>.</remarks>
internal sealed partial class QueuedLoggerFactory : ILoggerFactory
{
    public const int Capacity = 8_192;

    private readonly ForgivingLoggerFactory _inner;
    private readonly CallbackQueue<Action> _queue;
    private long _reportedDrops;

    public QueuedLoggerFactory(ILoggerFactory inner)
    {
        _inner = new ForgivingLoggerFactory(inner);
        _queue = new CallbackQueue<Action>("raftkv-loggers", Capacity, pause: 0, Deliver);
    }

    /// <summary>Returns a logger that never throws. Queueing allocates, and a node also logs that the heap is full.</summary>
    public ILogger CreateLogger(string categoryName) =>
        new ForgivingLoggerFactory.ForgivingLogger(new QueuedLogger(_inner.CreateLogger(categoryName), _queue), cleans: false);

    public void AddProvider(ILoggerProvider provider) => _inner.AddProvider(provider);

    /// <inheritdoc cref="CallbackQueue{T}.Flush"/>
    public void Flush() => _queue.Flush();

    /// <summary>Flushes the messages. The loggers remain usable.</summary>
    public void Dispose()
    {
        Flush();
        _inner.Dispose();
    }

    private void Deliver(Action write)
    {
        write();
        // A report takes the time of a message, so a logger that stays too slow gets one each time the number has doubled.
        if (_queue.Dropped <= 2 * _reportedDrops)
            return;
        _reportedDrops = _queue.Dropped;
        LogDropped(NodeLog.Create(_inner), _reportedDrops);
    }

    [LoggerMessage(545, LogLevel.Warning, "{count} log messages have been dropped since the start, because the application's logger is too slow")]
    private static partial void LogDropped(ILogger logger, long count);

    private sealed class QueuedLogger(ILogger inner, CallbackQueue<Action> queue) : ILogger
    {
        /// <summary>One second, for which a level counts as disabled after the application has rejected a message of it.</summary>
        private static long DisabledTime => Ambient.Time.TimestampFrequency;

        private readonly long[] _disabledUntil = new long[(int)LogLevel.None + 1];

        public IDisposable? BeginScope<TState>(TState state)
            where TState : notnull => inner.BeginScope(state);

        /// <summary>Does not ask the application's filter, which can block too.</summary>
        public bool IsEnabled(LogLevel logLevel) => Ambient.Time.GetTimestamp() >= Volatile.Read(ref _disabledUntil[(int)logLevel]);

        public void Log<TState>(LogLevel logLevel, EventId eventId, TState state, Exception? exception, Func<TState, Exception?, string> formatter)
        {
            var context = ExecutionContext.Capture();
            queue.Post(context is null ? () => Write(null) : () => ExecutionContext.Run(context, Write, null), logLevel >= LogLevel.Error);

            void Write(object? _)
            {
                // With a boxed state, the runtime compiles the application's loggers once, and not for each new kind of message in a failover.
                if (inner.IsEnabled(logLevel))
                    inner.Log<object?>(logLevel, eventId, state, exception, (boxed, failure) => formatter((TState)boxed!, failure));
                else
                    Volatile.Write(ref _disabledUntil[(int)logLevel], Ambient.Time.GetTimestamp() + DisabledTime);
            }
        }
    }
}
