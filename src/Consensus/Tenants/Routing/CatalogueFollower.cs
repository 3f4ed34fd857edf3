using RaftKv.Consensus.Groups;
using RaftKv.Engine.State.Commands.Strings;

namespace RaftKv.Consensus.Tenants;

/// <summary>Gives the routers their records from this node's replica of the catalogue, one after the other. Thread-safe.</summary>
/// <remarks>Invariant: after each change of the catalogue, a pass over the routers that it may concern begins (TenantRouterTests).</remarks>
internal sealed class CatalogueFollower(IOperationExecutor executor, TenantRouters node)
{
    /// <summary>Nanoseconds for each router between two passes, so that constant changes cost the shard only a small part of its time.</summary>
    private const long PausePerRouter = 200_000;

    private readonly CatalogueCursor _cursor = new();

    // Changes for which no pass has ended. A pass runs while there are any.
    private int _changes;
    private long _nextPass;

    public void OnChanged()
    {
        if (Interlocked.Increment(ref _changes) == 1)
            BeginPass(1);
    }

    private void BeginPass(int changes)
    {
        if (node.KnownCount <= CatalogueCursor.FewTenants)
        {
            Read(node.TakeOutdated(null), 0, changes);
            return;
        }

        _nextPass += CatalogueCursor.FewTenants * PausePerRouter;
        var read = CreateRead(ended => Read(node.TakeOutdated(_cursor.Advance(ended)), 0, changes));
        _cursor.Encode(read.Command);
        read.Dispatch(executor);
    }

    private void Read(IReadOnlyList<TenantRouter> routers, int index, int changes)
    {
        if (index == routers.Count)
        {
            _nextPass = executor.Now + (routers.Count * PausePerRouter);
            if (Interlocked.Add(ref _changes, -changes) is > 0 and var later)
                BeginPass(later);
            return;
        }

        var read = CreateRead(ended =>
        {
            routers[index].OnLocalRead(ended);
            if (ended.Answer is null)
                _cursor.Reset();
            // A replica that refuses reads has stopped. Routers also ask the leader when their requests fail.
            Read(routers, ended.Answer is null ? routers.Count : index + 1, changes);
        });
        GetCommand.Encode(read.Command, TenantRecord.KeyOf(routers[index].Name));
        read.Dispatch(executor);
    }

    private RouterRead CreateRead(Action<RouterRead> onCompleted)
    {
        var now = executor.Now;
        return new(onCompleted)
        {
            Kind = OperationKind.StaleRead,
            Route = PartitionRoute.Catalogue,
            NotBefore = _nextPass,
            Deadline = RouterRead.DeadlineFor(Math.Max(now, _nextPass), now),
        };
    }
}
