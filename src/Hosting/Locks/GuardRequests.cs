using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Placement;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Locks;
using RaftKv.Hosting.Requests;
using static RaftKv.Hosting.Requests.TenantClient;

namespace RaftKv.Hosting.Locks;

/// <summary>Sets, removes and lists guards: keys that only the holder of a lock can change.</summary>
internal static class GuardRequests
{
    public static async Task GuardAsync(this TenantClient client, string prefix, string lockName, CancellationToken cancellationToken = default)
    {
        var (keys, name) = (StrictText.Encode(prefix, nameof(prefix)), client.LockKey(lockName, nameof(lockName)));
        client.CheckKey(keys);
        // The number of partitions is known after the first answer.
        while (await client.ReadGuardsAsync(0, cancellationToken).ConfigureAwait(false) is null)
            await Task.Yield();
        var isTogether = KeyPartitioner.AreColocated(keys, name);
        if (!isTogether && client.Keys.Partitions > 1)
            throw Apart();
        var operation = client.Rent<ResultStatus>(OperationKind.Write, null);
        if (isTogether)
            operation.Address(client.Keys, client.Keys.HashOf(keys));
        else
            // The partition refuses the guard if its division is planned. After a division, the request does not reach either half.
            operation.AddressPartition(client.Keys, 0);
        SetGuardCommand.Encode(operation.Command, keys, name, isTagged: isTogether);
        var status = await client.RunAsync(operation, ReadGuarded, cancellationToken).ConfigureAwait(false);
        if (status == ResultStatus.Moved)
            await client.GuardAsync(prefix, lockName, cancellationToken).ConfigureAwait(false);
        if (status == ResultStatus.DifferentPartitions)
            throw Apart();
        if (status == ResultStatus.TooLarge)
            throw new ArgumentException(
                $"The guards of a partition would take more than {PartitionGuards.MaxBytes} bytes; nothing was changed.", nameof(prefix));

        ArgumentException Apart() =>
            new(
                $"Keys with prefix '{prefix}' and lock '{lockName}' can be in different partitions of the tenant: "
                + "give both the same {tag}, such as {orders}/ and {orders}lock.",
                nameof(lockName));
    }

    public static async Task<bool> UnguardAsync(this TenantClient client, string prefix, CancellationToken cancellationToken = default)
    {
        var keys = StrictText.Encode(prefix, nameof(prefix));
        client.CheckKey(keys);
        var existed = false;
        // After a division, both halves of a partition have its guards.
        for (var i = 0; i < client.Keys.Partitions; i++)
        {
            var operation = client.Rent<ResultStatus>(OperationKind.Write, null);
            operation.AddressPartition(client.Keys, i);
            SetGuardCommand.Encode(operation.Command, keys, [], isGuarded: false);
            var status = await client.RunAsync(operation, ReadGuarded, cancellationToken).ConfigureAwait(false);
            existed |= status == ResultStatus.Ok;
            // A partition was divided during the loop. Start again with the new partitions: one of them can have the
            // guard from a partition that was not visited.
            if (status == ResultStatus.Moved)
                i = -1;
        }

        return existed;
    }

    public static async Task<IReadOnlyList<GuardDescription>> ListGuardsAsync(this TenantClient client, CancellationToken cancellationToken = default)
    {
        var found = new SortedDictionary<string, GuardDescription>(StringComparer.Ordinal);
        for (var i = 0; i < client.Keys.Partitions; i++)
        {
            if (await client.ReadGuardsAsync(i, cancellationToken).ConfigureAwait(false) is not { } guards)
            {
                // A partition was divided: start again.
                found.Clear();
                i = -1;
                continue;
            }

            foreach (var guard in guards.All)
            {
                // After a division, the half without the keys still has the guard, which protects nothing there.
                if (client.Keys.RouteOf(client.Keys.HashOf(guard.Prefix)) == client.Keys.RouteOfPartition(i))
                    found[Encoding.UTF8.GetString(guard.Prefix)] = new GuardDescription(
                        Encoding.UTF8.GetString(guard.Prefix), Encoding.UTF8.GetString(guard.Lock));
            }
        }

        return [.. found.Values];
    }

    /// <summary>
    /// Returns a guard whose keys and lock would lie apart if the tenant's only partition were divided; null if there is
    /// none.
    /// </summary>
    public static async Task<GuardDescription?> FindSeparableGuardAsync(this TenantClient client, CancellationToken cancellationToken) =>
        (await client.ListGuardsAsync(cancellationToken).ConfigureAwait(false)).FirstOrDefault(g =>
            !KeyPartitioner.AreColocated(Encoding.UTF8.GetBytes(g.Prefix), Encoding.UTF8.GetBytes(g.Lock)));

    /// <summary>Returns the guards of a partition; null if it was divided meanwhile.</summary>
    private static async Task<PartitionGuards?> ReadGuardsAsync(this TenantClient client, int partition, CancellationToken cancellationToken)
    {
        var operation = client.Rent<PartitionGuards?>(OperationKind.Read, null);
        operation.AddressPartition(client.Keys, partition);
        ListGuardsCommand.Encode(operation.Command);
        return await client.RunAsync(
            operation,
            static o => !o.IsPartitionDivided && PartitionGuards.TryRead(ReadOk(o).Body, out var guards) ? guards : null,
            cancellationToken).ConfigureAwait(false);
    }

    private static ResultStatus ReadGuarded(PendingOperation<ResultStatus> operation)
    {
        if (operation.IsPartitionDivided)
            return ResultStatus.Moved;
        var result = ReadResult(operation);
        return result.Status is ResultStatus.NotFound or ResultStatus.TooLarge or ResultStatus.DifferentPartitions
            ? result.Status
            : ReadOk(operation).Status;
    }
}
