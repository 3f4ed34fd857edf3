using RaftKv.Consensus.Groups;

namespace RaftKv.Consensus.Tenants;

/// <summary>
/// Limits one tenant's operations per second and connections on this node. Operations use a token bucket with the
/// tokens of one second. Thread-safe, without a lock.
/// Invariant: a refused operation takes no token, so refused clients do not lengthen the wait (TenantLimiterTests).
/// </summary>
public sealed class TenantLimiter(string name, IClock clock)
{
    private const long Second = 1_000_000_000;

    /// <summary>Bytes of a request or response that cost an additional token.</summary>
    private const int BytesPerToken = 16 << 10;

    // Time at which the bucket is full again. It is empty if that is a second from now.
    private long _fullAt;
    private int _connections;
    private volatile Limits _limits = Limits.None;

    public string Name => name;

    /// <summary>Set by the node when it has applied the catalogue's limits. A change clears it, because a caller's record can be older.</summary>
    public bool IsChecked { get; set; }

    public bool LimitsOperations => _limits.Operations > 0;

    /// <summary>The quota; 0 for none.</summary>
    internal int OperationsPerSecond => _limits.Operations;

    /// <summary>Time until the bucket has half of its tokens; zero or less if it has them.</summary>
    internal TimeSpan TimeUntilHalfFull => LimitsOperations
        ? TimeSpan.FromTicks((Volatile.Read(ref _fullAt) - clock.Now - (Second / 2)) / TimeSpan.NanosecondsPerTick) : TimeSpan.Zero;

    /// <summary>Nanoseconds until the bucket has a token; zero or less if it has one.</summary>
    internal long Debt => Volatile.Read(ref _fullAt) - clock.Now - Second;

    internal bool HasLimits => _limits is { Operations: > 0 } or { Connections: > 0 };

    internal bool IsFull => Volatile.Read(ref _fullAt) <= clock.Now;

    /// <summary>Applies the limits of a tenant's record; no limits if it is null. A change fills the bucket.</summary>
    public void ApplyLimits(TenantRecord? record)
    {
        var (operations, connections) = (record?.MaxOperationsPerSecond ?? 0, record?.MaxConnections ?? 0);
        if (_limits.Operations == operations && _limits.Connections == connections)
            return;
        _limits = new Limits(operations, connections, operations == 0 ? 0 : Math.Max(1, Second / operations));
        IsChecked = false;
        Volatile.Write(ref _fullAt, clock.Now);
    }

    /// <summary>
    /// Reason for refusing an operation now, as a sentence that names the quota; null if it is allowed. Count
    /// accepted operations with <see cref="CountOperations"/>.
    /// </summary>
    public string? OperationRefusal =>
        _limits is { Operations: > 0 } limits && Volatile.Read(ref _fullAt) - clock.Now >= Second
            ? $"Tenant {name} has used up its quota of {limits.Operations} operations a second at this node; nothing was done." : null;

    /// <summary>
    /// Takes tokens for operations that have started. The bucket may become negative, and later operations wait
    /// longer.
    /// </summary>
    public void CountOperations(int operations = 1)
    {
        if (_limits is not { Operations: > 0 } limits)
            return;
        var now = clock.Now;
        for (var fullAt = Volatile.Read(ref _fullAt); ;)
        {
            var seen = Interlocked.CompareExchange(ref _fullAt, Math.Max(fullAt, now) + (operations * limits.Interval), fullAt);
            if (seen == fullAt)
                return;
            fullAt = seen;
        }
    }

    /// <summary>
    /// Takes additional tokens for large requests and responses, because they cause as much work as many small ones.
    /// </summary>
    public void CountBytes(long bytes)
    {
        if (bytes >= BytesPerToken)
            CountOperations((int)Math.Min(bytes / BytesPerToken, int.MaxValue));
    }

    /// <summary>Counts a connection. Returns null, or a sentence that names the exceeded quota.</summary>
    public string? TryAddConnection()
    {
        var connections = Interlocked.Increment(ref _connections);
        if (_limits is not { Connections: > 0 } limits || connections <= limits.Connections)
            return null;
        RemoveConnection();
        return $"Tenant {name} has its quota of {limits.Connections} connections to this node.";
    }

    /// <summary>Ends a connection that <see cref="TryAddConnection"/> has counted.</summary>
    public void RemoveConnection() => Interlocked.Decrement(ref _connections);

    private sealed record Limits(int Operations, int Connections, long Interval)
    {
        public static Limits None { get; } = new(0, 0, 0);
    }
}
