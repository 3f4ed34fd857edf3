using RaftKv.Consensus.Groups;
using RaftKv.Engine.State.Commands.Strings;

namespace RaftKv.Consensus.Tenants;

/// <summary>Gives the routers their records from this node's replica of the catalogue, one after the other. Thread-safe.</summary>
/// <remarks>Invariant: after each change of the catalogue, a whole pass over the routers begins (TenantRouterTests).</remarks>
internal sealed class CatalogueFollower(IOperationExecutor executor, Func<IReadOnlyList<TenantRouter>> listRouters)
{
    /// <summary>Nanoseconds for each router between two passes, so that constant changes cost the shard only a small part of its time.</summary>
    private const long PausePerRouter = 200_000;

    // Changes for which no pass has ended. A pass runs while there are any.
    private int _changes;
    private long _nextPass;

    public void OnChanged()
    {
        if (Interlocked.Increment(ref _changes) == 1)
            Read(listRouters(), 0, 1);
    }

    private void Read(IReadOnlyList<TenantRouter> routers, int index, int changes)
    {
        var now = executor.Now;
        if (index == routers.Count)
        {
            _nextPass = now + (routers.Count * PausePerRouter);
            if (Interlocked.Add(ref _changes, -changes) is > 0 and var later)
                Read(listRouters(), 0, later);
            return;
        }

        var read = new RouterRead(ended =>
        {
            routers[index].OnLocalRead(ended);
            // A replica that refuses reads has stopped. Routers also ask the leader when their requests fail.
            Read(routers, ended.Answer is null ? routers.Count : index + 1, changes);
        })
        {
            Kind = OperationKind.StaleRead,
            Route = PartitionRoute.Catalogue,
            NotBefore = _nextPass,
            Deadline = RouterRead.DeadlineFor(Math.Max(now, _nextPass), now),
        };
        GetCommand.Encode(read.Command, TenantRecord.KeyOf(routers[index].Name));
        read.Dispatch(executor);
    }
}
