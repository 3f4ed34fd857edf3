using System.Diagnostics;
using System.Security.Cryptography;
using System.Text;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Keys;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting.Collections;

/// <summary>The keys and requests of a work queue. Equal objects share a receiver and a renewer (<see cref="NodeQueues"/>). Thread-safe.</summary>
internal sealed class StoredQueue
{
    /// <summary>Messages that a take may move or drop beside those that it delivers.</summary>
    private const int SpareSteps = 16;

    /// <summary>A character has at most three bytes.</summary>
    private const int ErrorLength = MessageState.ErrorCeiling / 3;

    private readonly byte[] _prefix;
    private readonly byte[] _keys;
    private readonly int _hash;

    // Equal for handles that always reach the same tenant of their name. Only those can share a command.
    private readonly object? _pin;

    // Also has the keys to which messages move. Null for dead letters, which stay where they are.
    private readonly byte[]? _keysWithDeadLetters;

    public StoredQueue(TenantClient client, string prefix, QueueOptions options)
    {
        (Client, Prefix, Options, _prefix) = (client, prefix, options, Encoding.UTF8.GetBytes(prefix));
        (DueKey, _keys) = (QueueKeys.DueOf(_prefix), QueueKeys.Encode(_prefix));
        _pin = client.Keys is PinnedRouter { Id: not 0 and var id } ? id : client.Keys as PinnedRouter;
        _hash = HashCode.Combine(client.Name, prefix, _pin);
        _keysWithDeadLetters = prefix.EndsWith(DeadPrefixOf(""), StringComparison.Ordinal)
            ? null : QueueKeys.Encode(_prefix, QueueKeys.DeadOf(_prefix));
    }

    public TenantClient Client { get; }

    public NodeQueues Node => field ??= NodeQueues.Of(Client.Context);

    /// <summary>Beginning of all keys. It has a hash tag.</summary>
    public string Prefix { get; }

    public string Name => field ??= NameOf(Prefix);

    public QueueOptions Options { get; }

    public QueuePause Pause => field ??= new(this);

    /// <summary>The key that routes requests. Every change of a message's time changes it.</summary>
    public byte[] DueKey { get; }

    /// <summary>The numbers of the messages that have an id of the application.</summary>
    public TenantHash<string> Ids
    {
        get
        {
            var key = QueueKeys.IdsOf(_prefix);
            return new(Client, Encoding.UTF8.GetString(key), TextValueSerializer.Instance, new StoredHash(Client, key, ValueKind.Hash));
        }
    }

    public bool CanExchange => Client.Executor.FeatureLevel >= FeatureLevel.Of(CommandKind.QueueExchange);

    public bool CanPoll => Client.Executor.FeatureLevel >= FeatureLevel.Of(CommandKind.QueuePoll);

    /// <summary>True if the tenant has a quota of operations, which admits each new message by itself.</summary>
    public bool IsLimited => Client.Limiter is { LimitsOperations: true };

    public bool HasDeadLetters => _keysWithDeadLetters is not null;

    public StoredQueue DeadLetters => HasDeadLetters ? field ??= new(Client, DeadPrefixOf(Prefix), Options) : this;

    /// <summary>Returns the shortest name that opens the queue with a prefix.</summary>
    public static string NameOf(string prefix) => prefix is ['{', .. var tag, '}'] && !tag.AsSpan().ContainsAny('{', '}') ? tag : prefix;

    /// <summary>
    /// Returns the number of a message, and a hash of the tenant, the queue and the time of adding. Numbers alone repeat in other queues and in a
    /// new cluster. Applications store ids, so the format must not change.
    /// </summary>
    public string IdOf(byte[] number, in MessageState state)
    {
        var prefix = HasDeadLetters ? Prefix : Prefix[..^DeadPrefixOf("").Length];
        var hash = SHA256.HashData(Encoding.UTF8.GetBytes(FormattableString.Invariant($"{Client.Name} {state.Origin} {prefix}")));
        return $"{Encoding.UTF8.GetString(number)}-{Convert.ToHexStringLower(hash, 0, 7)}";
    }

    /// <summary>Returns the queue for work of several requests: see <see cref="TenantClient.Pin"/>.</summary>
    public StoredQueue Pin() => new(Client.Pin(), Prefix, Options);

    /// <summary>Returns the transaction if the queue can take part in it.</summary>
    public TenantTransaction Check(TenantTransaction transaction)
    {
        ArgumentNullException.ThrowIfNull(transaction);
        return transaction.TryAdmit(Client)
            ? transaction : throw new ArgumentException("The transaction belongs to another tenant than the queue.", nameof(transaction));
    }

