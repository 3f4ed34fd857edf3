using System.Diagnostics.CodeAnalysis;
using Microsoft.Extensions.Logging;
using RaftKv.Engine;

namespace RaftKv.Hosting;

/// <summary>
/// Source of a token that the node gives to the application. It logs exceptions of the token's callbacks, which would otherwise end the
/// process on a timer's thread, or abort the stop of the node. Thread-safe.
/// </summary>
[SuppressMessage("Design", "CA1001", Justification = "The application can use the token at any time. The owner stops the timer.")]
internal sealed partial class CancellationSignal(ILogger logger, TimeProvider time)
{
    private readonly CancellationTokenSource _source = new();
    private TimeLimit? _timer;

    public CancellationToken Token => _source.Token;

    /// <summary>Runs the callbacks on this thread.</summary>
    public void Cancel()
    {
        try
        {
            _source.Cancel();
        }
        catch (AggregateException e)
        {
            CallbackFailed(logger, e);
        }
    }

    /// <summary>Cancels the token at once, and runs the callbacks on the thread pool.</summary>
    public async Task CancelAsync()
    {
        try
        {
            await _source.CancelAsync().ConfigureAwait(false);
        }
        catch (AggregateException e)
        {
            CallbackFailed(logger, e);
        }
    }

    /// <summary>Replaces the time of an earlier call. <see cref="Timeout.InfiniteTimeSpan"/> stops the timer.</summary>
    public void CancelAfter(TimeSpan delay) => (Volatile.Read(ref _timer) ?? CreateTimer()).Change(delay);

    /// <summary>Cancels this token when another one fires, until the result is disposed.</summary>
    public CancellationTokenRegistration CancelWith(CancellationToken other) =>
        other.UnsafeRegister(static signal => ((CancellationSignal)signal!).Cancel(), this);

    [LoggerMessage(32, LogLevel.Warning, "a callback of the application has thrown when a lock or a queue cancelled its token")]
    private static partial void CallbackFailed(ILogger logger, Exception exception);

    private TimeLimit CreateTimer()
    {
        var timer = new TimeLimit(Timeout.InfiniteTimeSpan, time);
        CancelWith(timer.Token);
        return Interlocked.CompareExchange(ref _timer, timer, null) ?? timer;
    }
}
