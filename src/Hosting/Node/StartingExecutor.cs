using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Clock;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store;

namespace RaftKv.Hosting.Node;

/// <summary>
/// Stands for a node that may not have started yet. Requests of tenants wait in their routers. Those that name a group directly, such as reads
/// of the catalogue and the routers' own, wait here in no order. Thread-safe.
/// </summary>
/// <remarks>Invariant: each operation is forwarded or ended exactly once: <c>EmbeddingTests</c>.</remarks>
internal sealed class StartingExecutor : IOperationExecutor
{
    private const string StartAdvice = "the host starts it in Run or StartAsync, so call it after that or from a hosted service";

    private static readonly TimeSpan SweepInterval = TimeSpan.FromMilliseconds(20);

    private readonly Lock _gate = new();
    private readonly IClock _clock = MonotonicClock.Current;
    private List<Operation> _waiting = [];
    private ITimer? _sweep;
    private volatile IOperationExecutor? _node;
    private volatile bool _isDisposed;
    private Refusal? _refusal;

    /// <inheritdoc/>
    public long Now => _clock.Now;

    /// <inheritdoc/>
    public int FeatureLevel => _node?.FeatureLevel ?? Engine.State.FeatureLevel.First;

    public bool SupportsChains => _node?.SupportsChains ?? false;

    /// <inheritdoc/>
    public bool IsDisposed => _isDisposed;

    /// <summary>The started node shares this object.</summary>
    public OpenCalls OpenCalls { get; } = new();

    /// <summary>False until the host, or the application, starts the node.</summary>
    public bool HasStartBegun { get; set; }

    private string Late => "the deadline of the request passed before the node had started" + (HasStartBegun ? "" : $"; {StartAdvice}");

    /// <inheritdoc/>
    public bool IsLeaderReachable(uint group) => _node?.IsLeaderReachable(group) ?? false;

    /// <inheritdoc/>
    public bool IsGivenUp(uint group) => _node?.IsGivenUp(group) ?? false;

    public bool HaveSameNodes(uint group, uint other) => _node?.HaveSameNodes(group, other) ?? false;

    public bool IsLostForGood(uint group) => _node?.IsLostForGood(group) ?? false;

    /// <inheritdoc/>
    public PartitionRoute DefaultRoute => _node?.DefaultRoute ?? PartitionRoute.Default;

    /// <inheritdoc/>
    public GroupTime TimeOf(uint group) => _node?.TimeOf(group) ?? default;

    /// <inheritdoc/>
    public void Submit(Operation operation)
    {
        if (operation.TryPassToRouter())
            return;
        if (_node is null && TryHold(operation))
            return;
        if (_node is { } node)
        {
            node.Submit(operation);
            return;
        }

        operation.Begin(this);
        operation.Complete(OperationStatus.Unavailable, _refusal);
    }

    /// <inheritdoc/>
    public Refusal DescribeSilence(uint group) => _node?.DescribeSilence(group) ?? new(RefusalKind.NoLeader, Late);

    /// <inheritdoc/>
    public bool TryReadLocal(PartitionRoute route, ReadOnlySpan<byte> key, PooledBuffer value, out bool found, out RecordHeader header)
    {
        (found, header) = (false, default);
        return _node is { } node && node.TryReadLocal(route, key, value, out found, out header);
    }

    /// <inheritdoc/>
    public bool TryGuessLocal(PartitionRoute route, ReadOnlySpan<byte> key, PooledBuffer value, out bool found, out RecordHeader header)
    {
        (found, header) = (false, default);
        return _node is { } node && node.TryGuessLocal(route, key, value, out found, out header);
    }

    /// <inheritdoc/>
    public bool TryScanLocal(PartitionRoute route, ReadOnlySpan<byte> command, PooledBuffer result) =>
        _node is { } node && node.TryScanLocal(route, command, result);

    /// <inheritdoc/>
    public ulong ReadLocalStamp(uint group) => _node?.ReadLocalStamp(group) ?? 0;

    /// <summary>Forwards waiting and later operations to the started node.</summary>
    public void ForwardTo(IOperationExecutor node) => EndWaiting(node, null);

    /// <summary>Fails waiting and later operations, because the node cannot start. They had no effect.</summary>
    public void Fail(Refusal reason) => EndWaiting(null, reason);

    /// <summary>Records that the application has disposed the node.</summary>
    public void MarkDisposed() => _isDisposed = true;

    private bool TryHold(Operation operation)
    {
        lock (_gate)
        {
            if (_node is not null || _refusal is not null)
                return false;
            operation.Begin(this);
            _waiting.Add(operation);
            _sweep ??= Ambient.Time.CreateTimer(static state => ((StartingExecutor)state!).Sweep(), this, SweepInterval, SweepInterval);
            return true;
        }
    }

    private void EndWaiting(IOperationExecutor? node, Refusal? refusal)
    {
        List<Operation> waiting;
        lock (_gate)
        {
            if (_node is not null || _refusal is not null)
                return;
            _node = node;
            _refusal = refusal;
            _sweep?.Dispose();
            waiting = _waiting;
            _waiting = [];
        }

        waiting.ForEach(Submit);
    }

    private void Sweep()
    {
        List<Operation> ended = [];
        lock (_gate)
        {
            var now = Now;
            _waiting.RemoveAll(operation =>
            {
                if (operation.Deadline > now)
                    return false;
                ended.Add(operation);
                return true;
            });
        }

        foreach (var operation in ended)
            operation.Complete(OperationStatus.Unavailable, new(RefusalKind.NoLeader, Late));
    }
}
