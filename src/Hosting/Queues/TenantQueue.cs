using System.Diagnostics.CodeAnalysis;
using System.Runtime.CompilerServices;
using System.Text;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Hosting.Audit;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting.Collections;

/// <summary>
/// A work queue. Each message goes to one worker, and again to another if that one fails. Messages begin in the order in which they become due.
/// Thread-safe, except in a transaction.
/// </summary>
/// <remarks>
/// Exceptions and cancellation are those of <see cref="TenantCollection"/>. A quota of keys or bytes refuses only new messages.
/// While the disk is nearly full, workers can end their messages but get no others.
/// </remarks>
/// <typeparam name="T">Type of the values.</typeparam>
[SuppressMessage("Naming", "CA1711", Justification = "It is a queue, although its messages are remote.")]
public sealed class TenantQueue<T>
{
    private const int MaxConcurrency = 10_000, PeekedPage = 100;

    private readonly IValueSerializer<T> _serializer;
    private readonly StoredQueue _stored;
    private readonly TenantTransaction? _transaction;

    internal TenantQueue(string name, IValueSerializer<T> serializer, StoredQueue stored, TenantTransaction? transaction = null) =>
        (Name, _serializer, _stored, _transaction) = (name, serializer, stored, transaction);

    /// <summary>Name of the queue.</summary>
    public string Name { get; }

    /// <summary>Messages that have failed too often, as a queue of their own. Its messages stay in it if they fail again.</summary>
    public TenantQueue<T> DeadLetters =>
        _stored.HasDeadLetters ? field ??= new(_stored.DeadLetters.Prefix, _serializer, _stored.DeadLetters, _transaction) : this;

    internal StoredQueue Stored => _stored;

    /// <summary>Adds a message. Returns false if a message with the same id waits for its first attempt.</summary>
    /// <remarks>In a transaction, only a message with an id needs a request, and only a change of this id repeats the transaction.</remarks>
    public ValueTask<bool> EnqueueAsync(T value, EnqueueOptions options = default, CancellationToken cancellationToken = default)
    {
        if (options.Id is "")
            throw new ArgumentException("Id is empty. Use null for a message without an id.", nameof(options));
        if (options.DueAt is not null && options.Delay != TimeSpan.Zero)
            throw new ArgumentException("DueAt and Delay are both set. A message can have only one of them.", nameof(options));
        var id = options.Id is null ? [] : EncodeId(options.Id, nameof(options));
        var bytes = ValueBytes.Serialize(value, _serializer);
        TenantChecks.Value(_stored.Client.Limits, bytes.Length);
        return QueueSpans.AreWanted ? AddInSpanAsync(bytes, options, id, cancellationToken) : AddAsync(bytes, options, id, cancellationToken);
    }

    /// <summary>Removes the message with this id that waits for its first attempt. Returns false if there is none.</summary>
    /// <remarks>In a transaction, only a change of this id repeats the transaction. Needs feature level 5.</remarks>
    /// <param name="id">The <see cref="EnqueueOptions.Id"/> of the message.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    public ValueTask<bool> CancelAsync(string id, CancellationToken cancellationToken = default)
    {
        ArgumentException.ThrowIfNullOrEmpty(id);
        var bytes = EncodeId(id, nameof(id));
        return _transaction is null
            ? _stored.CancelAsync(bytes, cancellationToken) : new TransactedQueue(_stored, _transaction).CancelAsync(id, bytes, cancellationToken);
    }

    /// <summary>Handles messages until the token fires: completes them if the handler returns, repeats them if it throws.</summary>
    /// <remarks>
    /// <para>The handler's token fires with <paramref name="cancellationToken"/> and with <see cref="QueueMessage{T}.Lost"/>. Then the message
    /// goes back, unless the handler has completed it. A loss counts as an attempt, and a stop does not. The task waits for the handlers.</para>
    /// <para>When the host of <c>AddRaftKv</c> or <c>AddRaftKvClient</c> stops, the workers take no further messages, and the running handlers
    /// get up to 5 s before the tokens of the hosted services fire.</para>
    /// <para>No outage and no state of the tenant ends the task: the workers log the reason, and wait. If a handler throws because the store is
    /// unavailable, or a tenant is missing, full or throttled, the attempt does not count, and the workers slow down.</para>
    /// </remarks>
    /// <param name="handler">Handles a message. It may complete or retry the message itself.</param>
    /// <param name="concurrency">Maximum number of handlers at a time, from 1 to 10,000.</param>
    /// <param name="cancellationToken">Ends the task without an exception.</param>
    /// <exception cref="UnavailableException">This node has stopped.</exception>
    public Task ProcessAsync(
        Func<QueueMessage<T>, CancellationToken, Task> handler, int concurrency = 1, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(handler);
        ArgumentOutOfRangeException.ThrowIfLessThan(concurrency, 1);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(concurrency, MaxConcurrency);
        ThrowInTransaction();
        return new QueueProcessor<T>(this, _stored, handler).RunAsync(concurrency, cancellationToken);
    }

