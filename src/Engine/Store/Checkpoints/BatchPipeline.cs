using System.Diagnostics.CodeAnalysis;
using System.Runtime.CompilerServices;
using System.Runtime.ExceptionServices;
using RaftKv.Engine.Store.HybridLog;
using RaftKv.Engine.Store.Keys;

namespace RaftKv.Engine.Store.Checkpoints;

/// <summary>Collects keys in one batch while a worker consumes the batch before. The caller gets the consumer's exceptions.</summary>
/// <param name="capacity">Maximum number of keys in a batch.</param>
/// <param name="worker">Null to consume the batches on the calling thread.</param>
internal sealed class BatchPipeline(int capacity, WorkerThread? worker) : IDisposable
{
    private KeyBatch _filled = new(capacity);
    private KeyBatch _consumed = new(capacity);
    private Task _consuming = Task.CompletedTask;
    private ExceptionDispatchInfo? _failure;

    /// <summary>Receives the batches in order. May be replaced after <see cref="Flush"/>.</summary>
    public required Action<KeyBatch> Consumer { get; set; }

    /// <summary>Receives each batch before the consumer, on the calling thread.</summary>
    public Action<KeyBatch>? OnFilled { get; set; }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public void Add(ReadOnlySpan<byte> key, in IndexEntry entry)
    {
        while (!_filled.TryAdd(key, entry))
            HandOver();
    }

    /// <summary>Returns when all added keys are consumed.</summary>
    public void Flush()
    {
        if (_filled.Count > 0)
            HandOver();
        WaitForWorker();
    }

    /// <summary>Waits for the worker, so that the caller can free the memory that the consumer uses.</summary>
    public void Dispose() => _consuming.Wait();

    private void HandOver()
    {
        OnFilled?.Invoke(_filled);
        WaitForWorker();
        (_filled, _consumed) = (_consumed, _filled);
        var done = new TaskCompletionSource();
        if (worker is null)
            Consume(done);
        else
            worker.Post(() => Consume(done));
        _consuming = done.Task;
    }

    private void WaitForWorker()
    {
        _consuming.Wait();
        _failure?.Throw();
    }

    [SuppressMessage("Design", "CA1031", Justification = "the caller's thread throws it")]
    private void Consume(TaskCompletionSource done)
    {
        try
        {
            Consumer(_consumed);
            _consumed.Clear();
        }
        catch (Exception exception)
        {
            _failure = ExceptionDispatchInfo.Capture(exception);
        }

        done.SetResult();
    }
}