    /// <summary>True if a transaction can add a message of this length without holding the queue.</summary>
    public bool CanShare(int length) =>
        Client.Executor.FeatureLevel >= FeatureLevel.Of(CommandKind.QueuePost) && QueuePostCommand.CanShare(_keys, length);

    public byte[] EncodeAdd(ReadOnlyMemory<byte> value, EnqueueOptions options, byte[] id, PostMode mode = PostMode.Plain) =>
        CollectionCommands.Encode(into =>
        {
            var delay = options.DueAt is { } date ? QueuePostCommand.DelayUntil(date.ToUnixTimeMilliseconds()) : Milliseconds(options.Delay);
            if (options.DueAt is null && mode == PostMode.Plain)
                QueueAddCommand.Encode(into, _keys, value.Span, delay, id);
            else
                QueuePostCommand.Encode(into, mode, _keys, value.Span, delay, id);
        });

    public byte[] EncodeCancel(byte[] id) => CollectionCommands.Encode(into => QueueCancelCommand.Encode(into, _keys, id));

    /// <summary>Removes the message that waits under the caller's id, and returns whether there was one.</summary>
    public async ValueTask<bool> CancelAsync(byte[] id, CancellationToken cancellationToken) =>
        new CommandResult(await SendAsync(EncodeCancel(id), null, cancellationToken).ConfigureAwait(false)).Number != 0;

    public byte[] EncodeSettle(Settlement settlement, TimeSpan time, string? error, params QueueDelivery[] deliveries) =>
        CollectionCommands.Encode(into =>
        {
            var text = Encoding.UTF8.GetBytes(error is { Length: > ErrorLength } ? error[..ErrorLength] : error ?? "");
            QueueSettleCommand.Encode(into, settlement == Settlement.DeadLetter ? _keysWithDeadLetters : _keys, settlement, Milliseconds(time), text);
            foreach (var delivery in deliveries)
                QueueSettleCommand.AddDelivery(into, delivery.Number, delivery.State.Token);
        });

    /// <summary>Returns the command by which a transaction completes a message.</summary>
    public byte[] EncodeCompletion(QueueDelivery delivery) =>
        delivery.CanHaveReceipt && QueueCompleteCommand.CanEncode(DueKey, delivery.Number, Client.Limits.MaxKeyBytes)
            ? CollectionCommands.Encode(into => QueueCompleteCommand.Encode(into, _keys, delivery.Number, delivery.State.Token))
            : EncodeSettle(Settlement.Complete, TimeSpan.Zero, null, delivery);

