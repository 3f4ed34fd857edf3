using RaftKv.Consensus.Groups.Node;
using RaftKv.Engine;
using RaftKv.Redis.Peers;

namespace RaftKv.AspNetCore.Hubs;

/// <summary>Sends envelopes to one other node, in their order. No caller waits for a node that does not answer. Thread-safe.</summary>
/// <remarks>
/// It repeats a batch until the receipt arrives, because a pause of a quarter of a second already ends the connection between two nodes.
/// <para>Invariant: one batch is under way at a time, so hubs cannot fill the queues that Raft needs (<c>BackplaneFaultTests</c>).</para>
/// </remarks>
internal sealed class PeerSender(NodeRuntime runtime, ulong self, ulong peer, ILogger logger)
{
    /// <summary>Further envelopes are dropped while this many bytes wait.</summary>
    public const int MaxQueuedBytes = 16 << 20;

    /// <summary>A hub method waits if its envelope has this many bytes before it.</summary>
    public const int LowMarkBytes = 1 << 20;

    /// <summary>Further room for envelopes with a delivery. The last other envelope can take all but a MiB of it.</summary>
    private const int ReservedBytes = Envelope.MaxBytes + (1 << 20);

    private const int BatchBytes = 256 << 10, EnvelopeOverhead = 64;

    /// <summary>The speed of the slowest link for which a frame gets enough time.</summary>
    private const double SlowBytesPerSecond = 256 << 10;

    /// <summary>Time without a receipt after which all waiting envelopes are dropped. A connected node gets more for a large frame.</summary>
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(5);

    private static readonly TimeSpan ShortestPause = TimeSpan.FromMilliseconds(100), LongestPause = TimeSpan.FromSeconds(1);

    private readonly Lock _gate = new();
    private readonly Queue<Waiting> _queue = new();

    // Only the sending loop uses it. With its first capacity, the loop advances even if the heap is full.
    private readonly List<Waiting> _batch = new(16);
    private long _queuedBytes;
    private bool _isSending, _isUnreachable, _isLate, _hasOverflowed;

    // The first id is random, so that a peer does not take the first batch of a new process for a repetition.
    private ulong _id = QuestionRouter.HubBit | (ulong)Ambient.Random.NextInt64(1L << 62);
    private TaskCompletionSource<byte[]>? _receipt;

    /// <summary>A test replaces it to make a batch fail.</summary>
    public Func<ulong, ulong, List<byte[]>, byte[]> EncodeBatch { get; init; } = BackplaneFrame.EncodeBatch;

    /// <summary>Queues an envelope, or drops it.</summary>
    /// <param name="delivery">Gets the outcome; null if the caller needs none.</param>
    /// <param name="canWait">True if the caller is a hub method.</param>
    /// <returns>Completes when the envelope leaves the queue, or the node stops answering; null if the caller need not wait.</returns>
    public TaskCompletionSource? Enqueue(byte[] envelope, TaskCompletionSource<Delivery>? delivery, bool canWait = false)
    {
        bool isFirstOverflow;
        lock (_gate)
        {
            var isFull = _queuedBytes >= MaxQueuedBytes + (delivery is null ? 0 : ReservedBytes);
            if (!isFull && (!_isUnreachable || runtime.IsConnected(peer)))
            {
                var mustWait = canWait && _queuedBytes >= LowMarkBytes && !_isLate;
                var room = mustWait ? new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously) : null;
                _queue.Enqueue(new(envelope, delivery, room));
                _queuedBytes += EnvelopeOverhead + envelope.Length;
                if (!_isSending)
                    Ambient.Post(static sender => _ = sender.SendAllAsync(), this);
                _isSending = true;
                return room;
            }

            isFirstOverflow = isFull && !_hasOverflowed;
            _hasOverflowed |= isFull;
        }

