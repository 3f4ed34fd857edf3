using RaftKv.Engine;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Collections;

/// <summary>
/// Sends the new messages, completions and takes of one queue on this node. One command is under way, and the next one carries all that has
/// come meanwhile. Callers hold <see cref="Gate"/>.
/// </summary>
/// <remarks>
/// Invariant: new messages take effect in the order of their calls, and before later writes of the tenant (<c>QueueChannelTests</c>).
/// Invariant: the parts of a refused command are sent again one by one, and those of an unanswered one are not (<c>QueueChannelTests</c>).
/// </remarks>
/// <param name="order">The order of the tenant's writes.</param>
/// <param name="unregister">Called under the gate when the channel has no work and no receiver left.</param>
internal sealed class QueueChannel(WriteOrder order, Action unregister) : WriteOrder.ICollector
{
    /// <summary>The id of a message is stored twice.</summary>
    private const int MaxCommandBytes = QueueExchangeCommand.RoomBytes / 2;

    /// <summary>Beyond this, the items are sent at once.</summary>
    private const int MaxWaitingBytes = 1 << 20;

    /// <summary>The same until an answer has told the room in the quota. Messages that are sent before it need a command each.</summary>
    private const int MaxFirstBytes = 16 << 20;

    /// <summary>Time for which the next command waits for the callers that the last one has answered.</summary>
    private static readonly TimeSpan Linger = TimeSpan.FromMicroseconds(100);

    private readonly Queue<QueueItem> _items = new();
    private readonly List<QueueReceiver> _receivers = [];
    private long _waitingBytes;
    private int _expectedCalls;
    private bool _isRunning;

    // New messages that wait.
    private int _additions;

    // Number of full commands for which the quota had room at the last answer; null before the first one.
    private int? _room;

    // Commands under way.
    private int _unanswered;

    // Rises with each write that follows the commands under way. Their messages cannot be sent again behind it.
    private long _turn;

    // After a refusal a take goes alone, so that refused messages cannot keep the workers from making room.
    private bool _wasRefused;

    public Lock Gate => order.Gate;

    public bool IsClosed { get; private set; }

    public IReadOnlyList<QueueReceiver> Receivers => _receivers;

    public ValueTask<bool> SendAsync(QueueItem item, CancellationToken cancellationToken)
    {
        // A blocked thread follows only a command of its own.
        var prefersOwn = !item.CanShare || BlockedCaller.Current is not null;
        var goesAlone = cancellationToken.IsCancellationRequested || !item.Queue.CanExchange
            || (prefersOwn && (item.Addition is null || _additions == 0));
        if (item.Addition is not null)
            order.SwitchTo(goesAlone ? null : this);
        if (goesAlone)
        {
            CloseIfIdle();
            return item.SendAsync(cancellationToken);
        }

        if (!item.TryOpen())
            return new(item.Task);
        _items.Enqueue(item);
        CountWaiting(item, 1);
        // Without memory the messages become commands, which the router refuses.
        if (_waitingBytes > (_room is null ? MaxFirstBytes : MaxWaitingBytes)
            || (item.Queue.Client.Keys.Account is ({ } memory, var tenant) && !memory.HasRoom(tenant, MaxCommandBytes)))
            Flush();

        // A completion waits a moment for the take of its worker.
        OnCall(sendsAtOnce: item.Addition is not null);
        return new(item.Task.WaitAsync(cancellationToken));
    }

    public void Flush()
    {
        while (_additions > 0)
        {
            if (DequeueShared(asksForRoom: false) is [_, ..] items)
                _ = ExchangeAsync(items, null);
        }

        _turn++;
    }

    /// <summary>Returns the receiver for the options of a handle. Give a new one a waiter or a user before the gate is left.</summary>
    public QueueReceiver GetReceiver(StoredQueue queue)
    {
        foreach (var known in _receivers)
        {
            if (known.Queue.Equals(queue))
                return known;
        }

        _receivers.Add(new QueueReceiver(queue, this));
        NodeQueues.Start(_receivers[^1].RunAsync);
        return _receivers[^1];
    }

    public void Remove(QueueReceiver receiver)
    {
        _receivers.Remove(receiver);
        CloseIfIdle();
    }

    /// <summary>Notes that there may be something to send.</summary>
    public void OnCall(bool sendsAtOnce = false)
    {
        _expectedCalls--;
        if (_isRunning)
            return;
        _isRunning = true;
        // The loop serves all callers, so it does not get the execution context of this one.
        using var flow = ExecutionContext.SuppressFlow();
        if (sendsAtOnce)
            FullHeap.Guard(RunAsync());
        else
            NodeQueues.Start(RunAsync);
    }