    /// <summary>Removes all messages. Below feature level 4, the group cannot check that the keys are the queue's.</summary>
    public async Task<byte[]> ClearAsync(CancellationToken cancellationToken)
    {
        // A node knows its level only after its start, for which a request waits.
        await PeekAsync(isOfWorker: false, cancellationToken).ConfigureAwait(false);
        var command = CollectionCommands.Encode(into =>
        {
            if (Client.Level?.IsReached(FeatureLevel.Of(CommandKind.QueueClear)) != false)
            {
                QueueClearCommand.Encode(into, _keys);
                return;
            }

            DeleteCommand.Encode(into, DueKey);
            DeleteCommand.AddKey(into, QueueKeys.MessagesOf(_prefix));
            DeleteCommand.AddKey(into, QueueKeys.IdsOf(_prefix));
        });
        return await SendAsync(command, null, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Returns the number of messages, without dead letters.</summary>
    public ValueTask<long> CountAsync(ReadOptions options, CancellationToken cancellationToken) =>
        new StoredCollection(Client, DueKey, ValueKind.SortedSet).CountAsync(options, cancellationToken);

    /// <summary>True if a message has its time and its value. Waits for the transactions that are adding or completing messages.</summary>
    public async ValueTask<bool> ContainsAsync(byte[] number, CancellationToken cancellationToken) =>
        (await BrowseAsync(number, 0, 0, cancellationToken).ConfigureAwait(false)).Messages.Count > 0;

    /// <summary>Returns the milliseconds until a message is due, and the revision at which that was true.</summary>
    /// <param name="isOfWorker">True if a change or a timer has caused the read, and not a call. The quota does not count it then.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    public async ValueTask<(long Wait, ulong Revision)> PeekAsync(bool isOfWorker, CancellationToken cancellationToken)
    {
        RequestMetrics.SuppressSpans();
        var isPoll = CanPoll;
        var query = CollectionCommands.Encode(into => QueuePeekCommand.Encode(into, DueKey, isPoll));
        var result = await SendAsync(Client, query, null, cancellationToken, isOfWorker).ConfigureAwait(false);
        // A call must see the messages of transactions that have committed. A worker hears of them through its watch.
        if (isPoll && !isOfWorker && Wait() > 0 && QueuePeekCommand.HasReservedNumbers(new CommandResult(result)))
        {
            query = CollectionCommands.Encode(into => QueuePeekCommand.Encode(into, DueKey));
            result = await SendAsync(Client, query, null, cancellationToken, isFollowUp: true).ConfigureAwait(false);
        }

        return (Wait(), new CommandResult(result).Revision);

        long Wait() => QueuePeekCommand.ReadWait(new CommandResult(result), Client.LogTimeOf(DueKey));
    }

    /// <summary>Takes messages, and has the node renew them. It cannot be cancelled, because taken messages would wait for their leases.</summary>
    public async Task<(long Wait, ulong Revision, List<QueueDelivery> Deliveries)> TakeAsync(int count) =>
        (await ExchangeAsync(count, []).ConfigureAwait(false)).Take;

    /// <summary>Like <see cref="TakeAsync"/>, in one command with some items. They get their results unless it throws.</summary>
    /// <returns>The room is that of <see cref="QueueExchangeCommand.ReadRoom"/>; null without items.</returns>
    public async Task<((long Wait, ulong Revision, List<QueueDelivery> Deliveries) Take, int? Room)> ExchangeAsync(int count, List<QueueItem> items)
    {
        // The command serves many callers. It belongs to a trace only if one of them sends it with a new message.
        if (RequestMetrics.IsTracing && (Activity.Current is null || !items.Exists(static item => item.Addition is not null)))
            RequestMetrics.SuppressSpans();
        var askedAt = Node.Time.GetTimestamp();
        var source = Client.Pin();
        var result = new CommandResult(await SendAsync(source, EncodeExchange(count, items), null, CancellationToken.None).ConfigureAwait(false));
        var (revision, answers) = (result.Revision, Array.Empty<byte>());
        var (wait, moved, messages) = items.Count == 0 ? QueueTakeCommand.ReadResult(result) : QueueExchangeCommand.ReadResult(result, out answers);
        int? room = items.Count == 0 ? null : QueueExchangeCommand.ReadRoom(result);
        var (completion, addition) = (0, items.Count(static item => item.Addition is null));
        foreach (var item in items)
            item.End(answers[item.Addition is null ? completion++ : addition++] != 0);
        QueueLog.DeadLetters(this, moved);
        var deliveries = messages.ConvertAll(message => new QueueDelivery(this, source, message, askedAt));
        if (deliveries.Exists(static delivery => delivery.IsLost))
        {
            // The answer came after the lease, so another worker may have the messages.
            await QueueDelivery.ReleaseAsync(deliveries).ConfigureAwait(false);
            return ((0, revision, []), room);
        }

        if (deliveries.Count > 0)
            Node.Renew(this, deliveries);
        return ((wait, revision, deliveries), room);
    }

    /// <summary>Moves dead letters that are due into this queue. Returns their number, and whether more are due.</summary>
    public async ValueTask<(int Moved, bool HasMore)> ReviveAsync(int steps, CancellationToken cancellationToken)
    {
        var command = CollectionCommands.Encode(
            into => QueueTakeCommand.Encode(into, QueueKeys.Encode(DeadLetters._prefix, _prefix), count: 1, steps, maxAttempts: 0, lease: 1));
        var result = await SendAsync(command, null, cancellationToken).ConfigureAwait(false);
        var (wait, moved, _) = QueueTakeCommand.ReadResult(new CommandResult(result));
        return (moved, wait == 0);
    }

    /// <summary>Reads messages without taking them: see <see cref="QueueBrowseCommand"/>.</summary>
    public async Task<(List<BrowsedMessage> Messages, byte[]? Next)> BrowseAsync(
        byte[]? place, int count, int valueBytes, CancellationToken cancellationToken)
    {
        var query = CollectionCommands.Encode(into => QueueBrowseCommand.Encode(into, _prefix, count, valueBytes, place));
        var result = await SendAsync(query, null, cancellationToken).ConfigureAwait(false);
        await Client.AwaitLogTimesAsync(cancellationToken).ConfigureAwait(false);
        return QueueBrowseCommand.ReadResult(new CommandResult(result));
    }

    /// <summary>Reads a message with the beginning of its value. Returns null if the queue has none with this id.</summary>
    public async Task<BrowsedMessage?> FindAsync(string id, int valueBytes, CancellationToken cancellationToken)
    {
        var number = Encoding.UTF8.GetBytes(id[..Math.Max(id.LastIndexOf('-'), 0)]);
        var (messages, _) = await BrowseAsync(number, 0, valueBytes, cancellationToken).ConfigureAwait(false);
        return messages is [var message] && IdOf(message.Number, message.State) == id ? message : null;
    }

    /// <summary>Removes a message, or moves it to a target. Returns false if the queue has none with this id.</summary>
    public async Task<bool> RemoveAsync(string id, StoredQueue? target, CancellationToken cancellationToken)
    {
        if (await FindAsync(id, 0, cancellationToken).ConfigureAwait(false) is not { } message)
            return false;
        var command = CollectionCommands.Encode(
            into => QueueRemoveCommand.Encode(into, _prefix, target?._prefix, message.Number, message.State.Origin));
        return new CommandResult(await SendAsync(command, null, cancellationToken).ConfigureAwait(false)).Number != 0;
    }

    /// <summary>Sends a command. Returns its encoded result, which is Ok.</summary>
    public ValueTask<byte[]> SendAsync(byte[] command, TimeSpan? timeout, CancellationToken cancellationToken) =>
        SendAsync(Client, command, timeout, cancellationToken);

    private async ValueTask<byte[]> SendAsync(
        TenantClient client, byte[] command, TimeSpan? timeout, CancellationToken cancellationToken, bool isFollowUp = false)
    {
        try
        {
            return await client.SendForQueueAsync(DueKey, command, timeout, isFollowUp, cancellationToken).ConfigureAwait(false);
        }
        catch (WrongValueException e) when (e.Key.IsEmpty)
        {
            throw TenantChecks.WrongValue(
                "A key of the queue that begins like this one holds another kind of value, or a collection that is no queue's.", [.. _prefix]);
        }
    }

    /// <summary>Sends a result of <see cref="EncodeSettle"/>. Returns false if the delivery is not valid.</summary>
    public async ValueTask<bool> TrySettleAsync(byte[] command, TimeSpan? timeout, CancellationToken cancellationToken)
    {
        try
        {
            await SendAsync(command, timeout, cancellationToken).ConfigureAwait(false);
            return true;
        }
        catch (MessageLostException)
        {
            return false;
        }
    }

    public bool HasSameKeys(StoredQueue other) => Client.IsSameTenant(other.Client) && Equals(_pin, other._pin) && Prefix == other.Prefix;

    /// <summary>Compares all options, because a delivery has those of the handle that has started its receiver.</summary>
    public override bool Equals(object? obj) => obj is StoredQueue other && HasSameKeys(other)
        && (Options.MaxAttempts, Options.LeaseTime, Options.RetryDelay, Options.MaxRetryDelay)
            == (other.Options.MaxAttempts, other.Options.LeaseTime, other.Options.RetryDelay, other.Options.MaxRetryDelay);

    public override int GetHashCode() => _hash;

    private static string DeadPrefixOf(string prefix) => Encoding.UTF8.GetString(QueueKeys.DeadOf(Encoding.UTF8.GetBytes(prefix)));

    private static long Milliseconds(TimeSpan time) => (long)Math.Ceiling((double)time.Ticks / TimeSpan.TicksPerMillisecond);

    private byte[] EncodeExchange(int count, List<QueueItem> items)
    {
        using PooledBuffer take = new(), deliveries = new(), messages = new(), command = new();
        var mayMove = count > 0 && HasDeadLetters;
        QueueTakeCommand.Encode(
            take, mayMove ? _keysWithDeadLetters : _keys, count, Math.Min(count + SpareSteps, QueueTakeCommand.MaxSteps), Options.MaxAttempts,
            (int)Milliseconds(Options.LeaseTime), mayMove ? "The worker did not answer within the lease time."u8 : []);
        if (items.Count == 0)
            return take.Span.ToArray();
        foreach (var item in items)
        {
            if (item.Completed is { } delivery)
                QueueSettleCommand.AddDelivery(deliveries, delivery.Number, delivery.State.Token);
            else
                QueueExchangeCommand.AddMessage(messages, item.Addition);
        }

        QueueExchangeCommand.Encode(command, take.Span, deliveries.Span, messages.Span);
        return command.Span.ToArray();
    }
}
