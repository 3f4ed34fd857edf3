using RaftKv.Consensus.Groups;

namespace RaftKv.Hosting.Remote;

/// <summary>The one lock of a client. Operations that end under it are completed after it, because their callbacks submit further ones.</summary>
internal sealed class ClientGate
{
    private readonly Lock _lock = new();
    private RemoteRequest? _first, _last;

    /// <summary>Takes the lock until the result is disposed. Not reentrant.</summary>
    public Scope Enter()
    {
        _lock.Enter();
        return new Scope(this);
    }

    /// <summary>Ends a request, and removes it from its list, its queue and its connection.</summary>
    public void End(RemoteRequest request, OperationStatus status, Refusal? reason)
    {
        request.Withdraw();
        request.Queue?.End(request);
        request.Place.List?.Remove(request.Place);
        request.Outcome = status;
        request.Reason = reason;
        _last?.NextEnded = request;
        _first ??= request;
        _last = request;
    }

    /// <summary>Ends a request as a node has answered it.</summary>
    public void End(RemoteRequest request, in AnswerFrame answer)
    {
        if (answer.Status == OperationStatus.Completed)
            request.Operation.Result.Write(answer.Body);
        if (answer is { Status: OperationStatus.Completed, Groups: { } groups })
            request.Operation.SetGroupsOfResults(groups);
        End(request, answer.Status, answer.Refusal);
    }

    public readonly ref struct Scope(ClientGate gate)
    {
        public void Dispose()
        {
            var ended = gate._first;
            gate._first = null;
            gate._last = null;
            gate._lock.Exit();
            while (ended is not null)
                ended = ended.Complete();
        }
    }
}
