using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Transactions;

/// <content>What work queues need of a transaction.</content>
/// <remarks>
/// Invariant: new messages and the writes of their queue's keys take effect in the order of the calls (<c>TransactionOrderTests</c>).
/// </remarks>
public sealed partial class TenantTransaction
{
    private List<QueueCommand>? _queueCommands;
    private Dictionary<object, QueueCommand>? _queueIdentities;

    // The queues with new messages, under each of their keys.
    private Dictionary<ReadOnlyMemory<byte>, FilledQueue>? _filledQueues;

    /// <summary>Number of commands that were not taken back.</summary>
    internal int QueueCommandCount { get; private set; }

    /// <summary>The client for reads that the quota has admitted with the transaction; null if any client of the tenant serves.</summary>
    internal TenantClient? AdmittedClient => _client.Admission is null ? null : _client;

    private IEnumerable<ReadOnlyMemory<byte>> FilledKeys => _filledQueues?.Keys.AsEnumerable() ?? [];

    /// <summary>Adds a command that precedes the other writes. Returns false, and adds nothing, if an earlier one had an equal identity.</summary>
    /// <param name="key">A key of the queue.</param>
    /// <param name="command">The encoded command.</param>
    /// <param name="identity">Null for a command that can be repeated.</param>
    /// <param name="onCompleted">For the completion of a message: called if the commit succeeds.</param>
    internal bool AddQueueCommand(byte[] key, byte[] command, object? identity, Action? onCompleted = null)
    {
        Enter();
        using var call = new Call(this);
        return TryAdd(new QueueCommand(key, command, identity) { OnCompleted = onCompleted });
    }

    /// <summary>Like <see cref="AddQueueCommand"/>, for a new message. It has an identity if it has an id.</summary>
    internal bool AddMessage(byte[] dueKey, byte[] command, object? identity)
    {
        Enter();
        using var call = new Call(this);
        if (!(_filledQueues ??= new(KeyComparer.Instance)).TryGetValue(dueKey, out var queue))
        {
            var prefix = dueKey.AsSpan(..^QueueKeys.DueSuffix.Length);
            queue = new FilledQueue(dueKey, QueueKeys.IdsOf(prefix));
            foreach (var key in (ReadOnlySpan<byte[]>)[dueKey, queue.IdsKey, QueueKeys.MessagesOf(prefix)])
            {
                _filledQueues.Add(key, queue);
                _ownKeys?.Add(key);
                queue.IsWritten |= _writes.ContainsKey(key) || _collections.GetValueOrDefault(key) is { IsChanged: true };
            }
        }

        var message = new QueueCommand(dueKey, command, identity) { Queue = queue, FollowsWrites = queue.IsWritten };
        if (!TryAdd(message))
            return false;
        queue.Messages.Add(message);
        return true;
    }

    internal bool HasQueueCommand(object identity) => _queueIdentities?.ContainsKey(identity) == true;

    /// <summary>True if the transaction has deleted or overwritten a key, so that nothing remains of its stored content.</summary>
    internal bool HasReplaced(byte[] key) => _writes.ContainsKey(key) || _collections.GetValueOrDefault(key) is { IsCleared: true };

    /// <summary>Takes back a command. Returns false if none has the identity.</summary>
    internal bool RemoveQueueCommand(object identity)
    {
        Enter();
        using var call = new Call(this);
        if (_queueIdentities?.GetValueOrDefault(identity) is not { } command)
            return false;
        command.Queue?.Messages.Remove(command);
        TakeBack(command);
        return true;
    }

    /// <summary>Call it for each write of a collection.</summary>
    internal void OnCollectionWritten(byte[] key, bool clears)
    {
        // Otherwise the collection only takes over an earlier deletion.
        if (_filledQueues is not null && !_writes.ContainsKey(key))
            OnKeyWritten(key, clears);
    }

