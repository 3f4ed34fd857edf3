using RaftKv.Consensus.Groups;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Requests;
using RaftKv.Tests.Harness;

namespace RaftKv.Tests.Unit.Hosting.Backup;

/// <summary>A node whose writes wait for a slow disk, in simulated time. The disk syncs the writes of all groups together.</summary>
/// <param name="node">The node.</param>
/// <param name="sync">Time that a write takes. A write with a shorter timeout fails.</param>
internal sealed class SlowCutNode(RaftKvNode node, TimeSpan sync) : RelayExecutor(node.Runtime)
{
    private readonly SkippingClock _clock = new();

    public override TimeProvider CallerClock => _clock;

    public ClusterCuts CreateCuts() => new(this, node.Running.Number, () => node.Runtime.Groups, node.DefaultTenant.Client.Level);

    protected override Task<Operation> RelayAsync(Operation operation, long timeout)
    {
        var allowed = TimeSpan.FromTicks(timeout / TimeSpan.NanosecondsPerTick);
        if (operation is { Kind: OperationKind.Write, Group: NodeConfiguration.MetaGroup })
            _clock.Time += allowed < sync ? allowed : sync;
        return operation.Kind == OperationKind.Write && allowed < sync
            ? Task.FromResult(Failed("the write took too long"))
            : SendCopyAsync(operation, timeout);
    }

    private sealed class SkippingClock : ClientClock
    {
        public DateTimeOffset Time { get; set; } = DateTimeOffset.UnixEpoch;

        public override DateTimeOffset GetUtcNow() => Time;

        public override Task DelayAsync(TimeSpan time, CancellationToken cancellationToken)
        {
            Time += time;
            return Task.CompletedTask;
        }
    }
}
