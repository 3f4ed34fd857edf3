using System.Buffers.Binary;
using RaftKv.Consensus.Groups;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;

namespace RaftKv.Consensus.Tenants;

/// <summary>A reader's transaction over several databases, of which some may be missing. Used once.</summary>
/// <remarks>
/// It reads the existing databases first. A database that is missing after that was missing during the read, so its part of the batch runs on
/// an empty state. If one exists, the transaction begins again.
/// </remarks>
#pragma warning disable CA1001 // the end of the operation returns its buffer
internal sealed class PartlyEmptyRead(Operation caller, IOperationExecutor executor) : Operation
#pragma warning restore CA1001
{
    /// <summary>The failure of a part begins with a flag, the part's number and a revision.</summary>
    private const int FailureBytes = 1 + sizeof(uint) + sizeof(ulong);

    private readonly PooledBuffer _emptyBatch = new();
    private readonly Queue<ReaderDatabase> _unconfirmed = [];

    // For each condition and command of the caller: true if it is in the batch for the empty state.
    private readonly List<bool> _isEmpty = [];
    private int _conditions;

    protected internal override bool NeedsResultLength => caller.NeedsResultLength;

    protected internal override int MaxTransactionResultBytes => caller.MaxTransactionResultBytes;

    public void Start()
    {
        caller.Begin();
        Invariant.That(BatchCommand.TryRead(caller.Command.Span[CommandEnvelope.Size..], out var batch), "a transaction is no batch");
        var (stored, empty) = (new BatchBuilder(Command, batch.AllOrNothing), new BatchBuilder(_emptyBatch, batch.AllOrNothing));
        var routers = new List<IKeyRouter>();
        var parts = batch.Parts;
        for (_conditions = (int)batch.ConditionCount; _isEmpty.Count < _conditions;)
        {
            BatchCommand.TryReadCondition(ref parts, out var revision, out var key, out var value);
            (AddPart(caller.RouterOfPart(_isEmpty.Count), routers) ? ref empty : ref stored).AddCondition(key, revision, value);
        }

        while (BatchCommand.TryReadCommand(ref parts, out var kind, out var body))
        {
            // The reservations are in the existing databases, whichever router their end names.
            var router = kind == CommandKind.EndReservation && routers.Count > 0 ? routers[0] : caller.RouterOfPart(_isEmpty.Count);
            (AddPart(router, routers) ? ref empty : ref stored).Add(kind, body);
        }

        (Kind, Deadline, Trace, Place) = (caller.Kind, caller.Deadline, caller.Trace, ChainPlace.Alone(caller.Place.MaxResultBytes));
        if (routers.Count == 0)
        {
            ScratchState.QueryEmpty(Command.Span, Result);
            Complete(OperationStatus.Completed, null);
            return;
        }

        AddressTransaction(routers);
        Dispatch(executor);
    }

    protected internal override bool HasRoom(int resultBytes) => caller.HasRoom(resultBytes);

    protected internal override void OnCompleted()
    {
        if (Status != OperationStatus.Completed)
            End(Status, Refusal);
        else if (!_unconfirmed.TryDequeue(out var database))
            ReaderDatabase.RunSoon(caller, MergeResults);
        else
            database.Refresh(Deadline, failure => OnRefreshed(database, failure));
    }

    /// <summary>Returns true if the next part belongs to a database that may be missing.</summary>
    private bool AddPart(IKeyRouter router, List<IKeyRouter> routers)
    {
        var missing = router is ReaderDatabase { MayBeMissing: true } database ? database : null;
        if (missing is null)
            routers.Add(router);
        else if (!_unconfirmed.Contains(missing))
            _unconfirmed.Enqueue(missing);
        _isEmpty.Add(missing is not null);
        return missing is not null;
    }

    private void OnRefreshed(ReaderDatabase database, Refusal? failure)
    {
        if (failure is not null)
        {
            End(OperationStatus.Unavailable, failure);
        }
        else if (database.MayBeMissing)
        {
            OnCompleted();
        }
        else
        {
            Release();
            executor.Submit(caller);
        }
    }

    private void MergeResults()
    {
        using var emptyResult = new PooledBuffer();
        ScratchState.QueryEmpty(_emptyBatch.Span, emptyResult);
        if (!TryWriteFailure(Result, isEmpty: false) && !TryWriteFailure(emptyResult, isEmpty: true))
        {
            var stored = new CommandResult(Result.Span).Batch;
            var empty = new CommandResult(emptyResult.Span).Batch;
            var groups = new uint[_isEmpty.Count - _conditions];
            caller.Result.Write(Result.Span[..CommandResult.HeadSize]);
            caller.Result.WriteUInt32((uint)groups.Length);
            for (int i = 0, taken = 0; i < groups.Length; i++)
            {
                ref var results = ref _isEmpty[_conditions + i] ? ref empty : ref stored;
                results.MoveNext();
                caller.Result.WriteUInt32((uint)results.CurrentBytes.Length);
                caller.Result.Write(results.CurrentBytes);
                groups[i] = _isEmpty[_conditions + i] ? PartitionRoute.Unknown.Group : GroupOf(taken++);
            }

            caller.SetGroupsOfResults(groups);
        }

        End(OperationStatus.Completed, null);
    }

    /// <summary>Gives the caller the result of a batch that has failed, with the number that the failed part has in the caller's batch.</summary>
    private bool TryWriteFailure(PooledBuffer encoded, bool isEmpty)
    {
        var result = new CommandResult(encoded.Span);
        if (result.Status == ResultStatus.Ok)
            return false;
        caller.Result.Write(encoded.Span);
        // A refusal of the whole batch, as for a ceiling, is shorter and names no part.
        if (result.Body.Length < FailureBytes)
            return true;
        var first = result.FailedOnCondition ? 0 : _conditions;
        var number = _isEmpty.Skip(first).Index().Where(part => part.Item == isEmpty).ElementAt((int)result.FailedNumber).Index;
        BinaryPrimitives.WriteInt32LittleEndian(caller.Result.WritableSpan[(CommandResult.HeadSize + 1)..], number);
        return true;
    }

    private void End(OperationStatus status, Refusal? refusal)
    {
        Release();
        caller.NeededBytes = NeededBytes;
        caller.Complete(status, refusal);
    }

    private void Release()
    {
        Command.Dispose();
        Result.Dispose();
        _emptyBatch.Dispose();
    }
}
