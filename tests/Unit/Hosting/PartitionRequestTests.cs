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

/// <summary>Calls that visit all partitions, with splits before each of their requests in turn.</summary>
public sealed class PartitionRequestTests
{
    private static readonly HashRing Ring = new([new(1), new(2)], virtualNodes: 16);
    private static readonly string[] Names = [.. Enumerable.Range(10, 30).Select(i => $"{{{i}}}")];

    [Fact]
    public Task A_scan_lists_each_key_once_and_in_order() => SplitAtEachRequestAsync(
        CommandKind.Scan,
        (tenant, name) => tenant.PutAsync(name, "v").AsTask(),
        async tenant => Assert.Equal(Names, await tenant.ScanAsync("", new ScanOptions { PageSize = 4 }).Select(e => e.Name).ToListAsync()));

    [Fact]
    public Task A_reverse_scan_lists_each_key_once_and_in_order() => SplitAtEachRequestAsync(
        CommandKind.Scan,
        (tenant, name) => tenant.PutAsync(name, "v").AsTask(),
        async tenant => Assert.Equal(
            Enumerable.Reverse(Names),
            await tenant.ScanAsync(KeyRange.All, new() { PageSize = 4, Reverse = true }).Select(e => e.Name).ToListAsync()));

    /// <summary>The first tag has more keys than one read counts.</summary>
    [Fact]
    public Task Each_key_counts_once() => SplitAtEachRequestAsync(
        CommandKind.CountRange,
        (tenant, name) => RangeTests.FillAsync(tenant, name, name == Names[0] ? 10_001 : 1),
        async tenant => Assert.Equal(10_000 + Names.Length, await tenant.CountAsync(KeyRange.All)));

    [Fact]
    public Task Each_key_is_deleted_once() => SplitAtEachRequestAsync(
        CommandKind.Scan,
        (tenant, name) => RangeTests.FillAsync(tenant, name, 20),
        async tenant => Assert.Equal((600L, 0L), (await tenant.DeleteRangeAsync(KeyRange.All), await tenant.CountAsync(KeyRange.All))));

    [Fact]
    public async Task Ranges_follow_a_partition_that_moves_before_every_third_request()
    {
        using var groups = CreateGroups();
        var tenants = OnNode(groups);
        var keys = await RangeTests.FillAsync(await tenants.CreateAsync("orders", new TenantSettings { Partitions = 1 }), "k", 600);
        var requests = 0;
        var heldUp = new HeldUpExecutor(groups)
        {
            Before = operation => operation.Group != 0 && IsOfRange(CommandEnvelope.Kind(operation.Command.Span)) && ++requests % 3 == 0
                ? MoveAsync : null,
        };
        var tenant = OnNode(heldUp).Open("orders");
        var scan = tenant.ScanAsync(KeyRange.All, new() { PageSize = 150, Reverse = true });
        Assert.Equal(Enumerable.Reverse(keys), await scan.Select(e => e.Name).ToListAsync());
        for (var i = 0; i < 3; i++)
            Assert.Equal(600, await tenant.CountAsync(KeyRange.All));
        Assert.Equal((600L, 0L), (await tenant.DeleteRangeAsync(KeyRange.All), await tenant.CountAsync(KeyRange.All)));

        static bool IsOfRange(CommandKind kind) => kind is CommandKind.Scan or CommandKind.CountRange or CommandKind.Batch;

        async Task MoveAsync()
        {
            await tenants.BeginMoveAsync("orders", 0, (await tenants.DescribeAsync("orders")).Groups[0] == 1 ? 2u : 1u);
            await tenants.EndMovesAsync(groups);
        }
    }

