using Medallion.Threading;

namespace RaftKv.Hosting.Locks.Medallion;

/// <summary>
/// Provides a tenant's locks through the interfaces of DistributedLock.Core, such as
/// <see cref="IDistributedLockProvider"/>. <c>AddRaftKv()</c> registers it for the default tenant. Thread-safe.
/// </summary>
/// <remarks>Locks, reader-writer locks and semaphores share their names: a name in use has one kind.</remarks>
/// <param name="tenant">Tenant of the locks.</param>
/// <param name="options">Provides the time to live. Other options have no effect.</param>
public sealed class RaftKvSynchronizationProvider(
    Tenant tenant, LockOptions options = default) : IDistributedLockProvider, IDistributedReaderWriterLockProvider, IDistributedSemaphoreProvider
{
    private readonly LockOptions _options = new() { TimeToLive = options.TimeToLive };

    /// <inheritdoc/>
    public IDistributedLock CreateLock(string name) => new DistributedLock(new LockAdapter(tenant.Client, name, _options));

    /// <inheritdoc/>
    public IDistributedReaderWriterLock CreateReaderWriterLock(string name) =>
        new DistributedReaderWriterLock(
            new LockAdapter(tenant.Client, name, _options with { IsShared = true }), new LockAdapter(tenant.Client, name, _options));

    /// <inheritdoc/>
    public IDistributedSemaphore CreateSemaphore(string name, int maxCount)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(maxCount, 1);
        return new DistributedSemaphore(new LockAdapter(tenant.Client, name, _options with { Permits = maxCount }), maxCount);
    }
}
