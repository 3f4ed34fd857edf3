using RaftKv.Consensus.Groups;
using RaftKv.Hosting;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>An operation on a node whose end a test awaits. It addresses the default tenant unless the test sets another route.</summary>
internal sealed class AwaitedOperation : Operation
{
    private readonly TaskCompletionSource _done = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly RaftKvNode _node;

    public AwaitedOperation(OperationKind kind, RaftKvNode node)
    {
        _node = node;
        Kind = kind;
        Route = node.DefaultKeys.RouteOfPartition(0);
        Deadline = node.Executor.Now + 30_000_000_000;
    }

    /// <summary>Completes when the operation has ended, with any status.</summary>
    public Task Done => _done.Task;

    /// <summary>Submits the operation, awaits its end and returns its status.</summary>
    public async Task<OperationStatus> SubmitAsync()
    {
        _node.Executor.Submit(this);
        await Done;
        return Status;
    }

    /// <summary>Submits the operation and throws unless it completes.</summary>
    public async Task RunAsync()
    {
        if (await SubmitAsync() != OperationStatus.Completed)
            throw new InvalidOperationException($"{Status}: {Reason}");
    }

    protected internal override void OnCompleted() => _done.SetResult();
}