        delivery?.SetResult(Delivery.Unknown);
        if (isFirstOverflow)
            HubLog.QueueFull(logger, runtime.Members.PastNameOf(peer), MaxQueuedBytes);
        return null;
    }

    /// <summary>Returns a task that ends when the envelopes so far have arrived or are dropped; at once without a connection.</summary>
    public Task FlushAsync()
    {
        lock (_gate)
        {
            if (!_isSending || !runtime.IsConnected(peer))
                return Task.CompletedTask;
            var delivery = new TaskCompletionSource<Delivery>(TaskCreationOptions.RunContinuationsAsynchronously);
            _queue.Enqueue(new([], delivery, null));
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
        while (true)
        {
            try
            {
                if (!TryBeginBatch())
                    return;
                await SendBatchAsync();
            }
#pragma warning disable CA1031 // nothing else would send the rest of the queue
            catch (Exception e)
#pragma warning restore CA1031
            {
                foreach (var waiting in _batch)
                    waiting.Delivery?.TrySetResult(Delivery.Unknown);
                HubLog.Defect(logger, e);
            }
        }
    }

    private async Task SendBatchAsync()
    {
        var frame = EncodeBatch(self, _id, _batch.ConvertAll(static waiting => waiting.Envelope));
        var found = await TransmitAsync(frame, _receipt!.Task);
        bool wasUnreachable;
        lock (_gate)
        {
            (wasUnreachable, _isUnreachable) = (_isUnreachable, found is null);
            SetLate(found is null);
            if (found is null)
            {
                _batch.AddRange(_queue);
                _queue.Clear();
                _queuedBytes = 0;
            }
        }

        foreach (var (i, (_, delivery, _)) in _batch.Index())
            delivery?.SetResult(found is null ? Delivery.Unknown : found.ElementAtOrDefault(i) == 1 ? Delivery.Found : Delivery.NotFound);
        if (found is null && !wasUnreachable)
            HubLog.Unreachable(logger, runtime.Members.PastNameOf(peer), (int)Patience.TotalSeconds);
    }

    /// <summary>Moves the next envelopes from the queue to the batch, and gives them an id. Returns false if the queue is empty.</summary>
    private bool TryBeginBatch()
    {
        lock (_gate)
        {
            _batch.Clear();
            if (_queue.Count == 0)
            {
                (_isSending, _hasOverflowed) = (false, false);
                return false;
            }

            for (var before = _queuedBytes; before - _queuedBytes < BatchBytes && _queue.TryPeek(out var next); _queue.Dequeue())
            {
                _batch.Add(next);
                _queuedBytes -= EnvelopeOverhead + next.Envelope.Length;
                next.Room?.TrySetResult();
            }

            (_id, _receipt) = (_id + 1, new(TaskCreationOptions.RunContinuationsAsynchronously));
            return true;
        }
    }

    /// <summary>Returns the receipt, or null after <see cref="Patience"/>. It adds up its pauses, so a halt of this process drops nothing.</summary>
    private async Task<byte[]?> TransmitAsync(byte[] frame, Task<byte[]> receipt)
    {
        var transfer = TimeSpan.FromSeconds(frame.Length / SlowBytesPerSecond);
        var underWayUntil = TimeSpan.Zero;
        for (var (waited, pause) = (TimeSpan.Zero, ShortestPause); !receipt.IsCompleted; waited += pause)
        {
            var isConnected = runtime.IsConnected(peer);
            if (waited >= Patience + (isConnected ? transfer : TimeSpan.Zero))
                break;
            if (!isConnected || waited >= LongestPause + transfer)
                SetLate(true);
            if (!isConnected)
                underWayUntil = TimeSpan.Zero;

            // The backlog can be that of another node, so it delays a repetition only for the time that the last copy may need.
            var isUnderWay = waited < underWayUntil && runtime.Messages.IsBroadcastBehind;
            if (!isUnderWay && isConnected && runtime.Messages.TryAsk([peer], _id, frame))
                (isUnderWay, underWayUntil) = (true, waited + transfer);
            pause = !isUnderWay ? ShortestPause : pause * 2 < LongestPause ? pause * 2 : LongestPause;
            await ((Task)receipt).WaitAsync(pause, Ambient.Time).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        return receipt.IsCompleted ? await receipt : null;
    }

    /// <summary>No hub method waits while the node's receipt is late.</summary>
    private void SetLate(bool isLate)
    {
        lock (_gate)
        {
            if (isLate && !_isLate)
            {
                foreach (var waiting in _queue)
                    waiting.Room?.TrySetResult();
            }

            _isLate = isLate;
        }
    }

    private readonly record struct Waiting(byte[] Envelope, TaskCompletionSource<Delivery>? Delivery, TaskCompletionSource? Room);
}