    /// <summary>Runs a read on which the commit does not depend, within the time of the transaction.</summary>
    internal async ValueTask<T> ReadAsideAsync<T>(Func<ReadOptions, CancellationToken, ValueTask<T>> read, CancellationToken cancellationToken)
    {
        Enter();
        using var call = new Call(this);
        return await read(new ReadOptions { Timeout = _retry.Left }, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>
    /// Adds the commands that precede the other writes, or those that follow them. Completions come first: they free space, and a handler may
    /// delete the queue of its own message.
    /// </summary>
    internal void AddQueueCommands(TenantBatch batch, bool followWrites)
    {
        if (_queueCommands is null)
            return;
        AddQueueCommands(batch, followWrites, areCompletions: true);
        AddQueueCommands(batch, followWrites, areCompletions: false);
    }

    internal void OnCommitted() => _queueCommands?.ForEach(static queued => queued.OnCompleted?.Invoke());

    private void AddQueueCommands(TenantBatch batch, bool followWrites, bool areCompletions)
    {
        foreach (var queued in _queueCommands!)
        {
            if (queued.IsTakenBack || queued.FollowsWrites != followWrites || queued.OnCompleted is null == areCompletions)
                continue;
            if (queued is { FollowsWrites: true, PrecedesWrites: true })
                throw new InvalidOperationException(
                    "The transaction changes single keys of a queue both before and after it adds a message. Use two. Nothing was changed.");
            var command = queued.Command;
            // A vote that shares its queue would add the message after all its writes.
            if (queued.Queue is { IsWritten: true } && CommandEnvelope.Kind(command) == CommandKind.QueuePost
                && command[CommandEnvelope.Size] == (byte)PostMode.Shared)
                command[CommandEnvelope.Size] = (byte)PostMode.Held;
            batch.AddForCollection(queued.Key, into => into.Write(command), isWrite: true);
        }
    }

    private bool TryAdd(QueueCommand command)
    {
        if (command.Identity is not null && HasQueueCommand(command.Identity))
            return false;
        CountCommand(command.Command.Length);
        (_queueCommands ??= []).Add(command);
        QueueCommandCount++;
        if (command.Identity is not null)
            (_queueIdentities ??= []).Add(command.Identity, command);
        return true;
    }

    private void TakeBack(QueueCommand command)
    {
        command.IsTakenBack = true;
        QueueCommandCount--;
        if (command.Identity is not null)
            _queueIdentities!.Remove(command.Identity);
    }

    private void OnKeyWritten(ReadOnlyMemory<byte> key, bool replaces)
    {
        if (_filledQueues is null || !_filledQueues.TryGetValue(key, out var queue))
            return;
        queue.IsWritten = true;
        queue.Messages.ForEach(static message => message.PrecedesWrites = true);
        if (!replaces || !key.Span.SequenceEqual(queue.DueKey))
            return;
        queue.Messages.ForEach(TakeBack);
        queue.Messages.Clear();
    }

    /// <summary>Returns the record that a scan lists for a key which exists because of new messages; null for any other key.</summary>
    private Entry? FindFilled(ReadOnlyMemory<byte> key)
    {
        if (_filledQueues?.GetValueOrDefault(key) is not { Messages.Count: > 0 } queue)
            return null;
        var isDue = key.Span.SequenceEqual(queue.DueKey);
        return isDue || (key.Span.SequenceEqual(queue.IdsKey) && queue.Messages.Exists(static m => m.Identity is not null && !m.PrecedesWrites))
            ? new Entry(default, 0, null) { Kind = LogTimes.ToKeyKind(isDue ? ValueKind.Queue : ValueKind.Hash) } : null;
    }

    private sealed class FilledQueue(byte[] dueKey, byte[] idsKey)
    {
        public byte[] DueKey => dueKey;

        public byte[] IdsKey => idsKey;

        public List<QueueCommand> Messages { get; } = [];

        /// <summary>True if the transaction writes one of the keys as a value or a collection.</summary>
        public bool IsWritten { get; set; }
    }

    private sealed class QueueCommand(byte[] key, byte[] command, object? identity)
    {
        public byte[] Key => key;

        public byte[] Command => command;

        public object? Identity => identity;

        public Action? OnCompleted { get; init; }

        /// <summary>Null unless the command adds a message.</summary>
        public FilledQueue? Queue { get; init; }

        /// <summary>True if a key of the queue was written before the call.</summary>
        public bool FollowsWrites { get; init; }

        /// <summary>True if a key of the queue was written after the call.</summary>
        public bool PrecedesWrites { get; set; }

        public bool IsTakenBack { get; set; }
    }
}
