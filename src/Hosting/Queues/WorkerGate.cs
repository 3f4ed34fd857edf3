using System.Diagnostics.CodeAnalysis;
using RaftKv.Engine;

namespace RaftKv.Hosting.Collections;

/// <summary>
/// Keeps the workers of a node or a client from taking messages while a host stops. A worker enters before a take, and exits when the result of
/// its message is stored. Thread-safe.
/// </summary>
[SuppressMessage("Design", "CA1001", Justification = "The source has no timer.")]
internal sealed class WorkerGate
{
    private readonly Lock _gate = new();
    private CancellationTokenSource _closing = new();
    private TaskCompletionSource? _opened;
    private TaskCompletionSource? _empty;
    private int _entered;
    private int _jobs;
    private long _jobEndedAt;

    // Several hosts can share the node of a test.
    private int _closers;

    /// <summary>Is completed while the gate is open.</summary>
    public Task Opened => Volatile.Read(ref _opened)?.Task ?? Task.CompletedTask;

    /// <summary>True while a handler runs, until a second after its result is stored. So a flow of short jobs has no gaps.</summary>
    public bool HasJobs => Volatile.Read(ref _jobs) > 0
        || (Volatile.Read(ref _jobEndedAt) is not 0 and var at && Ambient.Time.GetElapsedTime(at) < TimeSpan.FromSeconds(1));

    /// <summary>Counts a job until <see cref="EndJobAfterAsync"/>.</summary>
    public void BeginJob() => Interlocked.Increment(ref _jobs);

    /// <summary>Ends a job when its result is stored, or cannot be. Never throws.</summary>
    public async Task EndJobAfterAsync(Task storing)
    {
        await storing.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        Volatile.Write(ref _jobEndedAt, Ambient.Time.GetTimestamp());
        Interlocked.Decrement(ref _jobs);
    }

    /// <summary>Returns false if the gate is closed. <paramref name="closing"/> fires when it closes.</summary>
    public bool TryEnter(out CancellationToken closing)
    {
        lock (_gate)
        {
            closing = _closing.Token;
            _entered += _closers == 0 ? 1 : 0;
            return _closers == 0;
        }
    }

    /// <summary>Enters for a message that is already taken, even if the gate has closed since.</summary>
    public void Enter()
    {
        lock (_gate)
            _entered++;
    }

    public void Exit()
    {
        lock (_gate)
        {
            if (--_entered > 0)
                return;
            _empty?.SetResult();
            _empty = null;
        }
    }

    /// <summary>Closes the gate until a matching call of <see cref="Open"/>. The task ends when all workers have exited.</summary>
    public Task CloseAsync()
    {
        lock (_gate)
        {
            _closers++;
            _opened ??= new(TaskCreationOptions.RunContinuationsAsynchronously);
            _ = _closing.CancelAsync();
            return _entered == 0 ? Task.CompletedTask : (_empty ??= new(TaskCreationOptions.RunContinuationsAsynchronously)).Task;
        }
    }

    public void Open()
    {
        lock (_gate)
        {
            if (--_closers > 0)
                return;
            _opened!.SetResult();
            (_opened, _closing) = (null, new());
        }
    }
}
