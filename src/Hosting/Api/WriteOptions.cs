using RaftKv.Engine;
using RaftKv.Hosting.Locks;

namespace RaftKv.Hosting;

/// <summary>Options of an operation that writes a value. The default writes without a condition and without expiry.</summary>
/// <remarks>
/// An increment keeps the expiry of its key by default. An operation throws an <see cref="ArgumentException"/> for an
/// option that it does not support.
/// </remarks>
public readonly record struct WriteOptions
{
    /// <summary>
    /// Condition of the write. Only puts support it:
    /// <see cref="Tenant.PutAsync(ReadOnlyMemory{byte}, ReadOnlyMemory{byte}, WriteOptions, CancellationToken)"/>, puts of a
    /// batch, and puts of a field.
    /// </summary>
    public WriteCondition Condition { get; init => field = Allowed.If(Enum.IsDefined(value), value, "None, IfAbsent or IfPresent"); }

    /// <summary>Time after which the key expires, at least 1 ms. Defaults to null: the key does not expire.</summary>
    /// <remarks>
    /// The time starts when the group's leader receives the write. Monotonic clocks measure it, so a change of a wall
    /// clock shortens or extends it by 1 % at most.
    /// </remarks>
    public TimeSpan? ExpiresAfter
    {
        get;
        init => field = Allowed.If(value is null || value >= TimeSpan.FromMilliseconds(1), value, "at least one millisecond");
    }

    /// <summary>True to keep the expiry of the key. Excludes <see cref="ExpiresAfter"/>.</summary>
    public bool KeepExpiry { get; init; }

    /// <summary>
    /// Lock that the caller must hold: <c>Lock = held</c>. The write ends with <see cref="StaleFencingTokenException"/>
    /// if the lock is no longer held with this fencing token when the group applies the write.
    /// </summary>
    /// <remarks>
    /// Guarded keys (<see cref="Tenant.GuardAsync"/>) need it. For a batch, use
    /// <see cref="TenantBatch.RequireLock(HeldLock)"/>.
    /// </remarks>
    public LockToken Lock { get; init => field = LockToken.Checked(value); }

    /// <summary>
    /// Lease, or any lock that the caller holds. The key is removed when the lease ends. Excludes
    /// <see cref="ExpiresAfter"/> and <see cref="KeepExpiry"/>.
    /// </summary>
    /// <remarks>
    /// A later write detaches the key from the lease, unless the write keeps the expiry, as increments do. A batch must
    /// require the lease first: <c>batch.RequireLock(lease).Put(key, value, new WriteOptions { Lease = lease })</c>.
    /// </remarks>
    public LockToken Lease { get; init => field = LockToken.Checked(value); }

    /// <summary>
    /// Timeout, above zero. Defaults to the node's <see cref="RaftKvOptions.RequestTimeout"/>. A batch has one timeout:
    /// see <see cref="Tenant.BatchAsync"/>.
    /// </summary>
    public TimeSpan? Timeout { get; init => field = Allowed.If(value is null || value > TimeSpan.Zero, value, "above 0"); }
}
