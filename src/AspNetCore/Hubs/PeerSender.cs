using RaftKv.Consensus.Groups.Node;
using RaftKv.Engine;
using RaftKv.Redis.Peers;

namespace RaftKv.AspNetCore.Hubs;

/// <summary>Sends envelopes to one other node, in their order. No caller waits for that node. Thread-safe.</summary>
/// <remarks>
/// It repeats a batch until the receipt arrives, because a pause of a quarter of a second already ends the connection between two nodes.
/// <para>Invariant: one batch is under way at a time, so hubs cannot fill the queues that Raft needs (<c>BackplaneFaultTests</c>).</para>
/// </remarks>
internal sealed class PeerSender(NodeRuntime runtime, ulong self, ulong peer, ILogger logger)
{
    /// <summary>Further envelopes are dropped while this many bytes wait.</summary>
    public const int MaxQueuedBytes = 16 << 20;

    private const int BatchBytes = 256 << 10, EnvelopeOverhead = 64;

    /// <summary>Time without a receipt after which all waiting envelopes are dropped.</summary>
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(5);

    private static readonly TimeSpan ShortestPause = TimeSpan.FromMilliseconds(100), LongestPause = TimeSpan.FromSeconds(1);

    private readonly Lock _gate = new();
    private readonly Queue<Waiting> _queue = new();
    private long _queuedBytes;
    private bool _isSending, _isUnreachable, _hasOverflowed;

    // The first id is random, so that a peer does not take the first batch of a new process for a repetition.
    private ulong _id = QuestionRouter.HubBit | (ulong)Ambient.Random.NextInt64(1L << 62);
    private TaskCompletionSource<byte[]>? _receipt;

    /// <summary>Queues an envelope, or drops it.</summary>
    /// <param name="delivery">Gets the outcome; null if the caller needs none.</param>
    public void Enqueue(byte[] envelope, TaskCompletionSource<Delivery>? delivery)
    {
        bool isFirstOverflow;
        lock (_gate)
        {
            var isFull = _queuedBytes >= MaxQueuedBytes;
            if (!isFull && (!_isUnreachable || runtime.IsConnected(peer)))
            {
                _queue.Enqueue(new(envelope, delivery));
                _queuedBytes += EnvelopeOverhead + envelope.Length;
                if (!_isSending)
                    Ambient.Post(static sender => _ = sender.SendAllAsync(), this);
                _isSending = true;
                return;
            }

            isFirstOverflow = isFull && !_hasOverflowed;
            _hasOverflowed |= isFull;
        }

        delivery?.SetResult(Delivery.Unknown);
        if (isFirstOverflow)
            HubLog.QueueFull(logger, runtime.Members.PastNameOf(peer), MaxQueuedBytes);
    }

    /// <summary>Returns a task that ends when the envelopes so far have arrived or are dropped; at once without a connection.</summary>
    public Task FlushAsync()
    {
        lock (_gate)
        {
            if (!_isSending || !runtime.IsConnected(peer))
                return Task.CompletedTask;
            var delivery = new TaskCompletionSource<Delivery>(TaskCreationOptions.RunContinuationsAsynchronously);
            _queue.Enqueue(new([], delivery));
            _queuedBytes += EnvelopeOverhead;
            return delivery.Task;
        }
    }

    /// <summary>Takes the receipt for a batch, on the thread of a shard.</summary>
    /// <param name="found">A byte for each envelope; none if the node has no backplane.</param>
    public void OnReceipt(ulong id, ReadOnlySpan<byte> found)
    {
        lock (_gate)
        {
            if (id == _id)
                _receipt?.TrySetResult(found.ToArray());
        }
    }

    private async Task SendAllAsync()
    {
        while (BeginBatch() is { } batch)
        {
            var frame = BackplaneFrame.EncodeBatch(self, _id, batch.ConvertAll(static waiting => waiting.Envelope));
            var found = await TransmitAsync(frame, _receipt!.Task);
            bool wasUnreachable;
            lock (_gate)
            {
                (wasUnreachable, _isUnreachable) = (_isUnreachable, found is null);
                if (found is null)
                {
                    batch.AddRange(_queue);
                    _queue.Clear();
                    _queuedBytes = 0;
                }
            }

            foreach (var (i, (_, delivery)) in batch.Index())
                delivery?.SetResult(found is null ? Delivery.Unknown : found.ElementAtOrDefault(i) == 1 ? Delivery.Found : Delivery.NotFound);
            if (found is null && !wasUnreachable)
                HubLog.Unreachable(logger, runtime.Members.PastNameOf(peer), (int)Patience.TotalSeconds);
        }
    }

    /// <summary>Removes the next envelopes from the queue, and gives them an id. Returns null if the queue is empty.</summary>
    private List<Waiting>? BeginBatch()
    {
        lock (_gate)
        {
            if (_queue.Count == 0)
            {
                (_isSending, _hasOverflowed) = (false, false);
                return null;
            }

            var batch = new List<Waiting>();
            for (var before = _queuedBytes; before - _queuedBytes < BatchBytes && _queue.TryDequeue(out var next); batch.Add(next))
                _queuedBytes -= EnvelopeOverhead + next.Envelope.Length;
            (_id, _receipt) = (_id + 1, new(TaskCreationOptions.RunContinuationsAsynchronously));
            return batch;
        }
    }

    /// <summary>Returns the receipt, or null after <see cref="Patience"/>. It adds up its pauses, so a halt of this process drops nothing.</summary>
    private async Task<byte[]?> TransmitAsync(byte[] frame, Task<byte[]> receipt)
    {
        for (var (waited, pause) = (TimeSpan.Zero, ShortestPause); waited < Patience && !receipt.IsCompleted; waited += pause)
        {
            var isSent = runtime.IsConnected(peer) && runtime.Messages.TryAsk([peer], _id, frame);
            pause = !isSent ? ShortestPause : pause * 2 < LongestPause ? pause * 2 : LongestPause;
            await ((Task)receipt).WaitAsync(pause, Ambient.Time).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        return receipt.IsCompleted ? await receipt : null;
    }

    private readonly record struct Waiting(byte[] Envelope, TaskCompletionSource<Delivery>? Delivery);
}
