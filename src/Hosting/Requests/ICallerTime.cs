using RaftKv.Consensus.Groups;

namespace RaftKv.Hosting.Requests;

/// <summary>
/// An executor whose callers wait in its own time. Those of all other executors continue on the thread pool, and pause by the system's clock.
/// Simulations use this to run the code behind the embedding API.
/// </summary>
/// <remarks>
/// Code that waits for requests must therefore not start tasks on the pool itself: no <c>Task.Run</c>, <c>Parallel</c>, <c>SemaphoreSlim</c> or
/// <c>CancelAsync</c>. It uses <c>ICallerTime.DelayAsync</c> in the place of <c>Task.Delay</c>.
/// </remarks>
internal interface ICallerTime : IOperationExecutor
{
    /// <summary>Clock of the callers' pauses.</summary>
    TimeProvider Clock { get; }

    /// <summary>Continues a caller whose operation has ended.</summary>
    void Continue(IThreadPoolWorkItem caller);

    /// <summary>Returns the clock of an executor's callers.</summary>
    static TimeProvider ClockOf(IOperationExecutor executor) => (executor as ICallerTime)?.Clock ?? TimeProvider.System;

    /// <summary>Waits. A cancelled <see cref="Task.Delay(TimeSpan, TimeProvider, CancellationToken)"/> would continue on the thread pool.</summary>
    static async Task DelayAsync(TimeSpan time, TimeProvider clock, CancellationToken cancellationToken)
    {
        var cancelled = new TaskCompletionSource();
        using var registration = cancellationToken.UnsafeRegister(static source => ((TaskCompletionSource)source!).TrySetResult(), cancelled);
        await Task.WhenAny(cancelled.Task, Task.Delay(time, clock, CancellationToken.None)).ConfigureAwait(false);
        cancellationToken.ThrowIfCancellationRequested();
    }
}
