using RaftKv.Consensus.Groups;

namespace RaftKv.Redis.Execution;

/// <summary>
/// Decides which operations of a connection may be in flight together: only reads, only writes, only questions to nodes, only scripts, one
/// <see cref="OperationChain"/> of reads and writes on one partition, or one <see cref="SharedRequest"/> of them on several. Any other operation
/// waits for the replies. Used by its connection only.
/// </summary>
/// <remarks>
/// Invariant: a read and a write take effect in the order of their commands, whatever their keys. So do two operations with a command between
/// them that the node answers itself, such as MULTI (MixedPipelineTests).
/// Invariant: no write on its keys passes a write that its limit has undone, see <see cref="PartitionChains"/> (ResultRoomTests).
/// </remarks>
/// <param name="findFirst">Returns the first unanswered operation.</param>
internal sealed class PipelineOrder(IOperationExecutor executor, ResultLimits limits, RequestSharing sharing, Func<RespOperation> findFirst)
{
    private enum Mode
    {
        Reads,
        Writes,
        Questions,
        Scripts,

        /// <summary>A transaction over several partitions, which is ordered with nothing else.</summary>
        Transaction,

        /// <summary>One write, which can begin a chain or be followed by ordinary writes.</summary>
        ChainStart,
        Chain,

        /// <summary>Reads and writes that travel as one transaction.</summary>
        Shared,
    }

    /// <summary>More reads in a row cost more as log entries than the wait for one commit.</summary>
    private const int MaxReadsInRow = 64;

    /// <summary>Number of writes that are chained after the connection last needed a chain.</summary>
    private const int ChainedWrites = 1024;

    /// <summary>A transaction costs about as much as so many waits for a commit.</summary>
    private const int WaitsOfTransaction = 2;

    private readonly PartitionChains _partitionChains = new(limits);
    private OperationChain? _chain;
    private Mode _mode;
    private PartitionRoute _lastRoute;
    private bool _followsLocalCommand;
    private int _readsInRow;
    private int _writesToChain;

    // All operations in flight, as long as none of them is submitted and they could travel as one transaction; otherwise null.
    private SharedRequest? _waiting;

    // Waits for another partition since the input last ended. With enough of them, the connection uses transactions until one is too short.
    private int _waits;
    private bool _hasWaited, _usesTransactions;

    public bool AreQuestions => _mode == Mode.Questions;

    public bool AreWrites => _mode == Mode.Writes;

    public bool AreScripts => _mode == Mode.Scripts;

    /// <summary>Records an operation that begins while no other is in flight.</summary>
    public void Begin(RespOperation operation)
    {
        _mode = operation.Plan.IsLocal ? Mode.Questions
            : operation.Plan.Steps is ScriptedCommand ? Mode.Scripts
            : operation.IsTransaction ? Mode.Transaction
            : operation.Kind == OperationKind.Write ? Mode.Writes : Mode.Reads;
        _lastRoute = operation.Route;
        _followsLocalCommand = false;
        _readsInRow = 0;
        _partitionChains.Clear();
        _usesTransactions |= _hasWaited && ++_waits >= WaitsOfTransaction;
        _hasWaited = false;
        DropWaiting();
        if (_usesTransactions && operation is { CanShare: true, WrittenKey: not null } && executor.IsLeaderReachable(operation.Group))
            _waiting = sharing.Begin(operation, spansPartitions: true);
        var beginsChain = _mode == Mode.Writes && _writesToChain > 0 && operation.CanBeChained;
        if (!(beginsChain || operation.ReturnsValue) || !executor.SupportsChains)
            return;
        operation.Place = (_chain ??= new OperationChain()).Begin(operation.ReturnsValue ? limits.ChooseFirst(operation) : 0);
        if (operation.ReturnsValue)
            _partitionChains.AddFirst(operation);
        if (!beginsChain)
            return;
        _mode = Mode.ChainStart;
        _writesToChain--;
    }

    /// <summary>The node has answered a command itself while operations were in flight.</summary>
    public void OnLocalCommand() => _followsLocalCommand = true;

    /// <summary>All received commands were executed.</summary>
    public void OnInputEnded() => _waits = 0;

    /// <summary>
    /// True if a command has to wait for the operations in flight. If a chain or a transaction would save that wait, the next writes begin one.
    /// </summary>
    public bool MustWait(OperationKind kind, PartitionRoute route, bool canBeChained)
    {
        if (FitsChain(kind, route, canBeChained) || NeedsNoOrder(kind)
            || (canBeChained && _waiting is { IsFull: false } && _waiting.CanSpan(route.Group)))
            return false;
        _hasWaited |= canBeChained && route != _lastRoute && _mode is Mode.Writes or Mode.ChainStart or Mode.Chain;
        return true;
    }

