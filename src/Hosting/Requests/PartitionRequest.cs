using RaftKv.Consensus.Groups;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Hosting.Requests;

/// <summary>A command without a key, for one partition or for each. This is the asynchronous driver of <see cref="PartitionWalk"/>.</summary>
/// <remarks>
/// Invariant: the answers of all partitions cover each key exactly once, whichever are split meanwhile (<c>PartitionRequestTests</c>).
/// </remarks>
/// <param name="client">The tenant's client.</param>
/// <param name="kind">Kind of the operations.</param>
/// <param name="encode">Encodes the command into an operation that has its address.</param>
/// <param name="read">Converts the result of a completed operation.</param>
internal sealed class PartitionRequest<T>(TenantClient client, OperationKind kind, Action<Operation> encode, Func<Operation, CommandResult, T> read)
{
    /// <summary>Timeout of each operation; null for the client's.</summary>
    public TimeSpan? Timeout { get; init; }

    /// <summary>True if the tenant's quota has admitted these operations with earlier ones.</summary>
    public bool Continues { get; init; }

    /// <summary>True if even the first operation waits for the quota: see <see cref="QuotaPages"/>.</summary>
    public bool IsLaterPage { get; init; }

    /// <summary>True for a query that carries the log time of its group. If another group answers, it is repeated as after a split.</summary>
    public bool HasLogTime { get; init; }

    /// <summary>Called before <see cref="AskAllAsync"/> asks a partition, while the walk stands at that partition.</summary>
    public Action<PartitionWalk>? BeforeStep { get; init; }

    /// <summary>Returns the key behind which <see cref="AskAllAsync"/> asks the same partition again; null after its last answer.</summary>
    public Func<T, byte[]?>? FindCursor { get; init; }

    /// <summary>Returns the <see cref="PendingOperation{T}.HasRoomFor"/> of the next operation. Without room, the request is unavailable.</summary>
    public Func<Func<int, bool>>? ReservePage { get; init; }

    /// <summary>Asks all partitions, one after the other.</summary>
    /// <param name="select">Converts an answer while the walk stands at its partition.</param>
    /// <param name="cancellationToken">Ends the walk.</param>
    public async Task<List<TItem>> AskAllAsync<TItem>(Func<T, PartitionWalk, TItem> select, CancellationToken cancellationToken)
    {
        var consistency = kind == OperationKind.StaleRead ? ReadConsistency.Stale : ReadConsistency.Linearizable;
        var options = new ReadOptions { Consistency = consistency, Timeout = Timeout };
        var items = new List<TItem>();
        var isRepeated = false;
        PartitionWalk? walk = null;
        while (true)
        {
            var layout = await client.FindLayoutAsync(options, cancellationToken).ConfigureAwait(false);
            var isLater = IsLaterPage || walk is not null;
            walk ??= new PartitionWalk(client.Keys, layout);
            var (isSplit, answer) = await client.SendPageAsync(isLater, StepAsync, Timeout, cancellationToken).ConfigureAwait(false);
            isRepeated = isSplit;
            if (isSplit)
                continue;
            items.Add(select(answer, walk));
            if (FindCursor?.Invoke(answer) is { } cursor)
                walk.ResumeAfter(cursor);
            else if (!walk.MoveNext())
                return items;
        }

        ValueTask<(bool, T)> StepAsync()
        {
            var operation = client.Rent<(bool, T)>(kind, Timeout, Continues || isRepeated);
            walk.Address(operation);
            // The walk begins again if the tenant was replaced.
            if (walk.Position.Start == 0 && walk.ResumeKey is null)
                items.Clear();
            BeforeStep?.Invoke(walk);
            return SendAsync(operation, walk.Layout, cancellationToken);
        }
    }

    /// <summary>Asks one partition of a layout. If it was split, there is no answer and no effect, and the router has a later layout.</summary>
    public ValueTask<(bool IsSplit, T Answer)> AskAsync(KeyLayout layout, int index, CancellationToken cancellationToken)
    {
        return client.SendPageAsync(IsLaterPage, StepAsync, Timeout, cancellationToken);

        ValueTask<(bool, T)> StepAsync()
        {
            var operation = client.Rent<(bool, T)>(kind, Timeout, Continues);
            operation.AddressPartition(client.Keys, layout, index);
            return SendAsync(operation, layout, cancellationToken);
        }
    }

    private async ValueTask<(bool IsSplit, T Answer)> SendAsync(
        PendingOperation<(bool, T)> operation, KeyLayout layout, CancellationToken cancellationToken)
    {
        encode(operation);
        operation.HasRoomFor = ReservePage?.Invoke();
        var group = operation.Group;
        var hasWrongTime = false;
        var (isSplit, answer) = await client.RunAtLevelAsync(operation, Read, cancellationToken).ConfigureAwait(false);
        if (isSplit)
            await client.WaitForRoutesAsync(layout, cancellationToken).ConfigureAwait(false);
        return (isSplit || hasWrongTime, answer);

        (bool, T) Read(PendingOperation<(bool, T)> done)
        {
            hasWrongTime = HasLogTime && done.Group != group;
            return done.IsPartitionDivided ? (true, default!) : (false, read(done, TenantClient.ReadResult(done)));
        }
    }
}
