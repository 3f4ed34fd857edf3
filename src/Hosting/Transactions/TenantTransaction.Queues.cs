namespace RaftKv.Hosting.Transactions;

/// <content>What work queues need of a transaction. Their commands need no reads, and no reads see them.</content>
public sealed partial class TenantTransaction
{
    private List<(byte[] Key, byte[] Command, Action? OnCompleted)>? _queueCommands;
    private Dictionary<object, byte[]>? _queueIdentities;

    internal int QueueCommandCount => _queueCommands?.Count ?? 0;

    /// <summary>Adds a command to the commit. Returns false, and adds nothing, if an earlier one had an equal identity.</summary>
    /// <param name="key">A key of the queue.</param>
    /// <param name="command">The encoded command.</param>
    /// <param name="identity">Null for a command that can be repeated.</param>
    /// <param name="onCompleted">For the completion of a message: called if the commit succeeds.</param>
    internal bool AddQueueCommand(byte[] key, byte[] command, object? identity, Action? onCompleted = null)
    {
        Enter();
        using var call = new Call(this);
        if (identity is not null && HasQueueCommand(identity))
            return false;
        CountCommand(command.Length);
        (_queueCommands ??= []).Add((key, command, onCompleted));
        if (identity is not null)
            (_queueIdentities ??= []).Add(identity, command);
        return true;
    }

    internal bool HasQueueCommand(object identity) => _queueIdentities?.ContainsKey(identity) == true;

    /// <summary>Takes back a command of <see cref="AddQueueCommand"/>. Returns false if none has the identity.</summary>
    internal bool RemoveQueueCommand(object identity)
    {
        Enter();
        using var call = new Call(this);
        if (_queueIdentities is null || !_queueIdentities.Remove(identity, out var command))
            return false;
        _queueCommands!.RemoveAll(queued => queued.Command == command);
        if (_queueCommands.Count == 0)
            _queueCommands = null;
        return true;
    }

    /// <summary>Runs a read on which the commit does not depend, within the time of the transaction.</summary>
    internal async ValueTask<T> ReadAsideAsync<T>(Func<ReadOptions, CancellationToken, ValueTask<T>> read, CancellationToken cancellationToken)
    {
        Enter();
        using var call = new Call(this);
        return await read(new ReadOptions { Timeout = _retry.Left }, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Completions come first. They free space for the other writes, and so can commit at a full quota.</summary>
    internal void AddQueueCommands(TenantBatch batch)
    {
        if (_queueCommands is null)
            return;
        foreach (var (key, command, _) in _queueCommands.OrderBy(static queued => queued.OnCompleted is null))
            batch.AddForCollection(key, into => into.Write(command), isWrite: true);
    }

    internal void OnCommitted() => _queueCommands?.ForEach(static queued => queued.OnCompleted?.Invoke());
}
