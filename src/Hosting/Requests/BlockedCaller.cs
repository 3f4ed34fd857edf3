using RaftKv.Engine;

namespace RaftKv.Hosting.Requests;

/// <summary>A thread that waits for asynchronous calls and executes their continuations itself: see <see cref="SynchronousCall"/>.</summary>
/// <remarks>Invariant: calls of tenants continue on the thread that waits for them: <c>SynchronousCallTests</c>.</remarks>
internal sealed class BlockedCaller
{
    [ThreadStatic]
    private static BlockedCaller? _current;

    private readonly Queue<IThreadPoolWorkItem> _work = new();
    private bool _hasEnded;

    // Wakes the waiting thread. The pool soon replaces a thread that waits for a task, but not one that waits for a monitor.
    private TaskCompletionSource? _wake;

    private BlockedCaller()
    {
    }

    /// <summary>The caller that this thread works for; null for a thread that must not block.</summary>
    public static BlockedCaller? Current => _current;

    /// <summary>Runs a call on this thread until its task has ended.</summary>
    public static Task Run(Func<Task> call)
    {
        var (before, context) = (_current, SynchronizationContext.Current);
        var caller = new BlockedCaller();
        _current = caller;
        // Awaits would continue in the context, whose thread may be this one, or on the pool.
        SynchronizationContext.SetSynchronizationContext(null);
        try
        {
            var task = call();
            caller.WorkUntilEndOf(task);
            return task;
        }
        finally
        {
            _current = before;
            SynchronizationContext.SetSynchronizationContext(context);
            // After an exception, such as an interrupt of the thread, calls can still be under way.
            caller.End();
            while (caller.Take() is { } work)
                Ambient.Post(work);
        }
    }

    /// <summary>Blocks this thread until a task has ended. A simulation runs other callers on it meanwhile, which are not blocked.</summary>
    public static void Wait(Task task)
    {
        var caller = _current;
        _current = null;
        try
        {
            task.ForBlocking().Wait();
        }
        finally
        {
            _current = caller;
        }
    }

    /// <summary>Executes a continuation on the waiting thread; on the pool if that thread has stopped to wait.</summary>
    public void Continue(IThreadPoolWorkItem work)
    {
        lock (_work)
        {
            if (!_hasEnded)
            {
                _work.Enqueue(work);
                _wake?.TrySetResult();
                return;
            }
        }

        Ambient.Post(work);
    }

    private void WorkUntilEndOf(Task task)
    {
        // The task can also end on another thread, for example after a delay.
        if (task.IsCompleted)
            End();
        else
            task.ContinueWith(
                static (_, caller) => ((BlockedCaller)caller!).End(), this, CancellationToken.None, TaskContinuationOptions.ExecuteSynchronously,
                TaskScheduler.Default);
        while (Take() is { } work)
            work.Execute();
    }

    private void End()
    {
        lock (_work)
        {
            _hasEnded = true;
            _wake?.TrySetResult();
        }
    }

    /// <summary>Waits for the next continuation. Null when the task has ended and nothing is left.</summary>
    private IThreadPoolWorkItem? Take()
    {
        while (true)
        {
            TaskCompletionSource wake;
            lock (_work)
            {
                if (_work.TryDequeue(out var work) || _hasEnded)
                    return work;
                wake = _wake = new TaskCompletionSource();
            }

            Wait(wake.Task);
        }
    }
}
