using RaftKv.Consensus.Groups;
using RaftKv.Engine;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Redis.Execution;

/// <summary>
/// Carries waiting operations of one connection as one <see cref="SharedBatch"/>: neighbours in a chain, or a transaction over several partitions.
/// It begins with a write. If it has no effect, its operations are deferred, and the connection repeats them one by one.
/// </summary>
/// <remarks>
/// Invariant: no command replaces a value that an earlier one has written, because watches show one value for a revision (SharedRequestTests).
/// Invariant: the first operation completes last. The connection writes no reply before that, and so reuses nothing that is still in use.
/// </remarks>
internal sealed class SharedRequest(IOperationExecutor executor, Action<int> onDeferred) : Operation
{
    /// <summary>A longer batch would run in slices.</summary>
    private const int MaxInPartition = 128;

    private const int MaxInTransaction = 2 * MaxInPartition, MaxBytes = 64 << 10;

    /// <summary>Length of a result without a value, with some room.</summary>
    private const int ShortResultBytes = 64;

    private readonly List<RespOperation> _parts = [];

    // The keys that no further command may write. A vote stages only the last change of a key, also for a collection.
    private readonly HashSet<ulong> _writtenKeys = [];
    private RequestKeys _keys;
    private int _bytes;

    public List<RespOperation> Parts => _parts;

    /// <summary>True if the operations may be in several partitions.</summary>
    public bool SpansPartitions { get; private set; }

    public bool IsFull => _parts.Count == (SpansPartitions ? MaxInTransaction : MaxInPartition) || _bytes >= MaxBytes;

    /// <summary>Number of writes that follow a read.</summary>
    public int Alternations { get; private set; }

    protected override bool HasTimeoutPerTurn => true;

    /// <summary>Drops the earlier operations, and begins with a write that <see cref="RespOperation.CanShare"/>.</summary>
    public void Begin(RespOperation write, bool spansPartitions)
    {
        _parts.Clear();
        _writtenKeys.Clear();
        _keys = new RequestKeys(write.Router!);
        _keys.TryAdd(write.KeyHash);
        (SpansPartitions, Alternations, _bytes) = (spansPartitions, 0, 0);
        Add(write);
    }

    /// <summary>
    /// True if a transaction may use a group. While one of its groups has no majority, a transaction holds its keys in all others. So its groups must
    /// fail together anyway.
    /// </summary>
    public bool CanSpan(uint group) =>
        executor.IsLeaderReachable(group) && (group == _parts[0].Group || executor.HaveSameNodes(group, _parts[0].Group));

    public bool TryAdd(RespOperation operation)
    {
        if (!operation.CanShare || IsFull || operation.Router != _keys.Router)
            return false;
        var keys = _keys;
        var fits = SpansPartitions ? operation.Group == _parts[^1].Group || CanSpan(operation.Group)
            : operation.Route == keys.Route && _parts[0].Route == keys.Route && keys.TryAdd(operation.KeyHash);
        if (!fits || (operation.WrittenKey is { } key && _writtenKeys.Contains(key)))
            return false;
        _keys = keys;
        Alternations += operation.WrittenKey is not null && _parts[^1].WrittenKey is null ? 1 : 0;
        Add(operation);
        return true;
    }

    /// <summary>Encodes and addresses the batch, when all operations have their places.</summary>
    public void Encode()
    {
        Command.GetSpan(_bytes + CommandEnvelope.Size);
        var batch = new BatchBuilder(Command);
        batch.MarkShared();
        var expectedBytes = 0L;
        foreach (var part in _parts)
        {
            batch.Add(part.Command.Span);
            // A limit is twice the expected length, and that of the batch is rounded up again.
            expectedBytes += part.Place.MaxResultBytes / 2;
        }

        var limit = expectedBytes == 0 ? 0 : CommandLink.LimitFor(expectedBytes + (_parts.Count * ShortResultBytes));
        Kind = OperationKind.Write;
        Place = (SpansPartitions ? default : _parts[0].Place) with { MaxResultBytes = limit, FurtherPlaces = _parts.Count - 1 };
        if (SpansPartitions)
            AddressTransaction(_keys.Router);
        else
            Address(_keys);
    }

    protected override void OnCompleted()
    {
        var hasRun = Status == OperationStatus.Completed && new CommandResult(Result.Span).Status == ResultStatus.Ok;
        var hasFailed = Status == OperationStatus.OutcomeUnknown || (Status == OperationStatus.Unavailable && executor.Now >= Deadline);
        var status = hasRun || hasFailed ? Status : OperationStatus.Deferred;
        Sometimes.Reached(!hasRun ? Sometimes.SharedRequestFailed : SpansPartitions ? Sometimes.SharedTransactionRan : Sometimes.SharedRequestRan);
        if (status == OperationStatus.Deferred)
            onDeferred(_parts.Count);
        // A leader that could not commit the batch may still have served its reads.
        var results = Result.Span is [(byte)ResultStatus.Ok, ..] ? new CommandResult(Result.Span).Batch : default;
        foreach (var part in _parts)
        {
            if ((hasRun || part.WrittenKey is null) && results.MoveNext())
                part.Result.Write(results.CurrentBytes);
        }

        Command.Dispose();
        Result.Dispose();
        for (var i = _parts.Count - 1; i >= 0; i--)
            CompletePart(_parts[i], i, _parts[i].Result.Length > 0 ? OperationStatus.Completed : status);
    }

    private void Add(RespOperation operation)
    {
        if (operation.WrittenKey is { } key && (SpansPartitions || !operation.WritesElements))
            _writtenKeys.Add(key);
        _parts.Add(operation);
        _bytes += operation.Command.Length;
    }
}