    /// <summary>Waits for a message and takes it. Dispose the message: the node renews it until then.</summary>
    /// <remarks>A message that the serializer cannot read uses an attempt, as if its handler had thrown, and the call goes on.</remarks>
    /// <exception cref="UnavailableException">The cluster did not answer within the request timeout, or this node has stopped.</exception>
    public async Task<QueueMessage<T>> DequeueAsync(CancellationToken cancellationToken = default)
    {
        ThrowInTransaction();
        var message = await ReceiveAsync(cancellationToken).ConfigureAwait(false);
        QueueSpans.RecordReceive(message.Delivery);
        return message;
    }

    /// <summary>Like <see cref="DequeueAsync"/>, but returns null at once if no message is due or the queue is paused.</summary>
    /// <exception cref="OutcomeUnknownException">A message may have been taken. It comes back after the lease time.</exception>
    public async Task<QueueMessage<T>?> TryDequeueAsync(CancellationToken cancellationToken = default)
    {
        ThrowInTransaction();
        var deadline = new RetryDeadline(_stored.Client.Executor, _stored.Client.Timeout);
        while ((await _stored.PeekAsync(isOfWorker: false, cancellationToken).ConfigureAwait(false)).Wait == 0
            && !await _stored.Pause.BlocksTakesAsync(cancellationToken).ConfigureAwait(false))
        {
            var taking = _stored.TakeAsync(1);
            await ((Task)taking).WaitAsync(cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (!taking.IsCompleted)
            {
                _ = ReleaseAsync(taking);
                throw new OperationCanceledException(cancellationToken);
            }

            if ((await taking.ConfigureAwait(false)).Deliveries is [var delivery]
                && await TryReadAsync(delivery).ConfigureAwait(false) is { } message)
            {
                QueueSpans.RecordReceive(delivery);
                return message;
            }

            deadline.Check("each due message went to another worker or to the dead letters");
        }

        return null;
    }

    /// <summary>Keeps the workers of all instances from taking messages, until <see cref="ResumeAsync"/>. New messages are still added.</summary>
    /// <remarks>
    /// The call takes a second, in which the workers learn of the pause. Running handlers go on, and a request for messages that is already under
    /// way can still deliver them. The pause is stored with the tenant's data. Needs feature level 6.
    /// </remarks>
    public async Task PauseAsync(CancellationToken cancellationToken = default)
    {
        ThrowInTransaction();
        var pinned = _stored.Pin();
        // Only a queue that has messages is exempt from the quota. Otherwise pauses could add any number of keys to a full tenant.
        var hasMessages = await pinned.CountAsync(default, cancellationToken).ConfigureAwait(false) > 0;
        await pinned.Pause.SetAsync(isBeyondQuota: hasMessages, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Ends a pause, if there is one. Workers go on within a second, and workers for all tenants within five.</summary>
    public Task ResumeAsync(CancellationToken cancellationToken = default)
    {
        ThrowInTransaction();
        return _stored.Pause.ClearAsync(cancellationToken);
    }

    /// <summary>Returns true if the queue is paused.</summary>
    public Task<bool> IsPausedAsync(CancellationToken cancellationToken = default)
    {
        ThrowInTransaction();
        return _stored.Pause.IsSetAsync(cancellationToken);
    }

    /// <summary>Puts the dead letters back into the queue with new attempts. Returns their number.</summary>
    /// <remarks>They move in steps, each of which is atomic. Dead letters that a worker has taken or delayed stay.</remarks>
    public Task<long> RetryDeadLettersAsync(CancellationToken cancellationToken = default) =>
        AuditAsync(AuditTrail.RetryDeadLetters, "all", () => RetryDeadLettersAsync(null, cancellationToken));

    /// <summary>Puts one dead letter back into the queue with new attempts. Returns false if no dead letter has this id.</summary>
    /// <remarks>A worker of <see cref="DeadLetters"/> that has taken the message loses it.</remarks>
    /// <param name="id">The <see cref="PeekedMessage{T}.Id"/> of the message.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    public Task<bool> RetryDeadLetterAsync(string id, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(id);
        ThrowInTransaction();
        return _stored.HasDeadLetters
            ? AuditAsync(AuditTrail.RetryDeadLetters, id, () => _stored.DeadLetters.Pin().RemoveAsync(id, _stored, cancellationToken))
            : Task.FromResult(false);
    }

    /// <summary>Removes one message. Returns false if none has this id. For a dead letter, call it on <see cref="DeadLetters"/>.</summary>
    /// <remarks>A worker that has taken the message loses it. For an id of your own, use <see cref="CancelAsync"/>.</remarks>
    /// <param name="id">The <see cref="PeekedMessage{T}.Id"/> of the message.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    public Task<bool> RemoveAsync(string id, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(id);
        ThrowInTransaction();
        return DiscardAsync(id, () => _stored.Pin().RemoveAsync(id, null, cancellationToken));
    }

    /// <summary>Lists the messages in the order in which they are due, without taking them.</summary>
    /// <remarks>Each page of up to 100 is one consistent read. A message that is taken, renewed or retried meanwhile can be repeated.</remarks>
    public IAsyncEnumerable<PeekedMessage<T>> PeekAsync(CancellationToken cancellationToken = default)
    {
        ThrowInTransaction();
        return new GuardedEnumerable<PeekedMessage<T>>(PeekPagesAsync(cancellationToken));
    }

    /// <summary>Returns the number of messages, with those that are delayed or in work, and without dead letters.</summary>
    public ValueTask<long> CountAsync(CancellationToken cancellationToken = default)
    {
        ThrowInTransaction();
        return _stored.CountAsync(default, cancellationToken);
    }

    /// <summary>Removes all messages at once, but no dead letters. Workers lose the messages that they have taken.</summary>
    public async ValueTask ClearAsync(CancellationToken cancellationToken = default)
    {
        ThrowInTransaction();
        await DiscardAsync("all", () => _stored.Pin().ClearAsync(cancellationToken)).ConfigureAwait(false);
    }

    /// <summary>Returns the same queue as part of a transaction, to add or cancel messages. Its other methods throw.</summary>
    /// <exception cref="ArgumentException">The transaction belongs to another tenant.</exception>
    public TenantQueue<T> In(TenantTransaction transaction) => new(Name, _serializer, _stored, _stored.Check(transaction));

    /// <summary>Like <see cref="DequeueAsync"/>, without a span.</summary>
    internal async Task<QueueMessage<T>> ReceiveAsync(CancellationToken cancellationToken)
    {
        while (true)
        {
            var delivery = await _stored.Node.ReceiveAsync(_stored, cancellationToken).ConfigureAwait(false);
            if (await TryReadAsync(delivery).ConfigureAwait(false) is { } message)
                return message;
        }
    }

    /// <summary>Adds the run of a schedule in a transaction, also in a full tenant.</summary>
    internal ValueTask<bool> EnqueueBeyondQuotaAsync(TenantTransaction transaction, T value, string id)
    {
        var command = _stored.EncodeAdd(ValueBytes.Serialize(value, _serializer), default, Encoding.UTF8.GetBytes(id));
        _stored.Client.WaiveQuota(command, CommandKind.QueueAddBeyondQuota);
        return new TransactedQueue(_stored, transaction).AddUnlessWaitingAsync(command, id, CancellationToken.None);
    }

    /// <summary>Calls <paramref name="progress"/> with the number of moved messages after each step.</summary>
    internal async Task<long> RetryDeadLettersAsync(Action<long>? progress, CancellationToken cancellationToken)
    {
        ThrowInTransaction();
        var pinned = Pin();
        // Messages that fail again meanwhile must not prolong the call.
        var (left, total) = (_stored.HasDeadLetters ? await pinned.DeadLetters.CountAsync(cancellationToken).ConfigureAwait(false) : 0, 0L);
        try
        {
            for (var hasMore = true; hasMore && total < left;)
            {
                var steps = (int)Math.Min(left - total, QueueTakeCommand.MaxSteps);
                (var moved, hasMore) = await _stored.Client
                    .SendPageAsync(isLater: true, () => pinned._stored.ReviveAsync(steps, cancellationToken), null, cancellationToken)
                    .ConfigureAwait(false);
                total += moved;
                progress?.Invoke(total);
            }
        }
        catch (Exception e) when (total > 0)
        {
            PartialEffect.Mark(e);
            throw;
        }

        return total;
    }

    /// <summary>Reads a page with the beginnings of the values. <paramref name="after"/> is the Next of the previous page, or null.</summary>
    internal async Task<(List<PeekedMessage<T>> Messages, byte[]? Next)> PeekPageAsync(
        byte[]? after, int limit, int valueBytes, CancellationToken cancellationToken)
    {
        if (after is not null && !QueueBrowseCommand.IsPlace(after))
            throw new ArgumentException(ListedElements.UnknownPlace);
        var (messages, next) = await _stored.BrowseAsync(after, limit, valueBytes, cancellationToken).ConfigureAwait(false);
        return (messages.ConvertAll(message => new PeekedMessage<T>(_stored, message, _serializer)), next);
    }

    /// <summary>Reads a message with the beginning of its value. Returns null if none has this id.</summary>
    internal async Task<PeekedMessage<T>?> FindAsync(string id, int valueBytes, CancellationToken cancellationToken) =>
        await _stored.FindAsync(id, valueBytes, cancellationToken).ConfigureAwait(false) is { } message ? new(_stored, message, _serializer) : null;

    private static async Task ReleaseAsync(Task<(long Wait, ulong Revision, List<QueueDelivery> Deliveries)> taking)
    {
        await ((Task)taking).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (taking.IsCompletedSuccessfully)
            await QueueDelivery.ReleaseAsync((await taking.ConfigureAwait(false)).Deliveries).ConfigureAwait(false);
    }

    private ValueTask<bool> AddAsync(ReadOnlyMemory<byte> value, EnqueueOptions options, byte[] id, CancellationToken cancellationToken) =>
        _transaction is null
            ? _stored.Node.SendAsync(new QueueItem(_stored) { Addition = _stored.EncodeAdd(value, options, id) }, cancellationToken)
            : new TransactedQueue(_stored, _transaction).AddAsync(value, options, id, cancellationToken);

    private async ValueTask<bool> AddInSpanAsync(ReadOnlyMemory<byte> value, EnqueueOptions options, byte[] id, CancellationToken cancellationToken)
    {
        using var span = QueueSpans.StartSend(_stored, isInTransaction: _transaction is not null);
        if (span is not null && options.Id is null && _stored.Client.Executor.FeatureLevel >= TraceInId.Level)
            id = TraceInId.Encode(span, _stored.Client.Limits);
        try
        {
            return await AddAsync(value, options, id, cancellationToken).ConfigureAwait(false);
        }
        catch (Exception e) when (span is not null)
        {
            QueueSpans.SetError(span, e);
            throw;
        }
    }

    private async IAsyncEnumerable<PeekedMessage<T>> PeekPagesAsync([EnumeratorCancellation] CancellationToken cancellationToken)
    {
        var pinned = Pin();
        byte[]? next = null;
        do
        {
            (var messages, next) = await _stored.Client.SendPageAsync(
                next is not null,
                async () => await pinned.PeekPageAsync(next, PeekedPage, int.MaxValue, cancellationToken).ConfigureAwait(false),
                null,
                cancellationToken).ConfigureAwait(false);
            foreach (var message in messages)
                yield return message;
        }
        while (next is not null);
    }

    private byte[] EncodeId(string id, string parameter)
    {
        var bytes = StrictText.Encode(id, parameter);
        return _stored.Client.Limits.CheckName(bytes.Length, "id", MessageState.IdCeiling) is { } error ? throw new TooLongException(error) : bytes;
    }

    /// <summary>Returns null if the value cannot be read. A later attempt may reach a newer version of the application.</summary>
    internal async ValueTask<QueueMessage<T>?> TryReadAsync(QueueDelivery delivery)
    {
        var message = new QueueMessage<T>(delivery, _serializer);
        if (message.ReadError is null || !_stored.HasDeadLetters)
            return message;
        using var span = QueueSpans.StartProcess(delivery);
        QueueSpans.SetError(span, new WrongValueException(message.ReadError));
        await delivery.EndAsync(delivery.AfterFailure, _stored.Options.DelayAfter(message.Attempt), message.ReadError).ConfigureAwait(false);
        return null;
    }

    private Task<TResult> DiscardAsync<TResult>(string messages, Func<Task<TResult>> discard) =>
        _stored.HasDeadLetters ? discard() : AuditAsync(AuditTrail.DiscardDeadLetter, messages, discard);

    private Task<TResult> AuditAsync<TResult>(string action, string messages, Func<Task<TResult>> work) =>
        AuditTrail.RecordAsync(_stored.Node.Audit, action, $"{messages} of queue {Name} of tenant {_stored.Client.Name}", work);

    private TenantQueue<T> Pin() => new(Name, _serializer, _stored.Pin());

    private void ThrowInTransaction()
    {
        if (_transaction is not null)
            throw new InvalidOperationException("A queue in a transaction only adds and cancels messages. Use the handle without In.");
    }
}
