using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.State.Transactions;

namespace RaftKv.Redis.Execution;

/// <summary>Decides which operations of a connection travel in a <see cref="SharedRequest"/>. Used by its connection only.</summary>
internal sealed class RequestSharing(IOperationExecutor executor, ResultLimits limits)
{
    /// <summary>A longer command gains little from a shared entry.</summary>
    private const int MaxCommandBytes = 4 << 10;

    /// <summary>For each command that a request has carried in vain, so many commands travel alone. That bounds the wasted work.</summary>
    private const int PauseFactor = 16;

    private const int KeptRequests = 8;

    private readonly Stack<SharedRequest> _free = new();

    // During Combine: the request of each chain that can still grow.
    private readonly Dictionary<OperationChain, SharedRequest> _open = [];

    // Number of commands that still travel alone. Shards add to it.
    private int _pause;

    /// <summary>Sets <see cref="RespOperation.CanShare"/> and <see cref="RespOperation.WrittenKey"/> of a new operation.</summary>
    public void Classify(RespOperation operation)
    {
        if (Volatile.Read(ref _pause) > 0)
        {
            Interlocked.Decrement(ref _pause);
            return;
        }

        if (operation is not { CanBeChained: true, HasSingleHash: true, HasDates: false, Command.Length: <= MaxCommandBytes, Span: null }
            || operation.Route == PartitionRoute.Unknown || executor.FeatureLevel < SharedBatch.Level || !executor.SupportsChains)
            return;
        var command = operation.Command.Span;
        var (kind, isWrite) = (CommandEnvelope.Kind(command), operation.Kind == OperationKind.Write);
        if (!(isWrite ? WritesValue(kind) || WritesElements(kind) : kind == CommandKind.Get)
            || ((!isWrite || operation.ReturnsValue) && !limits.ExpectsShort(operation)))
            return;
        if (isWrite)
        {
            var keys = CommandTable.ReadKeys(kind, command[CommandEnvelope.Size..]).GetEnumerator();
            if (!keys.MoveNext())
                return;
            var key = HeldKey.HashOf(0, keys.Current);
            if (keys.MoveNext())
                return;
            operation.WrittenKey = key;
        }

        (operation.CanShare, operation.WritesElements) = (true, WritesElements(kind));
    }

    /// <summary>True for the renewal of a lock that no earlier command in a chain concerns. It cannot be chained, and must not wait.</summary>
    public static bool MayPassChains(RespOperation operation, RespOperation earlier)
    {
        var command = operation.Command.Span;
        var keys = CommandTable.ReadKeys(CommandEnvelope.Kind(command), command[CommandEnvelope.Size..]).GetEnumerator();
        if (CommandEnvelope.Kind(command) != CommandKind.RenewLock || !keys.MoveNext())
            return false;
        for (var name = HeldKey.HashOf(0, keys.Current); earlier != operation; earlier = earlier.Following!)
        {
            if (earlier.Place.Chain is not null && (earlier.WrittenKey ?? name) == name)
                return false;
        }

        return true;
    }

    /// <summary>Returns a request that begins with a write. It must be passed to <see cref="Close"/> or <see cref="Return"/>.</summary>
    public SharedRequest Begin(RespOperation write, bool spansPartitions)
    {
        var request = _free.TryPop(out var free) ? free : new SharedRequest(executor, count => Interlocked.Add(ref _pause, PauseFactor * count));
        request.Begin(write, spansPartitions);
        return request;
    }

    /// <summary>Combines the prepared operations that are neighbours in a chain.</summary>
    public void Combine(RespOperation? operation)
    {
        for (; operation is not null; operation = operation.Following)
        {
            if (operation is not { Stage: OperationStage.Prepared, Place.Chain: { } chain })
                continue;
            if (_open.TryGetValue(chain, out var open))
            {
                if (open.TryAdd(operation))
                    continue;
                _open.Remove(chain);
                Close(open);
            }

            if (operation is { CanShare: true, WrittenKey: not null })
                _open.Add(chain, Begin(operation, spansPartitions: false));
        }

        foreach (var request in _open.Values)
            Close(request);
        _open.Clear();
    }

    /// <summary>Makes a request the <see cref="RespOperation.Carrier"/> of its first operation, unless it has no other one.</summary>
    public void Close(SharedRequest request)
    {
        if (request.Parts.Count == 1)
        {
            Return(request);
            return;
        }

        request.Encode();
        request.Parts[0].Carrier = request;
    }

    /// <summary>Takes the carrier from an operation that is done.</summary>
    public void Release(RespOperation operation)
    {
        if (operation.Carrier is { } request)
            Return(request);
        operation.Carrier = null;
    }

    public void Return(SharedRequest request)
    {
        request.Parts.Clear();
        if (_free.Count < KeptRequests)
            _free.Push(request);
    }

    // The usual writes to one key, whose work is mostly small.
    private static bool WritesValue(CommandKind kind) => kind
        is CommandKind.Put or CommandKind.Append or CommandKind.Increment or CommandKind.IncrementFloat or CommandKind.Delete or CommandKind.Expire;

    private static bool WritesElements(CommandKind kind) => kind
        is CommandKind.ElementPut or CommandKind.ElementRemove or CommandKind.HashIncrement or CommandKind.HashIncrementFloat or CommandKind.ListPush
        or CommandKind.ListPop or CommandKind.ListTrim or CommandKind.SortedSetAdd or CommandKind.SortedSetRemove or CommandKind.StreamAdd;
}
