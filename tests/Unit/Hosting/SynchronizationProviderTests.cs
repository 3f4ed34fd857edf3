using Medallion.Threading;
using RaftKv.Hosting.Locks.Medallion;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Locks through the interfaces of DistributedLock.Core.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class SynchronizationProviderTests
{
    [ApiFact]
    public async Task Locks_readers_writers_and_semaphores_exclude_each_other()
    {
        await using var cluster = new TestCluster(1);
        var provider = new RaftKvSynchronizationProvider((await cluster.StartAsync(0)).Api().Tenant);
        var orders = provider.CreateLock("orders");
        await using (await orders.AcquireAsync())
        {
            Assert.Null(await provider.TryAcquireLockAsync("orders"));
            await Assert.ThrowsAsync<TimeoutException>(() => orders.AcquireAsync(TimeSpan.FromMilliseconds(1)).AsTask());
            Assert.Equal("orders", orders.Name);
        }

        using (var held = orders.TryAcquire())
            Assert.False(held!.HandleLostToken.IsCancellationRequested);
        var file = provider.CreateReaderWriterLock("file");
        await using (await file.AcquireReadLockAsync())
        await using (await file.AcquireReadLockAsync())
            Assert.Null(await file.TryAcquireWriteLockAsync());
        using (file.AcquireWriteLock(Timeout.InfiniteTimeSpan))
            Assert.Null(file.TryAcquireReadLock());
        var pool = provider.CreateSemaphore("pool", 2);
        await using var one = await pool.AcquireAsync();
        await using var two = await pool.TryAcquireAsync(TimeSpan.FromDays(7));
        Assert.Null(await pool.TryAcquireAsync());
        Assert.Equal(2, pool.MaxCount);
        await Assert.ThrowsAsync<ArgumentOutOfRangeException>(() => orders.TryAcquireAsync(TimeSpan.FromSeconds(-5)).AsTask());
        Assert.Throws<ArgumentOutOfRangeException>(() => provider.CreateSemaphore("pool", 0));
    }
}
