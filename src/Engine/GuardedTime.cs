namespace RaftKv.Engine;

/// <summary>The system's clock, with timers in which a failed allocation ends the nodes, and not the process (<see cref="FullHeap"/>).</summary>
public sealed class GuardedTime : TimeProvider
{
    public static TimeProvider Instance { get; } = new GuardedTime();

    public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period) =>
        base.CreateTimer(static call => ((IThreadPoolWorkItem)call!).Execute(), new Call(callback, state), dueTime, period);

    private sealed class Call(TimerCallback callback, object? state) : IPoolWork
    {
        public void Run() => callback(state);
    }
}
