using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Engine.Buffers;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Backup;

/// <summary>Makes and reads cuts on a running node.</summary>
internal sealed class CutNode(NodeRuntime runtime, ulong number) : ICutNode
{
    public ulong Number => number;

    public GroupMap Groups => runtime.Groups;

    public int FeatureLevel => ((IOperationExecutor)runtime).FeatureLevel;

    public DateTimeOffset Time => DateTimeOffset.UtcNow;

    public string DescribeUpgrade(int level) => UpgradeObstacle.Describe(runtime, number, level);

    public async Task<Operation> SendAsync(
        uint group, OperationKind kind, Action<PooledBuffer> encode, TimeSpan timeout, CancellationToken cancellationToken)
    {
        var request = new Request
        {
            Route = new PartitionRoute(group, 0), Kind = kind, Deadline = runtime.Now + TenantChecks.Nanoseconds(null, timeout),
        };
        encode(request.Command);
        runtime.Submit(request);
        // The operation's buffers belong to the shard until it ends.
        await request.Ended.Task.WaitAsync(cancellationToken).ConfigureAwait(false);
        return request;
    }

    public Task DelayAsync(TimeSpan time, CancellationToken cancellationToken) => Task.Delay(time, cancellationToken);

    private sealed class Request : Operation
    {
        // Continuations must not run on a shard's thread.
        public TaskCompletionSource Ended { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

        protected internal override void OnCompleted() => Ended.SetResult();
    }
}
