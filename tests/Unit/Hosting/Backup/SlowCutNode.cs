using RaftKv.Consensus.Groups;
using RaftKv.Engine.Buffers;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;

namespace RaftKv.Tests.Unit.Hosting.Backup;

/// <summary>A node whose writes wait for a slow disk, in simulated time. The disk syncs the writes of all groups together.</summary>
/// <param name="node">The node.</param>
/// <param name="sync">Time that a write takes. A write with a shorter timeout fails.</param>
internal sealed class SlowCutNode(RaftKvNode node, TimeSpan sync) : ICutNode
{
    private readonly CutNode _inner = new(node.Runtime, node.Running.Number);

    public ulong Number => _inner.Number;

    public GroupMap Groups => _inner.Groups;

    public int FeatureLevel => _inner.FeatureLevel;

    public DateTimeOffset Time { get; private set; } = DateTimeOffset.UnixEpoch;

    public Task<Operation> SendAsync(
        uint group, OperationKind kind, Action<PooledBuffer> encode, TimeSpan timeout, CancellationToken cancellationToken)
    {
        if (kind == OperationKind.Write && group == NodeConfiguration.MetaGroup)
            Time += timeout < sync ? timeout : sync;
        return kind == OperationKind.Write && timeout < sync
            ? Task.FromResult<Operation>(new LateOperation { Status = OperationStatus.Unavailable, Reason = "the write took too long" })
            : _inner.SendAsync(group, kind, encode, timeout, cancellationToken);
    }

    public Task DelayAsync(TimeSpan time, CancellationToken cancellationToken)
    {
        Time += time;
        return Task.CompletedTask;
    }

    private sealed class LateOperation : Operation
    {
        protected internal override void OnCompleted()
        {
        }
    }
}
