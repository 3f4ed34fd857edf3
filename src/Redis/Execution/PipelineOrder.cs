using RaftKv.Consensus.Groups;

namespace RaftKv.Redis.Execution;

/// <summary>
/// Decides which operations of a connection may be in flight together: only reads, only writes, only questions to nodes, only scripts, or one
/// <see cref="OperationChain"/> of reads and writes on one partition. Any other operation waits for the replies. Used by its connection only.
/// </summary>
/// <remarks>
/// Invariant: a read and a write take effect in the order of their commands, whatever their keys. So do two operations with a command between
/// them that the node answers itself, such as MULTI (MixedPipelineTests).
/// Invariant: no write on its keys passes a write that its limit has undone, see <see cref="PartitionChains"/> (ResultRoomTests).
/// </remarks>
internal sealed class PipelineOrder(IOperationExecutor executor, ResultLimits limits)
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
    }

    /// <summary>More reads in a row cost more as log entries than the wait for one commit.</summary>
    private const int MaxReadsInRow = 64;

    /// <summary>Number of writes that are chained after the connection last needed a chain.</summary>
    private const int ChainedWrites = 1024;

    private readonly PartitionChains _partitionChains = new(limits);
    private OperationChain? _chain;
    private Mode _mode;
    private PartitionRoute _lastRoute;
    private bool _followsLocalCommand;
    private int _readsInRow;
    private int _writesToChain;

    public bool AreQuestions => _mode == Mode.Questions;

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

    /// <summary>
    /// True if a command has to wait for the operations in flight. If a chain would save that wait, the next writes begin one.
    /// </summary>
    public bool MustWait(OperationKind kind, PartitionRoute route, bool canBeChained) =>
        !FitsChain(kind, route, canBeChained) && !NeedsNoOrder(kind);

    /// <summary>Adds an operation to those in flight. False if it has to wait for them.</summary>
    public bool TryJoin(RespOperation operation)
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
        if ((operation.ReturnsValue || !_partitionChains.IsEmpty) && executor.SupportsChains && !_partitionChains.TryAdd(operation))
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
        if (_mode is Mode.Reads or Mode.Questions or Mode.Scripts or Mode.Transaction || !canBeChained)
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
