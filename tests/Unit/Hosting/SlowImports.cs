using System.Collections.Concurrent;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Requests;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Groups in which each command of a restore with records takes the same time. Notes them, and the pauses of that length.</summary>
internal sealed class SlowImports(IOperationExecutor groups) : ClientClock, IOperationExecutor
{
    private const long Nanoseconds = 7_000_000;

    private readonly ConcurrentQueue<string> _steps = new();
    private long _now = groups.Now;

    public string Steps => string.Concat(_steps);

    public long Now => Volatile.Read(ref _now);

    public TimeProvider CallerClock => this;

    public int FeatureLevel => groups.FeatureLevel;

    public override async Task DelayAsync(TimeSpan time, CancellationToken cancellationToken)
    {
        await base.DelayAsync(time, cancellationToken);
        if (time.TotalNanoseconds == Nanoseconds)
            _steps.Enqueue("pause ");
    }

    public void Submit(Operation operation)
    {
        if (CommandEnvelope.Kind(operation.Command.Span) is CommandKind.Import)
        {
            _steps.Enqueue("Import ");
            Interlocked.Add(ref _now, Nanoseconds);
        }

        groups.Submit(operation);
    }

    public bool TryReadLocal(PartitionRoute route, ReadOnlySpan<byte> key, PooledBuffer value, out bool found, out RecordHeader header) =>
        groups.TryReadLocal(route, key, value, out found, out header);

    public GroupTime TimeOf(uint group) => groups.TimeOf(group);

    public bool IsLeaderReachable(uint group) => groups.IsLeaderReachable(group);
}
