using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.State;
using RaftKv.Hosting;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Tenants;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>The readiness of a node before the first round of its keepers.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class SingleNodeStartTests : IDisposable
{
    private readonly string _directory = Directory.CreateTempSubdirectory("raftkv-single-").FullName;

    private RaftKvOptions Options => new() { DataDirectory = _directory, RequestTimeout = TimeSpan.FromMinutes(1) };

    public void Dispose() => Directory.Delete(_directory, recursive: true);

    [Fact]
    public async Task A_new_node_is_ready_without_a_round_and_has_its_level()
    {
        await using var node = await StartReadyAsync(attempt => new() { DataDirectory = Path.Combine(_directory, $"{attempt}") });
        Assert.All(node.Runtime.Views, view => Assert.Equal(FeatureLevel.Current, view.FeatureLevel));
        Assert.Equal(FeatureLevel.Current, node.Describe().FeatureLevel);
    }

    [Fact]
    public async Task A_chosen_replication_factor_is_stored_when_a_new_node_is_ready()
    {
        await using var node = await StartReadyAsync(i => new() { DataDirectory = Path.Combine(_directory, $"{i}"), ReplicationFactor = 5 });
        Assert.Equal(5, (await node.Groups.ReadLocalAsync(CancellationToken.None))?.ReplicationFactor);
    }

    [Fact]
    public async Task A_restarted_node_is_ready_without_a_round_and_has_its_level_quota_and_data()
    {
        await using (var first = await RaftKvNode.StartAsync(Options))
        {
            await first.DefaultTenant.PutAsync("k", "v");
            await first.Tenants.AlterAsync("default", s => s with { MaxOperationsPerSecond = 7 });
        }

        await using var node = await StartReadyAsync(_ => Options);
        Assert.Equal(FeatureLevel.Current, node.Describe().FeatureLevel);
        Assert.True(node.Limiters.Acquire("default").LimitsOperations);
        Assert.Equal("v", (await node.DefaultTenant.GetAsync("k"))?.Text);
    }

    [Fact]
    public async Task A_quota_of_only_connections_holds_when_a_restarted_node_is_ready()
    {
        await using (var first = await RaftKvNode.StartAsync(Options))
            await first.Tenants.AlterAsync("default", s => s with { MaxConnections = 1 });

        await using var node = await StartReadyAsync(_ => Options);
        var limiter = node.Limiters.Acquire("default");
        Assert.Null(limiter.TryAddConnection());
        Assert.NotNull(limiter.TryAddConnection());
    }

    [Fact]
    public async Task A_node_whose_tenant_has_several_partitions_becomes_ready_in_the_rounds()
    {
        await using (var first = await RaftKvNode.StartAsync(Options))
            await first.Tenants.CreateAsync("orders", new TenantSettings { Partitions = 2 });

        await using var node = await RaftKvNode.StartAsync(Options);
        Assert.False(await node.Running.RoundsScheduled);
        await node.FirstReady.WaitAsync(Options.RequestTimeout);
    }

    [Fact]
    public async Task A_node_with_an_unfinished_change_of_a_tenant_becomes_ready_in_the_rounds()
    {
        var change = new TenantChange("orders", 7, []);
        await using (var first = new RaftKvNode(Options, new ClockWithoutRounds()))
        {
            await first.Lifecycle.OpenAsync(NullLoggerFactory.Instance, CancellationToken.None);
            await first.Parts.Catalogue.TryWriteAsync(new CatalogueUpdate().Put(change.Key, change.Write()), CancellationToken.None);
        }

        await using var node = await RaftKvNode.StartAsync(Options);
        Assert.False(await node.Running.RoundsScheduled);
        await node.FirstReady.WaitAsync(Options.RequestTimeout);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_node_that_has_not_adopted_a_change_of_groups_or_members_becomes_ready_in_the_rounds(bool isOfGroups)
    {
        await using (var first = new RaftKvNode(Options, new ClockWithoutRounds()))
        {
            await first.Lifecycle.OpenAsync(NullLoggerFactory.Instance, CancellationToken.None);
            if (isOfGroups)
                await first.Groups.ChangeAsync(map => map.WithReplicationFactor(5), CancellationToken.None);
            else
                await first.Parts.Members.Records.ChangeAsync(record => record with { }, CancellationToken.None);
        }

        await using var node = await RaftKvNode.StartAsync(Options);
        Assert.False(await node.Running.RoundsScheduled);
        await node.FirstReady.WaitAsync(Options.RequestTimeout);
    }

    /// <summary>A start that an overloaded machine delays takes the ordinary way, so it is repeated.</summary>
    private static async Task<RaftKvNode> StartReadyAsync(Func<int, RaftKvOptions> options)
    {
        for (var attempt = 0; ; attempt++)
        {
            var node = await RaftKvNode.StartAsync(options(attempt));
            if (await node.Running.RoundsScheduled && node.FirstReady.IsCompleted)
                return node;
            // The rounds finish what the previous stop has interrupted.
            await node.FirstReady.WaitAsync(TimeSpan.FromMinutes(1));
            await node.DisposeAsync();
            Assert.True(attempt < 50, "no start was ready before its first round");
        }
    }

    /// <summary>Lets no round begin.</summary>
    private sealed class ClockWithoutRounds : ClientClock
    {
        public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period) =>
            base.CreateTimer(state is RoundTimer ? Ignore : callback, state, dueTime, period);

        private static void Ignore(object? state)
        {
        }
    }
}
