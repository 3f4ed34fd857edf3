using RaftKv.Consensus.Groups;
using RaftKv.Engine;
using RaftKv.Engine.Budgets;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Machine;

namespace RaftKv.Consensus.Tenants;

/// <summary>
/// The router of a database for a client that can only read. The database's own router would create a missing database. This one asks the
/// catalogue for each request instead, and answers from an empty state. Thread-safe.
/// </summary>
/// <remarks>
/// Invariant: a read is answered as empty only after a linearizable read of the catalogue that began later (<c>ReaderDatabaseTests</c>).
/// </remarks>
public sealed class ReaderDatabase : IKeyRouter
{
    /// <summary>A longer command would delay the shard of group 0.</summary>
    private const int ShortCommand = 4096;

    /// <summary>No tenant and no partition has this number, so a walk begins again if the database is created meanwhile.</summary>
    private static readonly KeyLayout NoKeys = new(uint.MaxValue, [new PartitionShare(uint.MaxValue, 0)]);

    private readonly TenantRouter _router;
    private readonly IOperationExecutor _executor;
    private volatile bool _wasMissing;

    /// <param name="database">A router of <see cref="TenantRouters.Of"/>.</param>
    /// <param name="executor">Executes the operations.</param>
    public ReaderDatabase(IKeyRouter database, IOperationExecutor executor) => (_router, _executor) = ((TenantRouter)database, executor);

    /// <summary>True until this node has the routes of the database.</summary>
    public bool MayBeMissing => _router.Layout is null;

    public int Partitions => _router.Partitions;

    public KeyLayout? Layout => _router.Layout ?? (_wasMissing ? NoKeys : null);

    public bool FollowsName => true;

    public IKeyRouter ByName => _router;

    public (RequestMemory? Memory, string Tenant) Account => _router.Account;

    public ulong HashOf(ReadOnlySpan<byte> key) => _router.HashOf(key);

    public PartitionRoute RouteOf(ulong hash) => _router.RouteOf(hash);

    public PartitionRoute RouteOfPartition(int index) => _router.RouteOfPartition(index);

    public bool TryReroute(Operation operation) => _router.TryReroute(operation);

    public bool TrySubmit(Operation operation)
    {
        ArgumentNullException.ThrowIfNull(operation);
        if (!MayBeMissing)
            return _router.TrySubmit(operation);
        operation.Begin();
        Refresh(operation.Deadline, failure =>
        {
            if (failure is not null)
                operation.CompleteUnrouted(failure);
            else if (!MayBeMissing)
                _executor.Submit(operation);
            else
                RunSoon(operation, () =>
                {
                    ScratchState.QueryEmpty(operation.Command.Span, operation.Result);
                    operation.Complete(OperationStatus.Completed, null);
                });
        });
        return true;
    }

    public bool TrySubmitWithOthers(Operation operation)
    {
        if (!MayBeMissing)
            return false;
        new PartlyEmptyRead(operation, _executor).Start();
        return true;
    }

    public void Refresh(long deadline, Action<Refusal?> refreshed)
    {
        var read = new RouterRead(ended => refreshed(TakeRecord(ended)))
        {
            Kind = OperationKind.Read,
            Route = PartitionRoute.Catalogue,
            Deadline = deadline,
        };
        GetCommand.Encode(read.Command, TenantRecord.KeyOf(_router.Name));
        read.Dispatch(_executor);
    }

    /// <summary>Runs a step that completes an operation. A defect costs that operation.</summary>
    internal static void RunSoon(Operation operation, Action step)
    {
        if (operation.Command.Length <= ShortCommand)
            Run((operation, step));
        else
            Ambient.Post(Run, (operation, step));

        static void Run((Operation Operation, Action Step) work)
        {
            var generation = work.Operation.Generation;
            try
            {
                work.Step();
            }
#pragma warning disable CA1031 // this thread can be a shard's
            catch (Exception defect) when (work.Operation.Generation == generation)
#pragma warning restore CA1031
            {
                work.Operation.CompleteAfterDefect(defect);
            }
        }
    }

    private Refusal? TakeRecord(RouterRead read)
    {
        _wasMissing |= read.Answer == ResultStatus.NotFound;
        if (read.Answer == ResultStatus.Ok)
            _router.OnLocalRead(read);
        return read.Answer == ResultStatus.NotFound || (read.Answer == ResultStatus.Ok && !MayBeMissing) ? null
            : new(read.Refusal?.Kind ?? RefusalKind.Other,
                $"a database of tenant {_router.Label} could not be looked up: {read.Reason ?? "its record is not usable"}");
    }
}
