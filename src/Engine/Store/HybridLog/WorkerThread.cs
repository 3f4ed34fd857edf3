using System.Collections.Concurrent;

namespace RaftKv.Engine.Store.HybridLog;

/// <summary>
/// Runs actions in order on a thread of its own. An exception that escapes an action goes to <see cref="OnFailure"/>;
/// the next action runs regardless.
/// </summary>
[System.Diagnostics.CodeAnalysis.SuppressMessage(
    "Design", "CA1001", Justification = "the queue is not disposed, because another worker may still use it")]
internal sealed class WorkerThread : IDisposable
{
    private readonly BlockingCollection<Action> _queue = [];
    private readonly Lock _gate = new();
    private readonly Thread _thread;

    public WorkerThread(string name)
    {
        _thread = new Thread(FullHeap.ThreadOf(Run)) { IsBackground = true, Name = name };
        _thread.Start();
    }

    /// <summary>Receives exceptions. If it is null, an exception ends the process.</summary>
    public Action<Exception>? OnFailure { get; set; }

    /// <summary>
    /// Queues an action. Ignores it after <see cref="Dispose"/>: a running checkpoint is abandoned when the store
    /// closes. Thread-safe.
    /// </summary>
    public void Post(Action action)
    {
        lock (_gate)
        {
            if (!_queue.IsAddingCompleted)
                _queue.Add(action);
        }
    }

    /// <summary>Runs the queued actions and ends the thread.</summary>
    public void Dispose()
    {
        lock (_gate)
            _queue.CompleteAdding();
        _thread.Join();
    }

    /// <summary>Waits for the next action, which allocates. Returns null after the last one.</summary>
    private Action? Take()
    {
        while (true)
        {
            try
            {
                return _queue.TryTake(out var action, Timeout.Infinite) ? action : null;
            }
            catch (OutOfMemoryException)
            {
                FullHeap.Pause();
            }
        }
    }

    private void Run()
    {
        while (Take() is { } action)
        {
            try
            {
                action();
            }
#pragma warning disable CA1031 // the handler decides what an exception means
            catch (Exception e) when (OnFailure is not null)
#pragma warning restore CA1031
            {
                OnFailure(e);
            }
        }
    }
}
