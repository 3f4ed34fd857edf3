using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Hosting;
using RaftKv.Hosting.Locks;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Errors of lock requests that are invalid or get no answer.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class LockRefusalTests : IDisposable
{
    private readonly FakeExecutor _executor = new();

    public void Dispose() => _executor.Dispose();

    [Fact]
    public async Task The_name_of_a_lock_must_not_be_empty()
    {
        var tenant = Open(TimeSpan.FromSeconds(5));
        Assert.StartsWith(
            "The name of a lock is empty; it has at least 1 character.",
            (await Assert.ThrowsAsync<ArgumentException>(() => tenant.LockAsync(""))).Message,
            StringComparison.Ordinal);
        await Assert.ThrowsAsync<ArgumentException>(() => tenant.TryLockAsync(""));
        Assert.StartsWith(
            "The name of an election is empty; it has at least 1 character.",
            Assert.Throws<ArgumentException>(() => new Election(tenant, "")).Message,
            StringComparison.Ordinal);
        Assert.Equal(0, _executor.Submitted);
    }

    [Fact]
    public async Task An_election_refuses_shared_locks_and_permits()
    {
        var election = new Election(Open(TimeSpan.FromSeconds(5)), "reports");
        Assert.StartsWith(
            "IsShared is true, but an election has one leader: it allows only IsShared = false and Permits = 0.",
            (await Assert.ThrowsAsync<ArgumentException>(() => election.CampaignAsync("me", new LockOptions { IsShared = true }))).Message,
            StringComparison.Ordinal);
        Assert.StartsWith(
            "Permits is 3, but",
            (await Assert.ThrowsAsync<ArgumentException>(() => election.CampaignAsync("me", new LockOptions { Permits = 3 }))).Message,
            StringComparison.Ordinal);
        Assert.Equal(0, _executor.Submitted);
    }

    [Fact]
    public async Task A_request_that_does_not_match_the_lock_is_refused_with_the_reason()
    {
        var tenant = Open(TimeSpan.FromSeconds(5));
        await tenant.PutAsync("value", "1");
        Assert.Equal("Key value holds a value, and only a key without one can be a lock; nothing was changed.", await RefusalAsync("value", default));
        await using var semaphore = await tenant.LockAsync("pool", new LockOptions { Permits = 2 });
        Assert.Equal(
            "Lock pool is a semaphore with 2 permits, and each request must name that number; nothing was changed.",
            await RefusalAsync("pool", new LockOptions { Permits = 3 }));
        await using var exclusive = await tenant.LockAsync("orders", new LockOptions { Owner = "me" });
        Assert.Equal(
            "Lock orders is not a semaphore and must be acquired without a number of permits; nothing was changed.",
            await RefusalAsync("orders", new LockOptions { Permits = 3 }));
        Assert.Equal(
            "Lock orders is held by the same owner in the other mode, shared or exclusive, and must be released first; nothing was changed.",
            await RefusalAsync("orders", new LockOptions { Owner = "me", IsShared = true }));
        for (var i = 0; i < 1_000; i++)
            await tenant.AcquireLockAsync("readers", $"reader {i}", new LockOptions { IsShared = true });
        Assert.Equal(
            "Lock readers has 1000 holders and waiters, and no more are allowed; nothing was changed.",
            await RefusalAsync("readers", new LockOptions { IsShared = true }));

        async Task<string> RefusalAsync(string name, LockOptions options) =>
            (await Assert.ThrowsAsync<LockMismatchException>(() => tenant.TryLockAsync(name, options))).Message;
    }

    /// <summary>Simulates a network partition. A lock that is granted after the timeout is released.</summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_lock_request_without_an_answer_ends_at_its_timeout(bool waits)
    {
        // The shorter one of the request timeout and the wait applies.
        var tenant = Open(waits ? TimeSpan.FromHours(1) : TimeSpan.FromMilliseconds(20));
        _executor.Hold = true;
        var refused = await Assert.ThrowsAsync<UnavailableException>(() =>
            tenant.TryLockAsync("orders", new LockOptions { Wait = waits ? TimeSpan.FromMilliseconds(20) : null }));
        Assert.Equal(
            $"The cluster did not answer the request for lock orders within {(waits ? 1000 : 20)} ms; a late grant is released or expires.",
            refused.Message);
        _executor.CompleteHeld();
        await using var held = await Open(TimeSpan.FromSeconds(5)).LockAsync("orders");
        Assert.False(held.Lost.IsCancellationRequested);
    }

    [Fact]
    [Trait(Timing.Name, Timing.Simulated)]
    public async Task A_queued_lock_request_ends_at_its_timeout_when_the_cluster_stops_answering()
    {
        var tenant = Open(TimeSpan.FromHours(1));
        await tenant.AcquireLockAsync("orders", "first");
        var waiting = tenant.LockAsync("orders", new LockOptions { Wait = TimeSpan.FromMilliseconds(50) });
        _executor.Hold = true;
        Assert.Contains("first has held it since", (await Assert.ThrowsAsync<TimeoutException>(() => waiting)).Message, StringComparison.Ordinal);
        _executor.Hold = false;
        using var cancelled = new CancellationTokenSource();
        var endless = tenant.LockAsync("orders", cancellationToken: cancelled.Token);
        _executor.Hold = true;
        await cancelled.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => endless);
    }

    /// <summary>An overloaded group refuses a release. Without a retry, the lock would stay held until its time to live ends.</summary>
    [Fact]
    public async Task A_refused_release_is_retried()
    {
        var tenant = Open(TimeSpan.FromSeconds(5));
        var held = await tenant.LockAsync("orders");
        _executor.ForcedStatus = OperationStatus.Unavailable;
        await held.DisposeAsync();
        _executor.ForcedStatus = null;
        await using var next = await tenant.LockAsync("orders", new LockOptions { Wait = TimeSpan.FromSeconds(20) });
        Assert.True(next.FencingToken > held.FencingToken);
    }

    private Tenant Open(TimeSpan timeout) => new(_executor, new FixedRoute(new PartitionRoute(1, 0)), new CommandLimits(), timeout);
}
