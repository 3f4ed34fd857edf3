using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Clock;
using RaftKv.Consensus.Groups.Transactions;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store;

namespace RaftKv.Hosting.Node;

/// <summary>
/// Holds operations until their node or tenant is ready, so that callers can use it before. Each operation is then
/// forwarded, or fails with the start or at its deadline. Thread-safe.
/// </summary>
/// <remarks>
/// Invariant: each operation is forwarded or ended exactly once, and the operations of one thread are forwarded in their
/// order: <c>EmbeddingTests</c>.
/// </remarks>
/// <param name="awaited">The event that operations wait for, for messages.</param>
/// <param name="owner">Executor of the node, if the operations wait for a tenant.</param>
internal sealed class StartingExecutor(string awaited = "the node had started", IOperationExecutor? owner = null) : IOperationExecutor
{
    private static readonly TimeSpan SweepInterval = TimeSpan.FromMilliseconds(20);

    private readonly Lock _gate = new();
    private readonly MonotonicClock _clock = MonotonicClock.Instance;
    private List<Operation> _waiting = [];
    private Timer? _sweep;
    private IOperationExecutor? _node;
    private volatile bool _isForwarding;
    private volatile bool _isDisposed;
    private string? _refusal;

    /// <inheritdoc/>
    public long Now => _clock.Now;

    /// <inheritdoc/>
    public int FeatureLevel => Volatile.Read(ref _node)?.FeatureLevel ?? Engine.State.FeatureLevel.First;

    public bool SupportsChains => _node?.SupportsChains ?? false;

    /// <inheritdoc/>
    public bool IsDisposed => owner?.IsDisposed ?? _isDisposed;

    private NodeTransactions Transactions => field ??= new NodeTransactions(this);

    /// <inheritdoc/>
    public bool IsLeaderReachable(uint group) => Volatile.Read(ref _node)?.IsLeaderReachable(group) ?? false;

    /// <inheritdoc/>
    public GroupTime TimeOf(uint group) => Volatile.Read(ref _node)?.TimeOf(group) ?? default;

    /// <inheritdoc/>
    public void Submit(Operation operation)
    {
        if (operation.IsTransaction)
        {
            Transactions.Run(operation);
            return;
        }

        if (_isForwarding)
        {
            _node!.Submit(operation);
            return;
        }

        lock (_gate)
        {
            if (_node is null && _refusal is null)
            {
                operation.Begin(this);
                _waiting.Add(operation);
                _sweep ??= new Timer(static state => ((StartingExecutor)state!).Sweep(), this, SweepInterval, SweepInterval);
                return;
            }

            // Forward inside the lock, so that the operation does not overtake waiting ones.
            if (_node is not null)
            {
                _node.Submit(operation);
                return;
            }
        }

        operation.Begin(this);
        operation.Complete(OperationStatus.Unavailable, _refusal);
    }

    /// <inheritdoc/>
    public bool TryReadLocal(PartitionRoute route, ReadOnlySpan<byte> key, PooledBuffer value, out bool found, out RecordHeader header)
    {
        (found, header) = (false, default);
        return Volatile.Read(ref _node) is { } node && node.TryReadLocal(route, key, value, out found, out header);
    }

    /// <summary>Forwards waiting and later operations to the started node.</summary>
    public void ForwardTo(IOperationExecutor node)
    {
        lock (_gate)
        {
            if (_refusal is not null)
                return;
            _node = node;
            _sweep?.Dispose();
            foreach (var operation in _waiting)
                node.Submit(operation);
            _waiting = [];
            // Set this last: operations that skip the lock from here on must not overtake waiting ones.
            _isForwarding = true;
        }
    }

    /// <summary>Fails waiting and later operations, because the node cannot start. They had no effect.</summary>
    public void Fail(string reason)
    {
        List<Operation> refused;
        lock (_gate)
        {
            if (_node is not null || _refusal is not null)
                return;
            _refusal = reason;
            _sweep?.Dispose();
            refused = _waiting;
            _waiting = [];
        }

        foreach (var operation in refused)
            operation.Complete(OperationStatus.Unavailable, reason);
    }

    /// <summary>Records that the application has disposed the node.</summary>
    public void MarkDisposed() => _isDisposed = true;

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
            operation.Complete(OperationStatus.Unavailable, $"the deadline of the request passed before {awaited}");
    }
}
