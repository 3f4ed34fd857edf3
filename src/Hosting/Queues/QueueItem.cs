using System.Diagnostics;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Collections;

/// <summary>A new message or a completion in a <see cref="QueueChannel"/>. The result is false for an id in use, and for a lost message.</summary>
internal sealed class QueueItem(StoredQueue queue) : TaskCompletionSource<bool>(TaskCreationOptions.RunContinuationsAsynchronously), IOpenCall
{
    private const int Overhead = 256;

    private readonly long _calledAt = queue.Client.Executor.Now;

    public StoredQueue Queue => queue;

    /// <summary>An encoded <see cref="QueueAddCommand"/> or <see cref="QueuePostCommand"/>; null for a completion.</summary>
    public byte[]? Addition { get; init; }

    /// <summary>Null for a new message.</summary>
    public QueueDelivery? Completed { get; init; }

    public int Bytes => Overhead + (Addition?.Length ?? 0);

    /// <summary>A shared command has the whole timeout, so an item that has waited long goes alone with the rest of its own.</summary>
    public bool CanShare => Waited < queue.Client.Timeout / 16
        && (Addition is null || (Addition.Length <= QueueExchangeCommand.MaxSharedValue && !queue.IsLimited
            && CommandEnvelope.Kind(Addition) == CommandKind.QueueAdd));

    public bool HasTime => Waited < queue.Client.Timeout;

    private LinkedListNode<IOpenCall> Open => field ??= new(this);

    private TimeSpan Waited => TimeSpan.FromTicks((queue.Client.Executor.Now - _calledAt) / TimeSpan.NanosecondsPerTick);

    /// <summary>Submits a command of the item's own before it returns.</summary>
    public async ValueTask<bool> SendAsync(CancellationToken cancellationToken = default)
    {
        // The channel sends most items outside the traces of their callers.
        if (RequestMetrics.IsTracing && Activity.Current is null)
            RequestMetrics.SuppressSpans();
        var timeout = queue.Client.Timeout - Waited;
        if (timeout <= TimeSpan.Zero)
            throw new UnavailableException(UnavailableCause.Other,
                "The queue did not answer an earlier request within the timeout. Nothing was changed.");
        if (Addition is not null)
            return new CommandResult(await queue.SendAsync(Addition, timeout, cancellationToken).ConfigureAwait(false)).Number != 0;
        var completion = queue.EncodeSettle(Settlement.Complete, TimeSpan.Zero, null, Completed!);
        return await queue.TrySettleAsync(completion, timeout, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Like <see cref="SendAsync"/>, for an item whose caller waits for its task.</summary>
    public void SendAlone() =>
        _ = SendAsync().AsTask().ContinueWith(EndLike, default, TaskContinuationOptions.ExecuteSynchronously, TaskScheduler.Default);

    /// <summary>Call it before the caller waits for the item's task. False if the node has failed, and the task has ended.</summary>
    public bool TryOpen()
    {
        if (queue.Client.Executor.OpenCalls?.Add(Open) is not { } failure)
            return true;
        End(TenantChecks.NotServed(failure));
        return false;
    }

    public void End(bool result)
    {
        TrySetResult(result);
        OpenCalls.Remove(Open);
    }

    public void End(Exception error)
    {
        TrySetException(error);
        OpenCalls.Remove(Open);
    }

    void IOpenCall.EndWithoutAnswer(Refusal reason) => TrySetException(TenantChecks.NoAnswer(reason, isWrite: true));

    private void EndLike(Task<bool> sent)
    {
        TrySetFromTask(sent);
        OpenCalls.Remove(Open);
    }
}
