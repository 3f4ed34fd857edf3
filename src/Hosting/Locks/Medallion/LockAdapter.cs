using Medallion.Threading;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Locks.Medallion;

/// <summary>
/// Acquires a lock with fixed options for DistributedLock.Core. Its timeouts: zero stands for one attempt, and -1 ms or
/// null for no limit.
/// </summary>
internal sealed class LockAdapter
{
    private static readonly TimeSpan Longest = TimeSpan.FromDays(1);

    private readonly TenantClient _client;
    private readonly LockOptions _options;

    public LockAdapter(TenantClient client, string name, LockOptions options)
    {
        ArgumentNullException.ThrowIfNull(name);
        (_client, Name, _options) = (client, name, options);
    }

    public string Name { get; }

    /// <summary>Acquires the lock. Returns null if it was not free in time.</summary>
    public async ValueTask<IDistributedSynchronizationHandle?> TryAcquireAsync(TimeSpan timeout, CancellationToken cancellationToken)
    {
        if (timeout < TimeSpan.Zero && timeout != Timeout.InfiniteTimeSpan)
            throw new ArgumentOutOfRangeException(nameof(timeout), timeout, "The timeout must be 0 or more, or Timeout.InfiniteTimeSpan.");
        // A wait of more than a day counts as a wait without a limit.
        var held = timeout == Timeout.InfiniteTimeSpan || timeout > Longest
            ? await _client.LockAsync(Name, _options, cancellationToken).ConfigureAwait(false)
            : await _client.TryLockAsync(Name, _options with { Wait = timeout }, cancellationToken).ConfigureAwait(false);
        return held is null ? null : new Handle(held);
    }

    /// <summary>Acquires the lock.</summary>
    /// <exception cref="TimeoutException">The lock was not free in time.</exception>
    public async ValueTask<IDistributedSynchronizationHandle> AcquireAsync(TimeSpan? timeout, CancellationToken cancellationToken) =>
        await TryAcquireAsync(timeout ?? Timeout.InfiniteTimeSpan, cancellationToken).ConfigureAwait(false)
            ?? throw new TimeoutException($"Lock {Name} was not free in time.");

    /// <summary>Blocks until <see cref="TryAcquireAsync"/> has ended.</summary>
    public IDistributedSynchronizationHandle? TryAcquire(TimeSpan timeout, CancellationToken cancellationToken) =>
        SynchronousCall.Run(() => TryAcquireAsync(timeout, cancellationToken).AsTask());

    /// <summary>Blocks until <see cref="AcquireAsync"/> has ended.</summary>
    public IDistributedSynchronizationHandle Acquire(TimeSpan? timeout, CancellationToken cancellationToken) =>
        SynchronousCall.Run(() => AcquireAsync(timeout, cancellationToken).AsTask());

    private sealed class Handle(HeldLock held) : IDistributedSynchronizationHandle
    {
        public CancellationToken HandleLostToken => held.Lost;

        public void Dispose() => SynchronousCall.Run(() => held.DisposeAsync().AsTask());

        public ValueTask DisposeAsync() => held.DisposeAsync();
    }
}
