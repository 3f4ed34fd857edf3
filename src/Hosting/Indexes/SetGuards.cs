using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Locks;
using RaftKv.Hosting.Keys;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Indexes;

/// <summary>Sets and removes the guard of a record set in all partitions of a tenant. See docs/inside/indexes.md.</summary>
/// <remarks>Invariant: a guard stays through moves, splits, flushes and restores (<c>GuardedSetTests</c>).</remarks>
internal static class SetGuards
{
    private const string Feature = "The guard of a record set";

    /// <summary>Only reads if all partitions have the guard, because each instance calls it for each tenant.</summary>
    /// <param name="store">The set.</param>
    /// <param name="awaitsUpgrade">False to fail at once in a cluster of an earlier level.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    public static async Task GuardAsync(this RecordStore store, bool awaitsUpgrade, CancellationToken cancellationToken)
    {
        if (awaitsUpgrade || store.Client.Level?.Current is null or FeatureLevel.First)
            await store.RequireLevelAsync(PartitionGuards.SetsLevel, Feature, cancellationToken).ConfigureAwait(false);
        else
            store.RequireLevel(PartitionGuards.SetsLevel, Feature);
        var list = new PartitionRequest<bool>(store.Client, OperationKind.Read, EncodeList, HasGuard);
        if (!(await list.AskAllAsync(static (has, _) => has, cancellationToken).ConfigureAwait(false)).Contains(false))
            return;
        await store.RequireOnlyRecordsAsync(cancellationToken).ConfigureAwait(false);
        await store.ChangeGuardAsync(isGuarded: true, cancellationToken).ConfigureAwait(false);

        bool HasGuard(Operation operation, CommandResult result) =>
            result.Status == ResultStatus.Ok && PartitionGuards.TryRead(result.Body, out var guards)
                ? guards.HasSet(store.Keys.PrefixBytes) : throw TenantChecks.ErrorOf(result, operation.Request);
    }

    /// <summary>Returns true if a partition had the guard.</summary>
    public static async Task<bool> UnguardAsync(this RecordStore store, CancellationToken cancellationToken)
    {
        await store.RequireLevelAsync(PartitionGuards.SetsLevel, Feature, cancellationToken).ConfigureAwait(false);
        return (await store.ChangeGuardAsync(isGuarded: false, cancellationToken).ConfigureAwait(false)).Contains(true);
    }

    /// <summary>Under the guard, nothing could change or delete a collection or a queue with the set's prefix.</summary>
    private static async Task RequireOnlyRecordsAsync(this RecordStore store, CancellationToken cancellationToken)
    {
        await foreach (var key in store.Client.Scan(store.Keys.Records, new() { KeysOnly = true }, cancellationToken).ConfigureAwait(false))
        {
            if (key.Entry.Kind != KeyKind.Value)
            {
                var message = $"The records '{store.Keys.Prefix}' cannot be guarded, because a key with their prefix has the kind {key.Entry.Kind}. "
                    + "The exception of GuardAsync has that key.";
                throw new WrongValueException(message) { Key = key.Key.ToArray(), PreventsGuard = true };
            }
        }
    }

    private static Task<List<bool>> ChangeGuardAsync(this RecordStore store, bool isGuarded, CancellationToken cancellationToken) =>
        new PartitionRequest<bool>(
            store.Client, OperationKind.Write, write => GuardSetCommand.Encode(write.Command, store.Keys.PrefixBytes, isGuarded), IsChanged)
            .AskAllAsync(static (isChanged, _) => isChanged, cancellationToken);

    private static void EncodeList(Operation operation) => ListGuardsCommand.EncodeWithSets(operation.Command);

    private static bool IsChanged(Operation operation, CommandResult result) => result.Status switch
    {
        ResultStatus.Ok or ResultStatus.NotFound => result.Status == ResultStatus.Ok,
        ResultStatus.TooLarge => throw new LimitExceededException(
            $"A tenant has up to {PartitionGuards.MaxSets} guarded record sets, and its guards take up to {PartitionGuards.MaxBytes} bytes."),
        _ => throw TenantChecks.ErrorOf(result, operation.Request),
    };
}
