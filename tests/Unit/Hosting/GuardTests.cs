using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Placement;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting;
using RaftKv.Hosting.Locks;
using RaftKv.Hosting.Tenants;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Guarded keys, in tenants with one partition and with several.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class GuardTests
{
    private static readonly HashRing Ring = new([new(1), new(2), new(3)], virtualNodes: 16);

    [ApiFact]
    public async Task Only_the_lock_holder_can_change_guarded_keys()
    {
        await using var cluster = new TestCluster(1);
        var tenant = (await cluster.StartAsync(0)).Api().Tenant;
        await tenant.GuardAsync("orders/", "orders");
        var unfenced = await Assert.ThrowsAsync<StaleFencingTokenException>(() => tenant.PutAsync("orders/1", "x").AsTask());
        Assert.Equal(("orders", 0UL, 0UL), (unfenced.LockName, unfenced.FencingToken, unfenced.CurrentToken));
        var first = await tenant.AcquireLockAsync("orders", "first", new LockOptions { TimeToLive = TimeSpan.FromMilliseconds(100) });
        await using var second = await tenant.LockAsync("orders");
        var late = new WriteOptions { Lock = new LockToken("orders", first.FencingToken) };
        var stale = await Assert.ThrowsAsync<StaleFencingTokenException>(() => tenant.PutAsync("orders/1", "late", late).AsTask());
        Assert.Equal((first.FencingToken, second.FencingToken), (stale.FencingToken, stale.CurrentToken));
        Assert.Contains(
            $"Lock orders is not held with fencing token {first.FencingToken}: it is held with token {second.FencingToken}.",
            stale.Message,
            StringComparison.Ordinal);
        var timely = new WriteOptions { Lock = second };
        Assert.True((await tenant.PutAsync("orders/1", "1", timely)).Written);
        Assert.Equal(3, await tenant.IncrementAsync("orders/1", 2, timely));
        var entry = await tenant.GetAsync("orders/1");
        Assert.True((await tenant.CompareAndSetAsync("orders/1", entry!.Value.Revision, "4", timely)).Succeeded);
        Assert.False((await tenant.CompareAndSetAsync("orders/1", entry.Value.Revision, "5", timely)).Succeeded);
        await Assert.ThrowsAsync<StaleFencingTokenException>(() => tenant.DeleteAsync("orders/1").AsTask());
        Assert.True(await tenant.DeleteAsync("orders/1", new RequestOptions { Lock = second }));
        Assert.Equal([new GuardDescription("orders/", "orders")], await tenant.ListGuardsAsync());
        Assert.True(await tenant.UnguardAsync("orders/"));
        Assert.False(await tenant.UnguardAsync("orders/"));
        await tenant.PutAsync("orders/1", "unguarded");
    }

    [ApiFact]
    public async Task Guarded_keys_and_their_lock_must_share_a_partition()
    {
        await using var cluster = new TestCluster(1, o => o.Groups = 2);
        var node = await cluster.StartAsync(0);
        var tenant = await node.Api().Tenants.CreateAsync("orders", new TenantSettings { Partitions = 4 });
        Assert.Contains(
            "the same {tag}", (await Assert.ThrowsAsync<ArgumentException>(() => tenant.GuardAsync("a/", "lock"))).Message, StringComparison.Ordinal);
        await Assert.ThrowsAsync<ArgumentException>(() => tenant.GuardAsync("{a}/", "{b}lock"));
        Assert.StartsWith(
            "The name of a lock is empty; it has at least 1 character.",
            (await Assert.ThrowsAsync<ArgumentException>(() => tenant.GuardAsync("a/", ""))).Message,
            StringComparison.Ordinal);
        for (var i = 0; i < 10; i++)
            await tenant.GuardAsync($"{{{i}}}/", $"{{{i}}}lock");
        Assert.Equal(10, (await tenant.ListGuardsAsync()).Count);
        await using var held = await tenant.LockAsync("{3}lock");
        await Assert.ThrowsAsync<StaleFencingTokenException>(() => tenant.PutAsync("{3}/a", "x").AsTask());
        // The keys are in several partitions, so the batch is a transaction. Each participant checks the lock for its own keys.
        using var batch = tenant.CreateBatch().RequireLock(held).Put("{3}/a", "x").Put("a", "x").Put("b", "x").Put("c", "x");
        Assert.True((await tenant.BatchAsync(batch)).Succeeded);
        using var wrong = tenant.CreateBatch().RequireLock(held).Put("{4}/a", "x").Put("a", "y").Put("b", "y").Put("c", "y");
        Assert.Equal("{4}lock", (await Assert.ThrowsAsync<StaleFencingTokenException>(() => tenant.BatchAsync(wrong).AsTask())).LockName);
        Assert.Equal("x", (await tenant.GetAsync("c"))?.Text);
        // Single writes whose keys are in other partitions than the lock.
        foreach (var key in new[] { "a", "b", "c" })
            Assert.True((await tenant.PutAsync(key, "fenced", new WriteOptions { Lock = held })).Written);
    }

    [ApiFact]
    public async Task A_tenant_with_an_untagged_guard_cannot_get_more_partitions()
    {
        await using var cluster = new TestCluster(1, o => o.Groups = 2);
        var node = await cluster.StartAsync(0);
        var tenant = await node.Api().Tenants.CreateAsync("orders");
        await tenant.GuardAsync("a/", "lock");
        await tenant.GuardAsync("{b}/", "{b}lock");
        Assert.Contains(
            "'a/...' of tenant",
            (await Assert.ThrowsAsync<ArgumentException>(() => node.Api().Tenants.AlterAsync("orders", s => s with { Partitions = 3 }))).Message,
            StringComparison.Ordinal);
        await tenant.UnguardAsync("a/");
        await node.Api().Tenants.AlterAsync("orders", s => s with { Partitions = 3 });
        await Wait.UntilAsync(async () => (await node.Api().Tenants.DescribeAsync("orders")).Groups.Count >= 3);
        Assert.Equal([new GuardDescription("{b}/", "{b}lock")], await tenant.ListGuardsAsync());
        await Assert.ThrowsAsync<StaleFencingTokenException>(() => tenant.PutAsync("{b}/1", "x").AsTask());
        Assert.True(await tenant.UnguardAsync("{b}/"));
        await tenant.PutAsync("{b}/1", "x");
    }

    /// <summary>
    /// Otherwise one of the two partitions would have guarded keys without their lock, and these keys could not be changed any more.
    /// </summary>
    [Fact]
    public async Task After_a_request_for_more_partitions_a_guard_needs_the_tag_of_its_lock()
    {
        using var groups = new SeparateGroups(3);
        var tenants = OnNode(groups);
        var tenant = await tenants.CreateAsync("orders");
        await tenants.AlterAsync("orders", s => s with { Partitions = 2 });
        Assert.Contains(
            "the same {tag}", (await Assert.ThrowsAsync<ArgumentException>(() => tenant.GuardAsync("a/", "lock"))).Message, StringComparison.Ordinal);
        await tenant.GuardAsync("{b}/", "{b}lock");
        await DivideAsync(groups, tenants);
        Assert.Equal(2, (await tenants.DescribeAsync("orders")).Groups.Count);
        for (var i = 0; i < 20; i++)
            await tenant.PutAsync($"a/{i}", "x");
        await Assert.ThrowsAsync<StaleFencingTokenException>(() => tenant.PutAsync("{b}/1", "x").AsTask());
    }

    /// <summary>AlterAsync looks for such guards before it changes the record. Here, the guard escapes that check.</summary>
    [Fact]
    public async Task A_guard_set_just_before_a_division_cancels_the_division()
    {
        using var groups = new SeparateGroups(3);
        var tenants = OnNode(groups);
        var tenant = await tenants.CreateAsync("orders");
        await tenant.GuardAsync("a/", "lock");
        var asked = 0;
        await tenants.AlterAsync("orders", s => s with { Partitions = ++asked == 1 ? 1 : 2 });
        await DivideAsync(groups, tenants);
        var description = await tenants.DescribeAsync("orders");
        Assert.Equal((1, 1), (description.Groups.Count, description.Settings.Partitions));
        await tenant.GuardAsync("b/", "lock");
        await using var held = await tenant.LockAsync("lock");
        for (var i = 0; i < 20; i++)
            await tenant.PutAsync($"a/{i}", "x", new WriteOptions { Lock = held });
    }

    /// <summary>
    /// A node reads the tenant's record, another node requests more partitions, and then the first node sends its old record to the group.
    /// </summary>
    [Fact]
    public async Task An_outdated_change_of_limits_allows_no_guard_that_a_division_would_separate_from_its_lock()
    {
        using var groups = new SeparateGroups(3);
        var tenants = OnNode(groups);
        var tenant = await tenants.CreateAsync("orders");
        var heldUp = new HeldUpExecutor(groups);
        var (isLate, guarded) = (false, (Task?)null);
        heldUp.Before = operation =>
        {
            if (isLate)
                return () => Task.WhenAny(guarded ??= tenant.GuardAsync("a/", "lock"));
            isLate = CommandEnvelope.Kind(operation.Command.Span) == CommandKind.SetPartition;
            return isLate ? () => tenants.AlterAsync("orders", s => s with { Partitions = 2 }) : null;
        };
        await OnNode(heldUp).AlterAsync("orders", s => s with { MaxKeys = 100 });
        Assert.Contains("the same {tag}", (await Assert.ThrowsAsync<ArgumentException>(() => guarded!)).Message, StringComparison.Ordinal);
    }

    [Fact]
    public void An_invalid_lock_token_is_refused()
    {
        Assert.Throws<ArgumentOutOfRangeException>(() => new WriteOptions { Lock = new LockToken("orders", 0) });
        Assert.Throws<ArgumentOutOfRangeException>(() => new WriteOptions { Lock = new LockToken("", 1) });
        HeldLock? none = null;
        Assert.Throws<ArgumentNullException>(() => new WriteOptions { Lock = none! });
    }

    private static TenantDirectory OnNode(IOperationExecutor groups) => new(groups, static () => Ring, new CommandLimits(), TimeSpan.FromSeconds(5));

    private static async Task DivideAsync(SeparateGroups groups, TenantDirectory tenants)
    {
        await tenants.Parts.Splits.TryBeginSplitsAsync([], 1, default);
        await tenants.EndMovesAsync(groups);
    }
}
