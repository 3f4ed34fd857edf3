using System.Threading.Channels;
using RaftKv.Consensus.Groups;
using RaftKv.Engine;
using RaftKv.Hosting.Requests;
using RaftKv.Tests.Harness.Scheduling;

namespace RaftKv.Tests.Jepsenish.Simulation.Machines;

/// <summary>The clocks, random numbers and thread pool of one process. Its timers and tasks pause and end with the process.</summary>
/// <remarks>It is also the clock of the process's callers, because workloads and scripts begin calls outside of the process's events.</remarks>
internal sealed class ProcessSimulator : ClientClock, ISimulator, IClock
{
    private readonly ExecutionContext _root = ExecutionContext.Capture()!;
    private readonly Scheduler _scheduler;
    private readonly MachineClock _clock;
    private readonly Action<Action> _run;
    private readonly Action<Action> _postTask;
    private readonly List<object> _kept = [];

    /// <param name="scheduler">The scheduler of the run.</param>
    /// <param name="clock">The clocks of the machine.</param>
    /// <param name="random">Seeds the random numbers.</param>
    /// <param name="run">Runs an event, as <see cref="IProcess.Run"/> does.</param>
    public ProcessSimulator(Scheduler scheduler, MachineClock clock, SeededRandom random, Action<Action> run)
    {
        (_scheduler, _clock, _run) = (scheduler, clock, run);
        Random = new Random((int)random.Next());
        // A task leaves its execution context on the thread, and expects the pool to reset it.
        _postTask = task => Post(() => ExecutionContext.Run(_root, static work => ((Action)work!)(), task));
        CapturedTasks.Begin();
    }

    public TimeProvider Time => this;

    public Random Random { get; }

    public long Now => _clock.Now;

    public ulong BootId => _clock.BootId;

    public long UnixMilliseconds => _clock.UnixMilliseconds;

    public override long TimestampFrequency => _clock.TimestampFrequency;

    public override long GetTimestamp() => _clock.GetTimestamp();

    public override DateTimeOffset GetUtcNow() => _clock.GetUtcNow();

    public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period) =>
        _clock.CreateTimer(_ => _run(() => callback(state)), null, dueTime, period);

    public override void Continue(IThreadPoolWorkItem caller) => Post(caller.Execute);

    public void Post(Action work) => _scheduler.After(SimulatedTime.Microsecond, () => _run(work));

    public void RunUntil(Func<bool> condition)
    {
        if (!condition())
            throw new SimulationViolationException($"a process blocks the simulation's thread: {Environment.StackTrace}");
    }

    public void KeepAlive(object item) => _kept.Add(item);

    public Channel<T> Adopt<T>(Channel<T> channel) => new EventChannel<T>(channel);

    /// <summary>Runs code whose tasks and timers belong to this process. Calls can be nested, also those of different processes.</summary>
    public void Enter(Action code)
    {
        (Ambient.Simulator as ProcessSimulator)?.PostCapturedTasks();
        try
        {
            Ambient.Run(this, code);
        }
        finally
        {
            PostCapturedTasks();
        }
    }

    /// <summary>Turns the tasks that this thread has given to the thread pool into events of this process.</summary>
    public void PostCapturedTasks() => CapturedTasks.MoveTo(_postTask);
}