    private async Task RunAsync()
    {
        while (SendNext() is { } exchange)
        {
            // The first round can run under the gate of a caller.
            await exchange.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
            // Otherwise a producer and a worker would take turns, and each would wait for the other's command.
            var start = Ambient.Time.GetTimestamp();
            while (Volatile.Read(ref _expectedCalls) > 0 && Ambient.Time.GetElapsedTime(start) < Linger)
                await Ambient.Yield();
        }
    }

    /// <summary>Returns null if there is nothing to send.</summary>
    private Task? SendNext()
    {
        lock (Gate)
        {
            var receiver = _receivers.Find(static r => r.IsDue && r.CanTake);
            var items = _wasRefused && receiver is not null ? [] : DequeueShared(asksForRoom: _room is null);
            // A take costs little in a command that is sent anyway, but a quota of operations could refuse it.
            if (items.Count > 0)
                receiver ??= _receivers.Find(static r => r.CanTake && !r.Queue.IsLimited);
            (_wasRefused, _isRunning) = (false, receiver is not null || items.Count > 0);
            if (receiver is not null && _receivers.Remove(receiver))
                _receivers.Add(receiver);
            foreach (var other in _receivers)
            {
                if (other != receiver)
                    other.WatchIfIdle();
            }

            CloseIfIdle();
            _expectedCalls = items.Count(static item => item.Addition is not null);
            return _isRunning ? ExchangeAsync(items, receiver) : null;
        }
    }

    /// <param name="asksForRoom">True to take only one new message. The others wait for its answer.</param>
    private List<QueueItem> DequeueShared(bool asksForRoom)
    {
        var (items, bytes) = (new List<QueueItem>(), 0);
        while (items.Count < QueueExchangeCommand.MaxItems && bytes < MaxCommandBytes && _items.TryPeek(out var item))
        {
            if (asksForRoom && items is [.., { Addition: not null }])
                break;
            bytes += items.Count == 0 ? 0 : item.Bytes;
            // Near a quota each message needs its own answer. Only the last one goes into the command, whose answer tells the room again.
            if (!asksForRoom && item.Addition is not null && _additions > 1 && _unanswered >= (_room ?? 0))
                SendAlone(Dequeue());
            else if (item.CanShare)
                items.Add(Dequeue());
            else if (items.Count == 0)
                SendAlone(Dequeue());
            else
                break;
        }

        return items;
    }

    private async Task ExchangeAsync(List<QueueItem> items, QueueReceiver? receiver)
    {
        var wasDue = receiver?.IsDue == true;
        var turn = items.Exists(static item => item.Addition is not null) ? ++_turn : _turn;
        _unanswered++;
        try
        {
            var (answer, room) = await (receiver?.Queue ?? items[0].Queue).ExchangeAsync(receiver?.BeginTake() ?? 0, items).ConfigureAwait(false);
            lock (Gate)
            {
                _unanswered--;
                _room = room ?? _room;
                // A quick worker completes its message, and asks for the next one.
                _expectedCalls = Math.Max(_expectedCalls, 0) + (2 * answer.Deliveries.Count);
                receiver?.EndTake(answer);
            }
        }
#pragma warning disable CA1031 // the callers get the exception
        catch (Exception e)
#pragma warning restore CA1031
        {
            lock (Gate)
                OnFailure(e, items, receiver, wasDue, isOvertaken: turn != _turn);
        }
    }

    private void OnFailure(Exception error, List<QueueItem> items, QueueReceiver? receiver, bool wasDue, bool isOvertaken)
    {
        _unanswered--;
        (_expectedCalls, _room) = (0, 0);
        _wasRefused = items.Count > 0 && (error.IsObstacle() || error is TooLongException) && error is not OutcomeUnknownException;
        if (_wasRefused)
            receiver?.CancelTake(wasDue);
        else
            receiver?.FailTake(error);
        foreach (var item in items)
        {
            var mayRepeat = item.Addition is null || !(isOvertaken || (items.Count == 1 && receiver is null));
            if (_wasRefused && mayRepeat && item.HasTime)
                SendAlone(item);
            else
                item.End(error);
        }
    }

    private QueueItem Dequeue()
    {
        CountWaiting(_items.Peek(), -1);
        return _items.Dequeue();
    }

    /// <summary>Counts an item here and among the node's waiting requests.</summary>
    private void CountWaiting(QueueItem item, int times)
    {
        _waitingBytes += times * item.Bytes;
        _additions += item.Addition is null ? 0 : times;
        var (memory, tenant) = item.Queue.Client.Keys.Account;
        memory?.Add(tenant, times * item.Bytes);
    }

    private void SendAlone(QueueItem item)
    {
        _turn += item.Addition is null ? 0 : 1;
        item.SendAlone();
    }

    private void CloseIfIdle()
    {
        if (_isRunning || _receivers.Count > 0 || IsClosed)
            return;
        IsClosed = true;
        order.Remove(this);
        unregister();
    }
}
