using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Placement;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Locks;
using RaftKv.Hosting.Requests;
using static RaftKv.Hosting.Requests.TenantClient;

namespace RaftKv.Hosting.Locks;

/// <summary>Sets, removes and lists guards: keys that only the holder of a lock can change.</summary>
internal static class GuardRequests
{
    public static async Task GuardAsync(this TenantClient client, string prefix, string lockName, CancellationToken cancellationToken = default)
    {
        var keys = StrictText.Encode(prefix, nameof(prefix));
        var name = client.LockKey(lockName, nameof(lockName));
        client.CheckKey(keys);
        var status = KeyPartitioner.AreColocated(keys, name)
            ? await client.GuardTagAsync(keys, name, cancellationToken).ConfigureAwait(false)
            : await client.GuardOnlyPartitionAsync(keys, name, cancellationToken).ConfigureAwait(false);
        if (status == ResultStatus.DifferentPartitions)
            throw new ArgumentException(
                $"Keys with prefix '{prefix}' and lock '{lockName}' can be in different partitions of the tenant: "
                + "give both the same {tag}, such as {orders}/ and {orders}lock.",
                nameof(lockName));
        if (status == ResultStatus.TooLarge)
            throw new ArgumentException(
                $"The guards of a partition would take more than {PartitionGuards.MaxBytes} bytes; nothing was changed.", nameof(prefix));
    }

    public static async Task<bool> UnguardAsync(this TenantClient client, string prefix, CancellationToken cancellationToken = default)
    {
        var keys = StrictText.Encode(prefix, nameof(prefix));
        client.CheckKey(keys);
        client = client.Pin();
        // After a split, both halves of a partition have its guards. Only the guard in the partition with the keys has an effect.
        var (hasKeys, isRemoved) = (false, false);
        var removal = new PartitionRequest<ResultStatus>(
            client, OperationKind.Write, operation => SetGuardCommand.Encode(operation.Command, keys, [], isGuarded: false), ReadStatus)
        {
            BeforeStep = walk => hasKeys = walk.Covers(client.Keys.HashOf(keys)),
        };
        try
        {
            return (await removal.AskAllAsync(NoteRemoval, cancellationToken).ConfigureAwait(false)).Contains(ResultStatus.Ok);
        }
        catch (OutcomeUnknownException unknown)
        {
            unknown.Role = isRemoved ? WriteRole.Trailing : hasKeys ? WriteRole.Deciding : WriteRole.Incidental;
            throw;
        }
        catch (RaftKvException) when (isRemoved)
        {
            return true;
        }

        ResultStatus NoteRemoval(ResultStatus status, PartitionWalk _)
        {
            isRemoved |= hasKeys && status == ResultStatus.Ok;
            return status;
        }
    }

    public static async Task<IReadOnlyList<GuardDescription>> ListGuardsAsync(this TenantClient client, CancellationToken cancellationToken = default)
    {
        var list = new PartitionRequest<PartitionGuards>(client, OperationKind.Read, EncodeList, ReadGuards);
        var found = await list.AskAllAsync(Describe, cancellationToken).ConfigureAwait(false);
        return [.. found.SelectMany(static guards => guards).OrderBy(static guard => guard.Prefix, StringComparer.Ordinal)];

        // After a split, the half without the keys still has the guard, which protects nothing there.
        List<GuardDescription> Describe(PartitionGuards guards, PartitionWalk walk) =>
        [
            .. guards.All.Where(guard => walk.Covers(client.Keys.HashOf(guard.Prefix)))
                .Select(static guard => new GuardDescription(Encoding.UTF8.GetString(guard.Prefix), Encoding.UTF8.GetString(guard.Lock))),
        ];
    }

    /// <summary>
    /// Returns a guard whose keys and lock would lie apart if the tenant's only partition were split; null if there is
    /// none.
    /// </summary>
    public static async Task<GuardDescription?> FindSeparableGuardAsync(this TenantClient client, CancellationToken cancellationToken) =>
        (await client.ListGuardsAsync(cancellationToken).ConfigureAwait(false)).FirstOrDefault(g =>
            !KeyPartitioner.AreColocated(Encoding.UTF8.GetBytes(g.Prefix), Encoding.UTF8.GetBytes(g.Lock)));

    private static ValueTask<ResultStatus> GuardTagAsync(this TenantClient client, byte[] keys, byte[] name, CancellationToken cancellationToken)
    {
        var operation = client.Rent<ResultStatus>(keys, OperationKind.Write, null);
        SetGuardCommand.Encode(operation.Command, keys, name, isTagged: true);
        return client.RunAsync(operation, static done => ReadStatus(done, ReadResult(done)), cancellationToken);
    }

    /// <summary>Sets a guard that needs all keys in one partition. The partition itself refuses it if its split is planned.</summary>
    private static async Task<ResultStatus> GuardOnlyPartitionAsync(
        this TenantClient client, byte[] keys, byte[] name, CancellationToken cancellationToken)
    {
        var guard = new PartitionRequest<ResultStatus>(
            client, OperationKind.Write, operation => SetGuardCommand.Encode(operation.Command, keys, name, isTagged: false), ReadStatus);
        // A layout with several partitions can be that of a dropped tenant, so a read has to confirm it.
        var refusal = new PartitionRequest<ResultStatus>(client, OperationKind.Read, EncodeList, static (_, _) => ResultStatus.DifferentPartitions);
        while (true)
        {
            var layout = await client.FindLayoutAsync(default, cancellationToken).ConfigureAwait(false);
            var request = layout.Partitions.Count == 1 ? guard : refusal;
            var (isSplit, status) = await request.AskAsync(layout, 0, cancellationToken).ConfigureAwait(false);
            if (!isSplit)
                return status;
        }
    }

    private static void EncodeList(Operation operation) => ListGuardsCommand.Encode(operation.Command);

    private static PartitionGuards ReadGuards(Operation operation, CommandResult result) =>
        result.Status == ResultStatus.Ok && PartitionGuards.TryRead(result.Body, out var guards)
            ? guards
            : throw TenantChecks.ErrorOf(result, operation.Request);

    private static ResultStatus ReadStatus(Operation operation, CommandResult result) =>
        result.Status is ResultStatus.Ok or ResultStatus.NotFound or ResultStatus.TooLarge or ResultStatus.DifferentPartitions
            ? result.Status
            : throw TenantChecks.ErrorOf(result, operation.Request);
}
