using RaftKv.Consensus.Groups;
using RaftKv.Engine;
using RaftKv.Engine.State;
using RaftKv.Hosting;
using RaftKv.Hosting.Locks;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Locks, on a single node or on <see cref="FakeExecutor"/>.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class LockTests
{
    [ApiFact]
    public async Task A_lock_has_one_holder_at_a_time_and_its_fencing_tokens_grow()
    {
        await using var cluster = new TestCluster(1);
        var tenant = (await cluster.StartAsync(0)).Api().Tenant;
        var (inside, last, most) = (0, 0UL, 0);
        await Task.WhenAll(Enumerable.Range(0, 16).Select(_ => Task.Run(async () =>
        {
            for (var i = 0; i < 10; i++)
            {
                await using var held = await tenant.LockAsync("orders");
                most = Math.Max(most, Interlocked.Increment(ref inside));
                Assert.True(held.FencingToken > last);
                last = held.FencingToken;
                Assert.False(held.Lost.IsCancellationRequested);
                await Wait.PauseAsync();
                Interlocked.Decrement(ref inside);
            }
        })));
        Assert.Equal(1, most);
        Assert.NotNull(await tenant.TryLockAsync("orders"));
    }

    [ApiFact]
    public async Task A_timeout_names_the_current_holder()
    {
        await using var cluster = new TestCluster(1);
        var tenant = (await cluster.StartAsync(0)).Api().Tenant;
        await using var held = await tenant.LockAsync("orders", new LockOptions { Owner = "first" });
        Assert.Null(await tenant.TryLockAsync("orders"));
        Assert.Contains(
            "first has held it since",
            (await Assert.ThrowsAsync<TimeoutException>(() =>
                tenant.LockAsync("orders", new LockOptions { Wait = TimeSpan.FromMilliseconds(1) }))).Message,
            StringComparison.Ordinal);
        // The same owner can acquire the lock again, and must release it as often.
        var again = await tenant.LockAsync("orders", new LockOptions { Owner = "first" });
        Assert.Equal(held.FencingToken, again.FencingToken);
        await again.DisposeAsync();
        Assert.Null(await tenant.TryLockAsync("orders"));
        Assert.False(await tenant.ReleaseLockAsync("orders", "stranger"));
    }

    [ApiFact]
    public async Task A_writer_excludes_readers_and_a_semaphore_limits_its_holders()
    {
        await using var cluster = new TestCluster(1);
        var tenant = (await cluster.StartAsync(0)).Api().Tenant;
        var shared = new LockOptions { IsShared = true };
        await using (await tenant.LockAsync("rw", shared))
        await using (await tenant.LockAsync("rw", shared))
            Assert.Null(await tenant.TryLockAsync("rw"));
        await using (await tenant.LockAsync("rw"))
            Assert.Null(await tenant.TryLockAsync("rw", shared));
        var permits = new LockOptions { Permits = 2 };
        await using var one = await tenant.LockAsync("pool", permits);
        await using var two = await tenant.LockAsync("pool", permits);
        Assert.Null(await tenant.TryLockAsync("pool", permits));
        await Assert.ThrowsAsync<LockMismatchException>(() => tenant.TryLockAsync("pool"));
    }

    /// <summary>The first holder does not renew its lock, like a process that is suspended.</summary>
    [ApiFact]
    public async Task A_late_write_of_an_earlier_holder_is_refused()
    {
        await using var cluster = new TestCluster(1);
        var tenant = (await cluster.StartAsync(0)).Api().Tenant;
        var first = await tenant.AcquireLockAsync("orders", "first", new LockOptions { TimeToLive = TimeSpan.FromMilliseconds(100) });
        await using var second = await tenant.LockAsync("orders");
        Assert.True(second.FencingToken > first.FencingToken);
        using var late = tenant.CreateBatch().RequireLock("orders", first.FencingToken).Put("k", "late");
        Assert.Equal(
            second.FencingToken, (await Assert.ThrowsAsync<StaleFencingTokenException>(() => tenant.BatchAsync(late).AsTask())).CurrentToken);
        using var timely = tenant.CreateBatch().RequireLock(second).Put("k", "timely");
        Assert.True((await tenant.BatchAsync(timely)).Succeeded);
        Assert.Equal("timely", (await tenant.GetAsync("k"))?.Text);
    }

    [ApiFact]
    public async Task A_lock_that_another_caller_releases_is_lost()
    {
        await using var cluster = new TestCluster(1);
        var tenant = (await cluster.StartAsync(0)).Api().Tenant;
        await using var held = await tenant.LockAsync("orders", new LockOptions { Owner = "me", TimeToLive = TimeSpan.FromSeconds(3) });
        var lost = new TaskCompletionSource();
        await using var registration = held.Lost.Register(lost.SetResult);
        Assert.True(await tenant.ReleaseLockAsync("orders", "me"));
        await lost.Task;
    }

    /// <summary>
    /// Timers stop while a machine is suspended, but the time of the cluster does not, and another owner may have the lock by then. If no
    /// other owner has it, disposal still releases it.
    /// </summary>
    [Fact]
    public async Task A_lock_is_lost_after_its_time_to_live_although_timers_were_suspended()
    {
        using var executor = new FakeExecutor();
        using var renewer = new LockRenewer(executor);
        var tenant = new Tenant(executor, new FixedRoute(new PartitionRoute(1, 0)), new CommandLimits(), TimeSpan.FromSeconds(5), renewer: renewer);
        var held = await tenant.LockAsync("orders", new LockOptions { TimeToLive = TimeSpan.FromHours(1) });
        var lost = new TaskCompletionSource();
        await using var registration = held.Lost.Register(lost.SetResult);
        executor.ForcedStatus = OperationStatus.Unavailable;
        executor.Now += 4_000_000_000_000;
        await lost.Task.WaitAsync(TimeSpan.FromSeconds(30), Ambient.Time);
        executor.ForcedStatus = null;
        Assert.Null(await tenant.TryLockAsync("orders"));
        await held.DisposeAsync();
        Assert.NotNull(await tenant.TryLockAsync("orders"));
    }

    [Fact]
    public async Task The_list_of_locks_has_dates_of_the_wall_clocks()
    {
        using var executor = new FakeExecutor { WallLead = 3_600_000 };
        using var renewer = new LockRenewer(executor);
        var tenant = new Tenant(executor, new FixedRoute(new PartitionRoute(1, 0)), new CommandLimits(), TimeSpan.FromSeconds(5), renewer: renewer);
        await tenant.AcquireLockAsync("orders", "me");
        var holder = Assert.Single((await tenant.ListLocksAsync().SingleAsync()).Holders);
        var now = DateTimeOffset.FromUnixTimeMilliseconds(executor.Time + executor.WallLead);
        Assert.Equal((now, now.AddSeconds(30)), (holder.Since, holder.ExpiresAt));
    }

    [Fact]
    public async Task An_exception_in_the_timer_of_renewals_is_reported_and_does_not_end_later_checks()
    {
        using var executor = new FakeExecutor();
        Exception? reported = null;
        using var renewer = new LockRenewer(executor) { OnDefect = defect => reported = defect };
        var tenant = new Tenant(executor, new FixedRoute(new PartitionRoute(1, 0)), new CommandLimits(), TimeSpan.FromSeconds(5), renewer: renewer);
        await using var held = await tenant.LockAsync("orders", new LockOptions { TimeToLive = TimeSpan.FromHours(1) });
        var lost = new TaskCompletionSource();
        await using var registration = held.Lost.Register(lost.SetResult);
        executor.HasDefect = true;
        var escaped = Record.Exception(renewer.OnTimer);
        executor.HasDefect = false;
        Assert.Null(escaped);
        Assert.Equal("planted by the test", reported?.Message);
        executor.Now += 4_000_000_000_000;
        await lost.Task.WaitAsync(TimeSpan.FromSeconds(30), Ambient.Time);
    }

    /// <summary>Two renewals may be under way, and the answer that reports the loss may arrive before the success of the earlier renewal.</summary>
    [Fact]
    public async Task A_lost_lock_stays_lost_when_a_late_renewal_succeeds()
    {
        using var executor = new FakeExecutor();
        using var renewer = new LockRenewer(executor);
        var tenant = new Tenant(executor, new FixedRoute(new PartitionRoute(1, 0)), new CommandLimits(), TimeSpan.FromSeconds(5), renewer: renewer);
        await using var held = await tenant.LockAsync("orders", new LockOptions { TimeToLive = TimeSpan.FromHours(1) });
        var lost = new TaskCompletionSource();
        await using var registration = held.Lost.Register(lost.SetResult);
        held.MarkLost();
        held.RestartTimeToLive(executor.Now);
        await lost.Task.WaitAsync(TimeSpan.FromSeconds(30), Ambient.Time);
    }

    /// <summary>
    /// The group counts the time to live from the arrival of the renewal. If the holder counted from the answer, it would rely on the lock
    /// for longer than the group keeps it.
    /// </summary>
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_renewal_extends_a_lock_from_the_time_of_the_request(bool isTogether)
    {
        const long Minute = 60_000_000_000;
        using var executor = new FakeExecutor();
        using var renewer = new LockRenewer(executor);
        var tenant = new Tenant(executor, new FixedRoute(new PartitionRoute(1, 0)), new CommandLimits(), TimeSpan.FromSeconds(5), renewer: renewer);
        await using var held = await tenant.LockAsync("orders", new LockOptions { TimeToLive = TimeSpan.FromHours(1) });
        var before = held.EndsAt;
        executor.Now += Minute;
        var askedAt = executor.Now;
        executor.Hold = true;
        var renewal = isTogether ? renewer.RenewAsync(1, [held]) : held.RenewAsync();
        executor.Now += 10 * Minute;
        executor.CompleteHeld();
        await renewal;
        Assert.InRange(held.EndsAt, before + Minute - 1_000_000, askedAt + (60 * Minute));
    }

    [ApiFact]
    public async Task A_key_is_a_lock_or_a_value_and_no_scan_lists_locks()
    {
        await using var cluster = new TestCluster(1);
        var tenant = (await cluster.StartAsync(0)).Api().Tenant;
        await tenant.PutAsync("value", "1");
        await Assert.ThrowsAsync<LockMismatchException>(() => tenant.LockAsync("value"));
        await using var held = await tenant.LockAsync("lock");
        await Assert.ThrowsAsync<WrongValueException>(() => tenant.GetAsync("lock").AsTask());
        await Assert.ThrowsAsync<WrongValueException>(() => tenant.PutAsync("lock", "1").AsTask());
        var keys = new List<string>();
        await foreach (var entry in tenant.ScanAsync(""))
            keys.Add(entry.Name);
        Assert.Equal(["value"], keys);
        // A lock can be deleted like any key; its holder loses it.
        Assert.True(await tenant.DeleteAsync("lock"));
        Assert.False((await tenant.RenewLockAsync("lock", held.Owner, TimeSpan.FromSeconds(30))).IsHeld);
        await using var next = await tenant.LockAsync("lock");
        Assert.True(next.FencingToken > held.FencingToken);
    }
}
