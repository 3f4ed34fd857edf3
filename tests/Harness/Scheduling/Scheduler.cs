namespace RaftKv.Tests.Harness.Scheduling;

/// <summary>
/// Simulated time and all future events. Single-threaded; simultaneous events run in the order of their creation. <see cref="Hash"/> covers
/// all events: equal seeds give equal hashes in any process.
/// </summary>
internal sealed class Scheduler
{
    private readonly PriorityQueue<Action, (long Time, long Order)> _queue = new();
    private long _order;

    public Scheduler() => Work = new WorkLimit(this);

    /// <summary>Limits the work of the run.</summary>
    public WorkLimit Work { get; }

    /// <summary>Checks the thread that adds an event. The events of other threads are dropped.</summary>
    public Func<bool> IsOwnThread { get; init; } = static () => true;

    /// <summary>Nanoseconds since the start of the run. Machines see their own clocks instead.</summary>
    public long Now { get; private set; }

    /// <summary>Number of events so far.</summary>
    public long Events { get; private set; }

    /// <summary>Order-dependent hash of all recorded facts.</summary>
    public ulong Hash { get; private set; } = 0xCBF29CE484222325;

    /// <summary>Runs an action after a delay.</summary>
    public void After(long delay, Action action)
    {
        if (IsOwnThread())
            _queue.Enqueue(action, (Now + delay, ++_order));
    }

    /// <summary>Waits in simulated time.</summary>
    public Task SleepAsync(long time)
    {
        var done = new TaskCompletionSource();
        After(time, done.SetResult);
        return done.Task;
    }

    /// <summary>Runs the next event. Returns false if it is later than the given time, which becomes the current time.</summary>
    public bool Step(long until)
    {
        if (!_queue.TryPeek(out _, out var key) || key.Time > until)
        {
            // Steps are nested while a simulated thread is suspended, and another thread may have been suspended longer.
            Now = Math.Max(Now, until);
            return false;
        }

        var action = _queue.Dequeue();
        Now = key.Time;
        Events++;
        Work.OnEvent();
        Note((ulong)Now);
        action();
        return true;
    }

    /// <summary>Adds a fact to the hash.</summary>
    public void Note(ulong fact) => Hash = (Hash ^ fact) * 0x100000001B3;

    /// <summary>Adds bytes to the hash.</summary>
    public void Note(ReadOnlySpan<byte> bytes) => Note(RaftKv.Engine.Io.Crc32C.Compute(bytes));
}
