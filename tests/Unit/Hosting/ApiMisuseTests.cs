using RaftKv.Consensus.Groups;
using RaftKv.Engine;
using RaftKv.Engine.State;
using RaftKv.Hosting;
using RaftKv.Hosting.Locks;
using RaftKv.Hosting.Tenants;
using RaftKv.Hosting.Transactions;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Misuse of batches, locks, transactions and enumerators: the caller gets an exception, and other callers are not affected.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class ApiMisuseTests
{
    [ApiFact]
    public async Task A_batch_of_one_tenant_is_refused_by_another_tenant()
    {
        await using var cluster = new TestCluster(1);
        var node = await cluster.StartAsync(0);
        var other = await node.Api().Tenants.CreateAsync("other");
        using var batch = other.CreateBatch().Put("k", "v");
        await Assert.ThrowsAsync<ArgumentException>(async () => await node.Api().Tenant.BatchAsync(batch));
        await Assert.ThrowsAsync<ArgumentException>(() => node.Api().Tenant.TransactAsync(batch));
        Assert.Null(await other.GetAsync("k"));
        Assert.True((await other.BatchAsync(batch)).Succeeded);
    }

    /// <summary>
    /// Simulates a process that pauses for longer than the time to live, while another process of the same owner acquires the lock.
    /// </summary>
    [ApiFact]
    public async Task A_late_release_does_not_release_a_later_lock_of_the_same_owner()
    {
        await using var cluster = new TestCluster(1);
        var tenant = (await cluster.StartAsync(0)).Api().Tenant;
        var options = new LockOptions { Owner = "service" };
        var first = await tenant.LockAsync("orders", options);
        await tenant.DeleteAsync("orders");
        var second = await tenant.LockAsync("orders", options);
        await first.DisposeAsync();
        Assert.Null(await tenant.TryLockAsync("orders"));
        // The second holder acquires the lock twice and must release it twice.
        var again = await tenant.LockAsync("orders", options);
        await again.DisposeAsync();
        Assert.Null(await tenant.TryLockAsync("orders"));
        await second.DisposeAsync();
        Assert.NotNull(await tenant.TryLockAsync("orders"));
    }

    [ApiFact]
    public async Task A_transaction_whose_delegate_never_ends_stops_at_its_timeout_or_when_it_is_cancelled()
    {
        await using var cluster = new TestCluster(1);
        var tenant = (await cluster.StartAsync(0)).Api().Tenant;
        Task Forever(TenantTransaction transaction)
        {
            transaction.Put("k", "v");
            return new TaskCompletionSource().Task;
        }

        var late = await Assert.ThrowsAsync<UnavailableException>(() =>
            tenant.TransactAsync(Forever, new RequestOptions { Timeout = TimeSpan.FromMilliseconds(50) }));
        Assert.Contains("delegate", late.Message, StringComparison.Ordinal);
        using var cancellation = new TimeLimit(TimeSpan.FromMilliseconds(50));
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => tenant.TransactAsync(Forever, default, cancellation.Token));
        Assert.Null(await tenant.GetAsync("k"));
        await Assert.ThrowsAsync<InvalidOperationException>(() => tenant.TransactAsync(_ => (Task<int>)null!));
    }

    /// <summary>The enumerators can also be disposed twice.</summary>
    [Theory]
    [InlineData("keys")]
    [InlineData("locks")]
    [InlineData("tenants")]
    [InlineData("moves")]
    [InlineData("leaders")]
    public async Task A_list_refuses_a_second_MoveNextAsync_during_the_first(string what)
    {
        using var executor = new FakeExecutor { Hold = true };
        var tenant = new Tenant(executor, new FixedRoute(new PartitionRoute(1, 0)), new CommandLimits(), TimeSpan.FromSeconds(5));
        var tenants = new TenantDirectory(executor, static () => null, new CommandLimits(), TimeSpan.FromSeconds(5));
        await (what switch
        {
            "keys" => MoveTwiceAsync(tenant.ScanAsync("")),
            "locks" => MoveTwiceAsync(tenant.ListLocksAsync()),
            "tenants" => MoveTwiceAsync(tenants.ListAsync()),
            "moves" => MoveTwiceAsync(tenants.ListMovesAsync()),
            _ => MoveTwiceAsync(new Election(tenant, "reports").ObserveAsync()),
        });

        async Task MoveTwiceAsync<T>(IAsyncEnumerable<T> list)
        {
            var entries = list.GetAsyncEnumerator();
            var first = entries.MoveNextAsync().AsTask();
            var refusal = await Assert.ThrowsAsync<InvalidOperationException>(() =>
                Task.Run(() => entries.MoveNextAsync().AsTask()).WaitAsync(TimeSpan.FromSeconds(10), Ambient.Time));
            Assert.Contains("still moving", refusal.Message, StringComparison.Ordinal);
            executor.CompleteHeld();
            await first;
            await entries.DisposeAsync();
            await entries.DisposeAsync();
        }
    }

    /// <summary>A compiler-generated enumerator would end the process on such a call.</summary>
    [ApiFact]
    public async Task A_watch_refuses_a_second_MoveNextAsync_during_the_first()
    {
        await using var cluster = new TestCluster(1);
        var tenant = (await cluster.StartAsync(0)).Api().Tenant;
        using var cancellation = new CancellationTokenSource();
        var watch = tenant.WatchAsync("k", cancellationToken: cancellation.Token).GetAsyncEnumerator(CancellationToken.None);
        Assert.True(await watch.MoveNextAsync());
        var next = watch.MoveNextAsync().AsTask();
        await Assert.ThrowsAsync<InvalidOperationException>(async () => await watch.MoveNextAsync());
        await tenant.PutAsync("k", "v");
        Assert.True(await next);
        Assert.Single(watch.Current.Changes);
        await watch.DisposeAsync();
    }
}
