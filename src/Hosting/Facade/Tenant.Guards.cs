using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Placement;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Locks;
using RaftKv.Hosting.Locks;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting;

/// <content>Guards: keys that only the holder of a lock can change.</content>
public sealed partial class Tenant
{
    /// <summary>
    /// Protects all keys with a prefix by a lock. From then on, a write to these keys needs the fencing token of the
    /// lock's only current holder.
    /// </summary>
    /// <remarks>
    /// <see cref="WriteOptions.Lock"/> adds the token to a write, <see cref="TenantBatch.RequireLock(HeldLock)"/> to a
    /// batch. Other writes end with <see cref="StaleFencingTokenException"/>, whichever client sends them. Reads need no
    /// token, and keys still expire. A second call with the same prefix replaces the lock.
    /// </remarks>
    /// <param name="prefix">Prefix of the protected keys. Empty for all keys.</param>
    /// <param name="lockName">Name of the lock. The partition that applies a write compares the tokens, so in a tenant
    /// with several partitions the keys and the lock need the same {tag}.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    /// <exception cref="ArgumentException">The name of the lock is empty, keys and lock can be in different partitions,
    /// or the guards of a partition exceed 64 KiB.</exception>
    public async Task GuardAsync(string prefix, string lockName, CancellationToken cancellationToken = default)
    {
        var (keys, name) = (StrictText.Encode(prefix, nameof(prefix)), LockKey(lockName, nameof(lockName)));
        CheckKey(keys);
        // The number of partitions is known after the first answer.
        while (await ReadGuardsAsync(0, cancellationToken).ConfigureAwait(false) is null)
            await Task.Yield();
        var isTogether = KeyPartitioner.AreColocated(keys, name);
        if (!isTogether && _keys.Partitions > 1)
            throw Apart();
        var operation = Rent<ResultStatus>(OperationKind.Write, null);
        if (isTogether)
            operation.Address(_keys, _keys.HashOf(keys));
        else
            // The partition refuses the guard if its division is planned. After a division, the request does not reach either half.
            operation.AddressPartition(_keys, 0);
        SetGuardCommand.Encode(operation.Command, keys, name, isTagged: isTogether);
        var status = await operation.RunAsync(_executor, ReadGuarded, cancellationToken).ConfigureAwait(false);
        if (status == ResultStatus.Moved)
            await GuardAsync(prefix, lockName, cancellationToken).ConfigureAwait(false);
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

    /// <summary>Removes a guard, so that writes need no token. Returns false if the prefix had no guard.</summary>
    public async Task<bool> UnguardAsync(string prefix, CancellationToken cancellationToken = default)
    {
        var keys = StrictText.Encode(prefix, nameof(prefix));
        CheckKey(keys);
        var existed = false;
        // After a division, both halves of a partition have its guards.
        for (var i = 0; i < _keys.Partitions; i++)
        {
            var operation = Rent<ResultStatus>(OperationKind.Write, null);
            operation.AddressPartition(_keys, i);
            SetGuardCommand.Encode(operation.Command, keys, [], isGuarded: false);
            var status = await operation.RunAsync(_executor, ReadGuarded, cancellationToken).ConfigureAwait(false);
            existed |= status == ResultStatus.Ok;
            // A partition was divided during the loop. Start again with the new partitions: one of them can have the
            // guard from a partition that was not visited.
            if (status == ResultStatus.Moved)
                i = -1;
        }

        return existed;
    }

    /// <summary>Lists the guards, sorted by prefix.</summary>
    public async Task<IReadOnlyList<GuardDescription>> ListGuardsAsync(CancellationToken cancellationToken = default)
    {
        var found = new SortedDictionary<string, GuardDescription>(StringComparer.Ordinal);
        for (var i = 0; i < _keys.Partitions; i++)
        {
            if (await ReadGuardsAsync(i, cancellationToken).ConfigureAwait(false) is not { } guards)
            {
                // A partition was divided: start again.
                found.Clear();
                i = -1;
                continue;
            }

            foreach (var guard in guards.All)
            {
                // After a division, the half without the keys still has the guard, which protects nothing there.
                if (_keys.RouteOf(_keys.HashOf(guard.Prefix)) == _keys.RouteOfPartition(i))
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
    internal async Task<GuardDescription?> FindSeparableGuardAsync(CancellationToken cancellationToken) =>
        (await ListGuardsAsync(cancellationToken).ConfigureAwait(false)).FirstOrDefault(g =>
            !KeyPartitioner.AreColocated(Encoding.UTF8.GetBytes(g.Prefix), Encoding.UTF8.GetBytes(g.Lock)));

    /// <summary>Returns the guards of a partition; null if it was divided meanwhile.</summary>
    private async Task<PartitionGuards?> ReadGuardsAsync(int partition, CancellationToken cancellationToken)
    {
        var operation = Rent<PartitionGuards?>(OperationKind.Read, null);
        operation.AddressPartition(_keys, partition);
        ListGuardsCommand.Encode(operation.Command);
        return await operation.RunAsync(
            _executor,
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
