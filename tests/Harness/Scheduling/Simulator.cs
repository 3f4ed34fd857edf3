using System.Diagnostics;
using System.Net;
using System.Threading.Channels;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Transport;
using RaftKv.Consensus.Transport.Introductions;
using RaftKv.Engine;
using RaftKv.Hosting.Node;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Harness.Scheduling;

/// <summary>Runs asynchronous code, and the whole nodes that it starts, as the events of a <see cref="Scheduler"/> on one thread.</summary>
/// <remarks>
/// Invariant: one seed gives one history (<c>WholeClusterTests</c>).
/// Invariant: a run fails if its code continues on another thread, or never ends (<c>SimulatorTests</c>).
/// </remarks>
internal sealed class Simulator : INodeSimulator
{
    private static readonly AsyncLocal<Simulator?> Owner = new(static change => change.CurrentValue?.CheckThread());

    private readonly SeededRandom _delays;
    private readonly MachineClock _clock;
    private readonly List<SteppedDriver> _drivers = [];
    private readonly List<object> _kept = [];
    private readonly TaskCompletionSource _ended = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly Action<Action> _post;
    private ExecutionContext _root = null!;
    private Exception? _failure;

    public Simulator(ulong seed)
    {
        Scheduler = new Scheduler { IsOwnThread = CheckThread };
        _delays = Randomness.Fork(seed, "delays");
        _clock = new MachineClock(Scheduler, driftPerMillion: 0);
        _clock.Restart(origin: 86_400 * Second);
        _post = Post;
        Random = new Random((int)Randomness.Fork(seed, "numbers").Next());
        Network = new NodeNetwork(Scheduler, Randomness.Fork(seed, "network"));
    }

    public Scheduler Scheduler { get; }

    public NodeNetwork Network { get; }

    public TimeProvider Time => _clock;

    public Random Random { get; }

    /// <summary>Simulated time after which a run counts as endless.</summary>
    public long MaxTime { get; init; } = 3_600 * Second;

    /// <summary>Real time without an event after which the simulation's thread counts as blocked.</summary>
    public TimeSpan BlockedAfter { get; init; } = Wait.Patience;

    /// <summary>Runs code to its end on a new thread. Later events never happen. Call it once.</summary>
    /// <exception cref="SimulationViolationException">The code has left the simulation, or does not end.</exception>
    public async Task RunAsync(Func<Task> code)
    {
        new Thread(() => Run(code), OwnThread.StackBytes) { IsBackground = true, Name = "simulation" }.UnsafeStart();
        for (var events = -1L; !_ended.Task.IsCompleted;)
        {
            if (events == Scheduler.Events)
                Fail(new SimulationViolationException("the code blocks the simulation's thread: await the task, or use Ambient.ForBlocking"));
            events = Scheduler.Events;
            await _ended.Task.WaitAsync(BlockedAfter).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        await _ended.Task.ConfigureAwait(false);
    }

    /// <summary>The seed decides the order of work that is posted at about the same time, as chance does on real threads.</summary>
    public void Post(Action work) => Scheduler.After(_delays.Time(Microsecond, 20 * Microsecond), work);

    public void RunUntil(Func<bool> condition)
    {
        var context = SynchronizationContext.Current;
        SynchronizationContext.SetSynchronizationContext(null);
        while (Volatile.Read(ref _failure) is null && !condition())
            ExecutionContext.Run(_root, static simulator => ((Simulator)simulator!).Step(), this);
        SynchronizationContext.SetSynchronizationContext(context);
        if (_failure is not null)
            throw new SimulationViolationException($"the simulation has failed: {_failure.Message}");
    }

    /// <summary>Sets the wall clocks of all machines forward, or back for a negative time.</summary>
    public void JumpWallClock(TimeSpan time) => _clock.Jump((long)time.TotalMilliseconds);

    public void KeepAlive(object item) => _kept.Add(item);

    public Channel<T> Adopt<T>(Channel<T> channel) => new EventChannel<T>(channel);

    public INodeDriver CreateDriver(int shards)
    {
        _drivers.Add(new SteppedDriver(Scheduler, _clock, _delays, shards));
        return _drivers[^1];
    }

    public Action Suspend(INodeDriver driver) => ((SteppedDriver)driver).Suspend();

    public ITransport Bind(string address, HandshakeRules rules, ITransportHandler handler) => Network.Bind(address, rules, handler);

    public void Listen(string address) => Network.Listen(address);

    public IAsyncDisposable AnswerAt(string address, ITransportHandler handler) => Network.AnswerAt(address, handler);

    public IPAddress[]? FindAddresses(string host) => Network.Names.GetValueOrDefault(host);

    public Task<byte[]> RequestJoinAsync(string address, byte[] request, TimeSpan timeout, CancellationToken cancellationToken) =>
        Network.RequestJoinAsync(address, request, timeout, cancellationToken);

    private void Run(Func<Task> code)
    {
        Record(() => Ambient.Run(this, () =>
        {
            CapturedTasks.Begin();
            Owner.Value = this;
            _root = ExecutionContext.Capture()!;
            code().ForBlocking().GetAwaiter().GetResult();
        }));
        Record(() => Ambient.Run(this, () => _drivers.ForEach(driver => driver.StopCommands())));
        End();
    }

    private void Step() => Record(() =>
    {
        CapturedTasks.MoveTo(_post);
        if (!Scheduler.Step(MaxTime))
            throw new SimulationViolationException($"the code has not ended within {Show(MaxTime)}: does it wait for a real timer or socket?");
    });

    /// <summary>Fails the run by an exception. In a nested step, the blocked caller could otherwise catch that of another event.</summary>
    private void Record(Action work)
    {
        try
        {
            work();
        }
#pragma warning disable CA1031 // it ends the run
        catch (Exception e)
#pragma warning restore CA1031
        {
            Fail(e);
        }
    }

    private bool CheckThread()
    {
        if (Ambient.Simulator == this)
            return true;
        if (!_ended.Task.IsCompleted)
            Fail(new SimulationViolationException($"code of the simulation runs on another thread; use Ambient instead:\n{new StackTrace()}"));
        return false;
    }

    private void Fail(Exception failure)
    {
        Interlocked.CompareExchange(ref _failure, failure, null);
        End();
    }

    /// <summary>Ends the task on the pool, because the simulation's thread would capture its continuation.</summary>
    private void End() => ThreadPool.UnsafeQueueUserWorkItem(
        static run => _ = run._failure is { } failure ? run._ended.TrySetException(failure) : run._ended.TrySetResult(), this, preferLocal: false);
}
