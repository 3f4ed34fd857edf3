using System.Text;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting.Collections;

/// <summary>Adds and cancels the messages of a queue in one attempt of a transaction.</summary>
/// <remarks>Invariant: the commit fails if an id is no longer as the delegate was told (<c>QueueReminderTests</c>).</remarks>
internal readonly struct TransactedQueue(StoredQueue queue, TenantTransaction transaction)
{
    /// <summary>Further commands hold their queues. That limits the record of a vote, and the work of its commit.</summary>
    private const int MaxShared = 256;

    /// <summary>The queue for reads on which the commit does not depend.</summary>
    private StoredQueue Aside => transaction.AdmittedClient is { } client ? new(client, queue.Prefix, queue.Options) : queue;

    public async ValueTask<bool> AddAsync(ReadOnlyMemory<byte> value, EnqueueOptions options, byte[] id, CancellationToken cancellationToken)
    {
        cancellationToken.ThrowIfCancellationRequested();
        var isShared = transaction.QueueCommandCount < MaxShared && queue.CanShare(value.Length);
        var command = queue.EncodeAdd(value, options, id, isShared ? PostMode.Shared : PostMode.Plain);
        // An id that only carries a trace context is unique, and needs no read.
        if (options.Id is not { } name)
            return transaction.AddMessage(queue.DueKey, command, id.Length == 0 ? null : id);
        // The shared command itself requires a free id. A read through the transaction would hold all ids of the queue.
        var ids = Aside.Ids;
        return isShared && await transaction.ReadAsideAsync((left, token) => ids.GetAsync(name, left, token), cancellationToken)
            .ConfigureAwait(false) is null
                ? transaction.AddMessage(queue.DueKey, command, AdditionOf(name))
                : await AddUnlessWaitingAsync(command, name, cancellationToken).ConfigureAwait(false);
    }

    public async ValueTask<bool> AddUnlessWaitingAsync(byte[] command, string id, CancellationToken cancellationToken) =>
        !await IsWaitingAsync(id, cancellationToken).ConfigureAwait(false) && transaction.AddMessage(queue.DueKey, command, AdditionOf(id));

    public async ValueTask<bool> CancelAsync(string id, byte[] encodedId, CancellationToken cancellationToken)
    {
        // A transaction that has committed may not have stored its id yet. Each read of messages waits for that.
        var stored = Aside;
        await transaction.ReadAsideAsync((_, token) => stored.ContainsAsync([], token), cancellationToken).ConfigureAwait(false);
        var isWaiting = await IsWaitingAsync(id, cancellationToken).ConfigureAwait(false);
        return transaction.RemoveQueueCommand(AdditionOf(id))
            | (isWaiting && transaction.AddQueueCommand(queue.DueKey, queue.EncodeCancel(encodedId), CancellationOf(id)));
    }

    private (string, string, bool) AdditionOf(string id) => (queue.Prefix, id, true);

    private (string, string, bool) CancellationOf(string id) => (queue.Prefix, id, false);

    /// <summary>True if a stored message has the id, and the transaction has neither cancelled nor deleted it.</summary>
    /// <remarks>A Redis client may have removed the message. The transaction need not depend on that read: a take changes the id too.</remarks>
    private async ValueTask<bool> IsWaitingAsync(string id, CancellationToken cancellationToken) => !transaction.HasQueueCommand(CancellationOf(id))
        && !transaction.HasReplaced(queue.DueKey)
        && await queue.Ids.In(transaction).GetAsync(id, default, cancellationToken).ConfigureAwait(false) is { } number
        && await Aside.ContainsAsync(Encoding.UTF8.GetBytes(number.Value), cancellationToken).ConfigureAwait(false);
}
