using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Redis.Execution;

/// <summary>Reads the results of an operation: a single result, or those of a batch.</summary>
internal ref struct ResultCursor
{
    private readonly Operation _operation;
    private readonly bool _isBatch;
    private BatchResult _batch;
    private int _next;

    public ResultCursor(Operation operation, bool isBatch)
    {
        _operation = operation;
        Overall = new CommandResult(operation.Result.Span);
        _isBatch = isBatch;
        if (isBatch && Overall.Status == ResultStatus.Ok)
            _batch = Overall.Batch;
    }

    /// <summary>Group of the result that <see cref="Next"/> has returned last.</summary>
    public uint Group => _isBatch ? _operation.GroupOf(_next - 1) : _operation.Group;

    /// <summary>Result of the operation as a whole.</summary>
    public CommandResult Overall { get; }

    /// <summary>Result of the command that made the operation fail.</summary>
    public CommandResult Failure => _isBatch ? Overall.FailedResult : Overall;

    public CommandResult Next()
    {
        if (!_isBatch)
            return Overall;
        if (!_batch.MoveNext())
            throw new InvalidDataException("A batch has fewer results than commands.");
        _next++;
        return _batch.Current;
    }
}