    /// <summary>Adds an operation to those in flight. False if it has to wait for them.</summary>
    /// <param name="previous">The operation before it, unless that is submitted; otherwise null.</param>
    public bool TryJoin(RespOperation operation, RespOperation? previous)
    {
        if (_mode != Mode.Shared && TryJoinInOrder(operation, previous))
        {
            if (_waiting?.TryAdd(operation) is false)
                DropWaiting();
            return true;
        }

        return _waiting is not null && TryJoinTransaction(operation);
    }

    /// <summary>Ends the time in which operations can share a request, because the prepared ones are submitted.</summary>
    public void Close(RespOperation firstPrepared)
    {
        if (_mode == Mode.Shared && _waiting is { } transaction)
        {
            (_waiting, _usesTransactions) = (null, transaction.Alternations > 0);
            sharing.Close(transaction);
            return;
        }

        DropWaiting();
        if (firstPrepared.Following is not null && (_mode == Mode.Chain || !_partitionChains.IsEmpty))
            sharing.Combine(firstPrepared);
    }

    private void DropWaiting()
    {
        if (_waiting is not null)
            sharing.Return(_waiting);
        _waiting = null;
    }

    private bool TryJoinTransaction(RespOperation operation)
    {
        var isRead = operation.Kind != OperationKind.Write;
        if (!operation.CanShare || !limits.TryChoose(operation, isRead, out var limit))
            return false;
        operation.Place = new ChainPlace(null, 0, limit, isRead);
        if (!_waiting!.TryAdd(operation))
        {
            limits.Leave(operation);
            return false;
        }

        (operation.Kind, _mode) = (OperationKind.Write, Mode.Shared);
        return true;
    }

    private bool TryJoinInOrder(RespOperation operation, RespOperation? previous)
    {
        if (operation.Plan.IsLocal)
            return AreQuestions;
        if (operation.Plan.Steps is ScriptedCommand)
            return AreScripts;
        if (operation.IsTransaction)
            return false;
        if (FitsChain(operation.Kind, operation.Route, operation.CanBeChained) && TryAppend(operation))
            return true;
        if (!NeedsNoOrder(operation.Kind))
            return false;
        var mayShare = _mode != Mode.Reads && operation.CanShare && previous is { CanShare: true }
            && (previous.WritesElements || previous.WrittenKey != operation.WrittenKey);
        if (mayShare && previous!.Place.Chain is null)
            _partitionChains.TryAdd(previous, needsChain: true);
        else if (mayShare && _partitionChains.IsEmpty)
            _partitionChains.AddFirst(previous!);
        if ((operation.ReturnsValue || !_partitionChains.IsEmpty) && executor.SupportsChains && !_partitionChains.TryAdd(operation, mayShare)
            && (operation.ReturnsValue || !RequestSharing.MayPassChains(operation, findFirst())))
            return false;
        if (_mode == Mode.ChainStart)
            _mode = Mode.Writes;
        _lastRoute = operation.Route;
        return true;
    }

    private bool NeedsNoOrder(OperationKind kind) =>
        !_followsLocalCommand && (kind == OperationKind.Write ? _mode is Mode.Writes or Mode.ChainStart : _mode == Mode.Reads);

    private bool FitsChain(OperationKind kind, PartitionRoute route, bool canBeChained)
    {
        if (_mode is Mode.Reads or Mode.Questions or Mode.Scripts or Mode.Transaction or Mode.Shared || !canBeChained)
            return false;
        var needsOrder = kind != OperationKind.Write || _followsLocalCommand || _readsInRow > 0;
        if (route != _lastRoute)
        {
            // Without a chain, writes to several partitions are in flight together.
            if (!needsOrder)
                _writesToChain = 0;
            return false;
        }

        if (needsOrder)
            _writesToChain = ChainedWrites;
        return _mode != Mode.Writes && (kind == OperationKind.Write ? _writesToChain > 0 : _readsInRow < MaxReadsInRow);
    }

    private bool TryAppend(RespOperation operation)
    {
        var isRead = operation.Kind != OperationKind.Write;
        if (!limits.TryChoose(operation, isRead, out var limit))
            return false;
        operation.Place = _chain!.Append(limit, isRead);
        operation.Kind = OperationKind.Write;
        _mode = Mode.Chain;
        _followsLocalCommand = false;
        _readsInRow = isRead ? _readsInRow + 1 : 0;
        _writesToChain -= isRead ? 0 : 1;
        return true;
    }
}
