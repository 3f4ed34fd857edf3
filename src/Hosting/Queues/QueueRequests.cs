using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Placement;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting.Keys;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Collections;

/// <summary>Opens work queues and sends their commands.</summary>
internal static class QueueRequests
{
    public static TenantQueue<T> Queue<T>(this TenantClient client, string name, IValueSerializer<T> serializer, QueueOptions? options = null)
    {
        ArgumentNullException.ThrowIfNull(serializer);
        var prefix = KeyPartitioner.HasTag(StrictText.Encode(name, nameof(name))) ? name : $"{{{name}}}";
        var stored = new StoredQueue(client, prefix, options ?? new QueueOptions());
        var longestKey = QueueKeys.MessagesOf(Encoding.UTF8.GetBytes(stored.DeadLetters.Prefix));
        client.CheckKey(longestKey);
        return KeyPartitioner.HasTag(longestKey)
            ? new TenantQueue<T>(name, serializer, stored)
            : throw new ArgumentException("The name of a queue cannot be empty or begin with '}': it is the {tag} of its keys.", nameof(name));
    }

    /// <summary>Sends an encoded command of a queue. Returns its encoded result, which is Ok.</summary>
    public static ValueTask<byte[]> SendForQueueAsync(
        this TenantClient client, byte[] key, byte[] command, TimeSpan? timeout, bool isFollowUp, CancellationToken cancellationToken)
    {
        var kind = CommandEnvelope.Kind(command);
        var isQuery = kind is CommandKind.QueuePeek or CommandKind.QueuePoll or CommandKind.QueueBrowse;
        var isTake = QueueExchangeCommand.IsTake(command);
        // The quota of operations has admitted the take. A refused renewal or completion would repeat the work.
        var operation = client.Rent<byte[]>(
            key, isQuery ? OperationKind.Read : OperationKind.Write, timeout,
            continues: isFollowUp || isTake || QueueExchangeCommand.OnlySettles(command));
        operation.Command.Write(command);
        if (!isTake || client.Limiter is not { } limiter)
            return client.RunAtLevelAsync(operation, CollectionRequests.CopyResult, cancellationToken);
        operation.IsFollowUp = false;
        operation.QuotaRefusal = limiter.OperationRefusal;
        return client.RunAtLevelAsync(operation, CountTake, cancellationToken);
    }

    /// <summary>All idle workers race for a message. The quota can refuse each of them, but counts only the winner.</summary>
    private static byte[] CountTake(PendingOperation<byte[]> take)
    {
        if (!QueueExchangeCommand.HasTakenNothing(CommandEnvelope.Kind(take.Command.Span), take.Result.Span))
            take.Limiter!.CountOperations();
        return CollectionRequests.CopyResult(take);
    }
}