    [Fact]
    public async Task A_deletion_spares_a_lock_that_has_replaced_a_listed_key()
    {
        using var groups = CreateGroups();
        var tenant = await OnNode(groups).CreateAsync("orders", new TenantSettings { Partitions = 1 });
        await RangeTests.FillAsync(tenant, "k", 2);
        var heldUp = new HeldUpExecutor(groups) { Before = operation => operation.Kind == OperationKind.Write ? ReplaceAsync : null };
        Assert.Equal(1, await OnNode(heldUp).Open("orders").DeleteRangeAsync(KeyRange.All));
        Assert.Single(await tenant.ListLocksAsync().ToListAsync());

        async Task ReplaceAsync()
        {
            await tenant.DeleteAsync("k000");
            await tenant.AcquireLockAsync("k000", "me", new LockOptions { TimeToLive = TimeSpan.FromHours(1) });
        }
    }

    [Fact]
    public Task Each_lock_is_listed_once() => SplitAtEachRequestAsync(
        CommandKind.Scan,
        (tenant, name) => tenant.AcquireLockAsync(name, "me", new LockOptions { TimeToLive = TimeSpan.FromHours(1) }),
        async tenant => Assert.Equal(Names, await tenant.ListLocksAsync().Select(l => l.Name).ToListAsync()));

    [Fact]
    public Task Each_queue_is_listed_once() => SplitAtEachRequestAsync(
        CommandKind.QueueList,
        async (tenant, name) => await tenant.Queue(name).EnqueueAsync("m"),
        async tenant => Assert.Equal(Names, await tenant.ListQueuesAsync().Select(q => $"{{{q.Name}}}").ToListAsync()));

    [Fact]
    public Task Each_guard_is_listed_once() => SplitAtEachRequestAsync(
        CommandKind.ListGuards,
        (tenant, name) => tenant.GuardAsync(name, $"lock{name}"),
        async tenant => Assert.Equal(Names, (await tenant.ListGuardsAsync()).Select(g => g.Prefix)));

    [Fact]
    public Task A_guard_is_removed_from_both_halves() => SplitAtEachRequestAsync(
        CommandKind.SetGuard,
        (tenant, name) => tenant.GuardAsync(name, $"lock{name}"),
        async tenant =>
        {
            Assert.True(await tenant.UnguardAsync(Names[0]));
            Assert.False(await tenant.UnguardAsync(Names[0]));
        });

    private static SeparateGroups CreateGroups()
    {
        var groups = new SeparateGroups(2);
        for (var group = 0u; group <= 2; group++)
            groups[group].FeatureLevel = FeatureLevel.Current;
        return groups;
    }

    private static TenantDirectory OnNode(IOperationExecutor groups) => new(groups, static () => Ring, new CommandLimits(), TimeSpan.FromMinutes(1));

    private static async Task SplitAtEachRequestAsync(CommandKind kind, Func<Tenant, string, Task> add, Func<Tenant, Task> check)
    {
        for (var splitAt = 1; ; splitAt++)
        {
            using var groups = CreateGroups();
            var tenants = OnNode(groups);
            var tenant = await tenants.CreateAsync("orders", new TenantSettings { Partitions = 2 });
            foreach (var name in Names)
                await add(tenant, name);
            var requests = 0;
            var heldUp = new HeldUpExecutor(groups)
            {
                Before = operation => CommandEnvelope.Kind(operation.Command.Span) == kind && ++requests == splitAt ? SplitAsync : null,
            };
            await check(OnNode(heldUp).Open("orders")).WaitAsync(TimeSpan.FromMinutes(1));
            if (requests < splitAt)
            {
                Assert.True(requests >= 2, "the call has not asked both partitions");
                return;
            }

            Assert.Equal(4, (await tenants.DescribeAsync("orders")).Groups.Count);

            async Task SplitAsync()
            {
                await tenants.AlterAsync("orders", s => s with { Partitions = 4 });
                for (var i = 0; i < 2; i++)
                {
                    await tenants.Parts.Splits.TryBeginSplitsAsync([], 1, default);
                    await tenants.EndMovesAsync(groups);
                }
            }
        }
    }
}
