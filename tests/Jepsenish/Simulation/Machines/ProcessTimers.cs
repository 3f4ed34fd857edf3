using RaftKv.Engine;
using RaftKv.Hosting.Requests;
using RaftKv.Tests.Harness.Scheduling;

namespace RaftKv.Tests.Jepsenish.Simulation.Machines;

/// <summary>The clocks of a process's machine. Timers and callers pause and end with the process.</summary>
internal sealed class ProcessTimers(IProcess process) : ClientClock
{
    private readonly SeededRandom _random = Randomness.Fork(process.Cluster.Options.Seed, "jitter", process.Number);

    public override long TimestampFrequency => process.Clock.TimestampFrequency;

    public override long GetTimestamp() => process.Clock.GetTimestamp();

    public override DateTimeOffset GetUtcNow() => process.Clock.GetUtcNow();

    /// <summary>Creates a timer that fires once.</summary>
    public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period) =>
        process.Clock.CreateTimer(_ => process.Run(() => callback(state)), null, dueTime, period);

    /// <summary>Waits. A cancelled delay of the runtime would continue on the thread pool.</summary>
    public override async Task DelayAsync(TimeSpan time, CancellationToken cancellationToken)
    {
        var cancelled = new TaskCompletionSource();
        using var registration = cancellationToken.UnsafeRegister(_ => cancelled.TrySetResult(), null);
        await Task.WhenAny(cancelled.Task, base.DelayAsync(time, CancellationToken.None)).ConfigureAwait(false);
        cancellationToken.ThrowIfCancellationRequested();
    }

    public override TimeSpan Jitter(TimeSpan bound) => bound * _random.Below(1_000) / 1_000;

    public override void Continue(IThreadPoolWorkItem caller) => process.After(SimulatedTime.Microsecond, caller.Execute);

    /// <summary>An event posts its continuation to the context of the await, instead of the thread pool.</summary>
    public override Task WaitAsync(ValueTask signal)
    {
        var outer = SynchronizationContext.Current;
        SynchronizationContext.SetSynchronizationContext(new ProcessContext(process));
        var waiting = AwaitAsync();
        SynchronizationContext.SetSynchronizationContext(outer);
        return waiting;

        async Task AwaitAsync() => await signal.ConfigureAwait(true);
    }

    public override Task CancelAsync(CancellationTokenSource source)
    {
#pragma warning disable CA1849 // the callbacks have to run on the simulation's thread
        source.Cancel();
#pragma warning restore CA1849
        return Task.CompletedTask;
    }

    private sealed class ProcessContext(IProcess process) : SynchronizationContext
    {
        public override void Post(SendOrPostCallback d, object? state) => process.After(SimulatedTime.Microsecond, () => d(state));
    }
}
