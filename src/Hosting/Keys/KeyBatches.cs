using RaftKv.Consensus.Groups;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting.Locks;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Keys;

/// <summary>Atomic batches with the same command for each of many keys. Each key counts as an operation in the quota.</summary>
internal static class KeyBatches
{
    public static PendingOperation<T> RentBatch<T>(this TenantClient client, OperationKind kind, TimeSpan? timeout, int keys)
    {
        var operation = client.Rent<T>(kind, timeout);
        if (keys > 1)
            operation.Limiter?.CountOperations(keys - 1);
        return operation;
    }

    /// <summary>Encodes and addresses the batch. It becomes a transaction if the keys and the lock are in several partitions.</summary>
    public static void Encode<T>(
        PendingOperation<T> operation, List<ReadOnlyMemory<byte>> keys, LockToken held, Action<PooledBuffer, ReadOnlyMemory<byte>> encode)
    {
        using var command = new PooledBuffer();
        var batch = new BatchBuilder(operation.Command, allOrNothing: true);
        var found = new RequestKeys(operation.Client.Keys);
        var areTogether = true;
        if (held != default)
        {
            var name = StrictText.Encode(held.Lock, nameof(held));
            batch.AddCondition(name, held.FencingToken | BatchCommand.LockFlag);
            found.TryAdd(name);
        }

        foreach (var key in keys)
        {
            command.Clear();
            encode(command, key);
            batch.Add(command.Span);
            TenantChecks.Command(operation.Command.Length);
            areTogether &= found.TryAdd(key.Span);
        }

        if (areTogether)
        {
            operation.Address(found);
            return;
        }

        // Replicas of different groups have no common moment.
        if (operation.Kind == OperationKind.StaleRead)
            operation.Kind = OperationKind.Read;
        operation.AddressTransaction(operation.Client.Keys);
    }

    public static BatchResult ReadResults<T>(PendingOperation<T> operation)
    {
        var result = TenantClient.ReadResult(operation);
        return result.Status == ResultStatus.Ok ? result.Batch : throw TenantChecks.ErrorOfBatch(result, operation.Request);
    }
}
