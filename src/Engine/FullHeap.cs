namespace RaftKv.Engine;

/// <summary>
/// Keeps a failed allocation on a node's thread, timer or pool work from ending the process, which belongs to an application. Thread-safe.
/// </summary>
/// <remarks>
/// Invariant: all running nodes fail when such work is lost, because it may have been a reply or the renewal of a timer (FullHeapTests).
/// This class must have no static constructor: one that fails in a full heap fails for ever.
/// </remarks>
public static class FullHeap
{
    private const int PauseMilliseconds = 100, ProbeBytes = 64 << 10, ThreadEndBytes = 4 << 10;

    /// <summary>Milliseconds after which a heap that is still full ends the process, because no failure can be reported.</summary>
    private const int LongestWait = 30_000;

    private static int s_watchers;
    private static int s_losses;
    private static Exception? s_lastLoss;

    /// <summary>True if an exception is a failed allocation, or wraps one.</summary>
    public static bool IsCauseOf(Exception? failure) => failure is not null && (failure is OutOfMemoryException || IsCauseOf(failure.InnerException));

    /// <summary>Filters an exception that would end the process. True if it is a failed allocation that a <see cref="Watcher"/> reports.</summary>
    public static bool TryReport(Exception failure)
    {
        if (!IsCauseOf(failure) || Volatile.Read(ref s_watchers) == 0)
            return false;
        s_lastLoss = failure;
        Interlocked.Increment(ref s_losses);
        return true;
    }

    /// <summary>Reports a failed allocation in a loop that nobody awaits.</summary>
    public static void Guard(Task loop)
    {
        if (!loop.IsCompletedSuccessfully)
        {
            _ = loop.ContinueWith(
                static failed => Guard(static task => task.GetAwaiter().GetResult(), failed), CancellationToken.None,
                TaskContinuationOptions.OnlyOnFaulted | TaskContinuationOptions.ExecuteSynchronously, TaskScheduler.Default);
        }
    }

    /// <summary>Runs work that has no caller to throw to.</summary>
    public static void Guard<T>(Action<T> work, T state)
    {
        try
        {
            work(state);
        }
        catch (Exception e) when (TryReport(e))
        {
            return;
        }
    }

    /// <summary>
    /// Returns the body of a thread that can wait and end in a full heap. The runtime allocates at a thread's first wait and at its end, and
    /// ends the process if the latter fails.
    /// </summary>
    public static ThreadStart ThreadOf(Action work)
    {
        Action prepare = WaitOnce, findRoom = static () => Probe(ThreadEndBytes);
        return () =>
        {
            _ = Repeat(prepare);
            work();
            _ = Repeat(findRoom);
        };
    }

    /// <summary>Like <see cref="ThreadOf"/>, for a loop that starts again after a failed allocation. That must lose no work.</summary>
    public static ThreadStart Restarting(Action loop) => ThreadOf(() =>
    {
        while (true)
        {
            try
            {
                loop();
                return;
            }
            catch (Exception e) when (IsCauseOf(e))
            {
                Pause();
            }
        }
    });

    /// <summary>Runs work on a new thread. Unlike a long-running task, it waits for room before it stores the outcome, which allocates.</summary>
    /// <exception cref="OutOfMemoryException">The thread cannot start.</exception>
    public static Task<T> RunOnThread<T>(Func<T> work, TaskCreationOptions options = TaskCreationOptions.None)
    {
        var outcome = new TaskCompletionSource<T>(options);
        Action findRoom = static () => Probe(ThreadEndBytes);
        new Thread(ThreadOf(Run)) { Name = "raftkv-task", IsBackground = true }.Start();
        return outcome.Task;

        void Run()
        {
            var (result, failure) = (default(T)!, (Exception?)null);
            try
            {
                result = work();
            }
#pragma warning disable CA1031 // the task gets it
            catch (Exception e)
#pragma warning restore CA1031
            {
                failure = e;
            }

            // The wait has no limit, because callers depend on the outcome. A completion that has failed halfway cannot be repeated.
            while (!Repeat(findRoom))
                Pause();
            _ = failure is null ? outcome.TrySetResult(result) : outcome.TrySetException(failure);
        }
    }

    /// <inheritdoc cref="RunOnThread{T}"/>
    public static Task RunOnThread(Action work, TaskCreationOptions options = TaskCreationOptions.None) => RunOnThread(() =>
    {
        work();
        return true;
    }, options);

    /// <summary>Calls the handler of a failure when the heap has room, and again if it fails for lack of memory. Blocks.</summary>
    /// <param name="handler">Must have been created before the failure: even a static lambda is allocated at its first use.</param>
    public static void Handle(Action<Exception> handler, Exception failure)
    {
        for (var end = Environment.TickCount64 + LongestWait; ; Pause())
        {
            try
            {
                // A handler runs static constructors, which get no second attempt.
                Probe(ProbeBytes);
                handler(failure);
                return;
            }
            catch (Exception e) when (IsCauseOf(e))
            {
                if (Environment.TickCount64 >= end)
                    Environment.FailFast("a RaftKv node has failed, and the process stays out of memory; the stored data is intact");
            }
        }
    }

    /// <summary>Blocks between two attempts, each of which costs a full collection.</summary>
    public static void Pause()
    {
        try
        {
            Thread.Sleep(PauseMilliseconds);
        }
        catch (OutOfMemoryException)
        {
            // This thread has never waited.
            Thread.Yield();
        }
    }

    private static void Probe(int bytes) => GC.KeepAlive(GC.AllocateUninitializedArray<byte>(bytes));

    private static void WaitOnce()
    {
        var gate = new object();
        lock (gate)
            Monitor.Wait(gate, 0);
    }

    /// <summary>Repeats a step while the heap has no room for it, for at most <see cref="LongestWait"/>. True if it has succeeded.</summary>
    private static bool Repeat(Action step)
    {
        for (var end = Environment.TickCount64 + LongestWait; Environment.TickCount64 < end;)
        {
            try
            {
                step();
                return true;
            }
            catch (OutOfMemoryException)
            {
                Pause();
            }
        }

        return false;
    }

    /// <summary>Learns of the work that is lost between its creation and its disposal.</summary>
    public sealed class Watcher : IDisposable
    {
        private readonly int _earlierLosses = Volatile.Read(ref s_losses);
        private bool _isDisposed;

        public Watcher() => Interlocked.Increment(ref s_watchers);

        /// <summary>The exception with which work was lost; null if none was.</summary>
        public Exception? Loss => Volatile.Read(ref s_losses) == _earlierLosses ? null : s_lastLoss;

        public void Dispose()
        {
            if (!Interlocked.Exchange(ref _isDisposed, true))
                Interlocked.Decrement(ref s_watchers);
        }
    }
}
