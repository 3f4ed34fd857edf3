using Medallion.Threading.Redis;
using RaftKv.Tests.Harness;
using RedLockNet;
using RedLockNet.SERedis;
using Xunit;

namespace RaftKv.Tests.Libraries;

/// <summary>The libraries hide a failed renewal, so the tests wait until the stored expiry moves. No test waits for a lock to expire.</summary>
[Collection(Servers.Name)]
[Trait(Tier.Name, Tier.Wide.Redis)]
public sealed class LockLibraryTests(Servers servers)
{
    private static readonly TimeSpan Expiry = TimeSpan.FromMinutes(10);

    [Fact]
    public async Task StackExchange_Redis_extends_and_releases_a_lock_only_for_its_holder()
    {
        var (first, second) = (servers.Database, servers.Connections[1].GetDatabase());
        Assert.True(await first.LockTakeAsync("plain", "first", Expiry));
        Assert.False(await second.LockTakeAsync("plain", "second", Expiry));
        Assert.False(await second.LockExtendAsync("plain", "second", Expiry));
        Assert.False(await second.LockReleaseAsync("plain", "second"));
        Assert.True(await first.LockExtendAsync("plain", "first", Expiry * 3));
        Assert.True(await second.KeyTimeToLiveAsync("plain") > Expiry * 2);
        Assert.True(await first.LockReleaseAsync("plain", "first"));
        Assert.True(await second.LockTakeAsync("plain", "second", Expiry));
    }

    [Fact]
    public async Task RedLock_renews_and_releases_a_lock()
    {
        using var first = RedLockFactory.Create([servers.Connections[0]]);
        using var second = RedLockFactory.Create([servers.Connections[1]]);
        // The library renews after half of the expiry.
        await using (var held = await first.CreateLockAsync("report", TimeSpan.FromSeconds(24)))
        {
            Assert.True(held.IsAcquired);
            await AwaitRenewalAsync("redlock:report");
            await using var refused = await second.CreateLockAsync("report", Expiry);
            Assert.Equal(RedLockStatus.Conflicted, refused.Status);
        }

        await using var next = await second.CreateLockAsync("report", Expiry);
        Assert.True(next.IsAcquired);
    }

    [Fact]
    public async Task DistributedLock_renews_and_releases_a_lock_and_notices_its_loss()
    {
        var locks = servers.Connections.Select(node => new RedisDistributedLock("mutex", node.GetDatabase(), RenewOften)).ToList();
        await using (await locks[0].AcquireAsync(Servers.Patience))
        {
            await AwaitRenewalAsync("mutex");
            Assert.Null(await locks[1].TryAcquireAsync());
        }

        await using var next = await locks[2].AcquireAsync(TimeSpan.Zero);
        var lost = next.HandleLostToken;
        await servers.Database.KeyDeleteAsync("mutex");
        await Servers.UntilAsync("the holder notices the loss", () => lost.IsCancellationRequested);
    }

    [Fact]
    public async Task DistributedLock_gives_a_semaphore_to_as_many_holders_as_it_has_places()
    {
        var semaphores = servers.Connections.Select(node => new RedisDistributedSemaphore("places", 2, node.GetDatabase(), RenewOften)).ToList();
        var attempts = await Task.WhenAll(Enumerable.Range(0, 9).Select(i => semaphores[i % 3].TryAcquireAsync().AsTask()));
        var holders = attempts.OfType<RedisDistributedSemaphoreHandle>().ToList();
        Assert.Equal(2, holders.Count);
        var ticket = (await servers.Database.SortedSetRangeByRankWithScoresAsync("places"))[0];
        await Servers.UntilAsync("a renewal", async () => await servers.Database.SortedSetScoreAsync("places", ticket.Element) > ticket.Score);
        foreach (var holder in holders)
            await holder.DisposeAsync();
        Assert.False(await servers.Database.KeyExistsAsync("places"));
    }

    [Fact]
    public async Task DistributedLock_admits_several_readers_or_one_writer()
    {
        var locks = servers.Connections.Select(node => new RedisDistributedReaderWriterLock("book", node.GetDatabase(), RenewOften)).ToList();
        Task<RedisDistributedReaderWriterLockHandle> writer;
        await using (await locks[0].AcquireReadLockAsync(TimeSpan.Zero))
        await using (await locks[1].AcquireReadLockAsync(TimeSpan.Zero))
        {
            writer = locks[2].AcquireWriteLockAsync(Servers.Patience).AsTask();
            await Servers.UntilAsync("the writer waits", () => servers.Database.KeyExistsAsync("book.writer"));
            await AwaitRenewalAsync("book.readers");
            Assert.False(writer.IsCompleted);
        }

        await using (await writer)
        {
            await AwaitRenewalAsync("book.writer");
            Assert.Null(await locks[0].TryAcquireReadLockAsync());
        }

        await using var reader = await locks[1].TryAcquireReadLockAsync();
        Assert.NotNull(reader);
    }

    private static void RenewOften(RedisDistributedSynchronizationOptionsBuilder options) =>
        options.Expiry(Expiry).ExtensionCadence(TimeSpan.FromMilliseconds(250));

    private async Task AwaitRenewalAsync(string key)
    {
        var later = await servers.Database.KeyExpireTimeAsync(key) + TimeSpan.FromMilliseconds(200);
        await Servers.UntilAsync($"{key} is renewed", async () => await servers.Database.KeyExpireTimeAsync(key) > later);
    }
}
