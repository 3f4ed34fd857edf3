using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting.Requests;

namespace RaftKv.Redis.Execution;

/// <summary>
/// Base class of commands that visit all partitions of one or several databases. It drives a <see cref="PartitionWalk"/>: it repeats a step
/// that has met a split, and loads routes that are not known yet. A command may read the catalogue before its first walk.
/// </summary>
internal abstract class WalkingCommand : SteppedCommand
{
    // Router of the database that is visited; null while the command reads the catalogue.
    private IKeyRouter? _keys;

    // Null until the routes of that database are known.
    private PartitionWalk? _walk;

    // Index of the partition that the latest step was encoded for, in the layout of the walk.
    private int _index;

    protected PartitionWalk Walk => _walk!;

    /// <summary>False if one operation certainly reaches all keys. An EXEC is refused as a whole if that is not so.</summary>
    public static bool IsNeeded(RespSession session, CommandSink sink) => !sink.IsExec && session.CanSplit;

    /// <summary>Addresses the step that was encoded last.</summary>
    public void Address(RespOperation operation)
    {
        if (_keys is null)
            operation.Route = PartitionRoute.Catalogue;
        else if (_walk is null)
            operation.Address(_keys, 0);
        else
            operation.AddressPartition(_keys, _walk.Layout, _index);
    }

    public sealed override bool ContinueAfterSplit(RespSession session, RespOperation operation) => PrepareStep(operation);

    /// <summary>Encodes the first step of a walk as the first step of the command.</summary>
    public ReplyPlan Begin(IKeyRouter keys, CommandSink sink, PartitionWalk? walk = null)
    {
        _keys = keys;
        _walk = walk;
        Encode(sink.BeginCommand());
        return Plan;
    }

    /// <summary>Encodes a read of the list of the tenant's databases as the first step of the command.</summary>
    public ReplyPlan BeginWithDatabases(RespSession session, CommandSink sink)
    {
        EncodeDatabaseList(session, sink.BeginCommand());
        return Plan;
    }

    protected static void EncodeDatabaseList(RespSession session, PooledBuffer into) =>
        ScanCommand.Encode(into, TenantDatabase.PrefixOf(session.TenantId), [], false, [], TenantDatabase.Count, ScanCommand.PageCeiling);

    /// <summary>Returns the numbers of all databases, including 0, from the result of <see cref="EncodeDatabaseList"/>.</summary>
    protected static List<int> ReadDatabaseList(CommandResult result)
    {
        List<int> numbers = [0];
        for (var page = result.Scan; page.MoveNext();)
            numbers.Add(TenantDatabase.Read(page.Key, page.Value).Number);
        return numbers;
    }

    /// <summary>Returns the partition of the next step: see <see cref="PartitionWalk.Locate"/>.</summary>
    protected virtual int Locate() => Walk.Locate();

    /// <summary>Encodes the command for one partition.</summary>
    /// <param name="after">See <see cref="PartitionWalk.ResumeKey"/>.</param>
    protected abstract void EncodeVisit(PooledBuffer into, byte[]? after);

    /// <summary>Handles a partition's result, which is Ok or NotFound. Returns true if the reply is written.</summary>
    protected abstract bool OnVisited(RespSession session, RespOperation operation, CommandResult result);

    /// <summary>Handles the result of a step before the first walk. Returns true if the reply is written.</summary>
    protected virtual bool OnCatalogueRead(RespSession session, RespOperation operation, CommandResult result) =>
        throw new InvalidOperationException("The command has not begun a walk.");

    /// <summary>Handles a step that has failed. Returns true if the reply is written.</summary>
    protected virtual bool OnFailed(RespSession session, RespOperation operation, string error)
    {
        session.Writer.Error(error);
        return true;
    }

    /// <summary>Makes the first step of another walk the next step. Returns false, because the reply is not written.</summary>
    protected bool BeginWalk(IKeyRouter keys, RespOperation operation)
    {
        _keys = keys;
        _walk = null;
        return PrepareStep(operation);
    }

    /// <summary>Prepares the visit of the next partition. False after the last one.</summary>
    protected bool TryVisitNext(RespOperation operation) => Walk.MoveNext() && !PrepareStep(operation);

    /// <summary>Prepares the step behind the result of a scan, in the same partition or the next. False after the last page of all.</summary>
    protected bool TryReadNextPage(RespOperation operation, CommandResult result) => MoveBehindPage(result) && !PrepareStep(operation);

    /// <summary>Moves the walk behind the result of a scan. False after the last page of all.</summary>
    protected bool MoveBehindPage(CommandResult result)
    {
        var page = result.Scan;
        if (!page.HasMore)
            return Walk.MoveNext();
        Walk.ResumeAfter(page.Cursor);
        return true;
    }

    protected sealed override bool Continue(RespSession session, RespOperation operation, ref ResultCursor results)
    {
        // Only a plan that handles failures gets here without a result.
        if (operation.Status is OperationStatus.Unavailable or OperationStatus.OutcomeUnknown)
            return OnFailed(session, operation, operation.Refusal!.ToRedisError());

        var result = results.Next();
        if (result.Status is not (ResultStatus.Ok or ResultStatus.NotFound))
            return OnFailed(session, operation, Replies.Describe(result));

        if (_keys is null)
            return OnCatalogueRead(session, operation, result);
        return _walk is null ? PrepareStep(operation) : OnVisited(session, operation, result);
    }

    /// <summary>Prepares a step at the present position of the walk. Returns false, because the reply is not written.</summary>
    protected bool PrepareStep(RespOperation operation)
    {
        operation.Command.Clear();
        Encode(operation.Command);
        Address(operation);
        return false;
    }

    private void Encode(PooledBuffer into)
    {
        if (_walk is null && _keys!.Layout is { } layout)
            _walk = new PartitionWalk(_keys, layout);
        if (_walk is null)
        {
            // Any request makes the router load its routes. The result of this one is not used.
            CountCommand.Encode(into);
            return;
        }

        _index = Locate();
        EncodeVisit(into, _walk.ResumeKey);
    }
}
