using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Placement;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting;
using RaftKv.Hosting.Locks;
using RaftKv.Hosting.Tenants;
using RaftKv.Hosting.Watches;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Harness.Wait;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Calls on a node whose router has not heard of the latest change of the tenant.</summary>
public sealed class LaggingRouterTests : IDisposable
{
    private static readonly HashRing Ring = new([new(1), new(2)], virtualNodes: 16);
    private static readonly string[] Keys = [.. Enumerable.Range(0, 16).Select(i => $"k{i}")];

    private readonly SeparateGroups _groups = new(2);
    private readonly TenantDirectory _tenants;

    public LaggingRouterTests()
    {
        for (var group = 0u; group <= 2; group++)
            _groups[group].FeatureLevel = FeatureLevel.Current;
        _tenants = OnNode(_groups);
    }

    public void Dispose() => _groups.Dispose();

    [Fact]
    public async Task Only_the_client_that_could_not_create_a_tenant_is_told_why()
    {
        var creator = _tenants.OpenOrCreate("refused", new TenantSettings { Partitions = 2, MaxKeys = 1 });
        for (var i = 0; i < 2; i++)
        {
            await Assert.ThrowsAsync<UnknownTenantException>(() => _tenants.Open("refused").GetAsync("k").AsTask());
            var failure = await Assert.ThrowsAsync<UnavailableException>(() => creator.PutAsync("k", "v").AsTask());
            Assert.Matches("refused could not be created", failure.Message);
        }

        await _tenants.CreateAsync("refused");
        await creator.PutAsync("k", "v");
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_watch_begins_in_the_tenant_that_has_the_name_now(bool hasPosition)
    {
        await CreateAsync(2);
        var lagging = await OpenElsewhereAsync();
        var tenant = await CreateAsync(3);
        var from = hasPosition ? (await tenant.WatchAsync().FirstAsync()).Position : null;
        await using var batches = lagging.WatchAsync("", new WatchOptions { From = from }).GetAsyncEnumerator();
        await batches.MoveNextAsync();
        await tenant.PutAsync("k", "v");
        while (batches.Current.Changes.Count == 0)
            await batches.MoveNextAsync().AsTask().WaitAsync(Patience);
        Assert.Equal("k", Assert.Single(batches.Current.Changes).Name);
    }

    [Fact]
    public async Task The_signal_of_a_key_follows_a_split_and_needs_no_other_partition()
    {
        var tenant = await CreateAsync(2);
        await using var signal = new KeySignal((await OpenElsewhereAsync()).Client, [.. "k"u8], default);
        await tenant.GetAsync("k");
        var other = tenant.Client.Keys.Layout!.Partitions.Single(p => p.Number != tenant.Client.RouteOf("k"u8).Partition).Number;
        for (var group = 1u; group <= 2; group++)
        {
            _groups[group].Fault = o => CommandEnvelope.Kind(o.Command.Span) == CommandKind.Watch && o.HasRouter && o.Route.Partition == other
                ? (OperationStatus.Unavailable, "no leader") : null;
        }

        await signal.WaitAsync().WaitAsync(Patience);
        await SplitAsync(4);
        await tenant.PutAsync("k", "1");
        await signal.WaitAsync().WaitAsync(Patience);
        await tenant.PutAsync("k", "2");
        await signal.WaitAsync().WaitAsync(Patience);
        Assert.False(signal.HasLostChanges);
    }

    [Theory]
    [InlineData("a")]
    [InlineData("b")]
    [InlineData("c")]
    [InlineData("d")]
    public async Task A_lost_lock_takes_precedence_over_a_refusal_if_a_split_has_separated_it_from_the_key(string name)
    {
        var tenant = await CreateAsync(1);
        var lost = new LockToken(name, (await tenant.AcquireLockAsync(name, "me")).FencingToken);
        await tenant.ReleaseLockAsync(name, "me");
        var nodes = await Task.WhenAll(Keys.Select(_ => OpenElsewhereAsync()));
        await SplitAsync(2);
        foreach (var (key, lagging) in Keys.Zip(nodes))
        {
            await tenant.PutAsync(key, "no number");
            await Assert.ThrowsAsync<StaleFencingTokenException>(() => lagging.IncrementAsync(key, 1, new WriteOptions { Lock = lost }).AsTask());
        }
    }

    [Fact]
    public async Task A_command_whose_keys_a_split_has_separated_is_refused_as_on_any_node()
    {
        await CreateAsync(1);
        var lagging = await OpenElsewhereAsync();
        await SplitAsync(2);
        await Assert.ThrowsAsync<ArgumentException>(() => lagging.ExecuteAsync("c", Keys).AsTask());
        await Assert.ThrowsAsync<ArgumentException>(() => lagging.ExecuteAsync("c", Keys).AsTask());
    }

    [Fact]
    public async Task The_partitions_of_a_dropped_tenant_do_not_refuse_a_command()
    {
        await CreateAsync(2);
        var lagging = await OpenElsewhereAsync();
        await CreateAsync(1);
        // These groups have no custom commands.
        for (var group = 1u; group <= 2; group++)
            _groups[group].Fault = static o => o.Kind == OperationKind.Write ? (OperationStatus.OutcomeUnknown, "it has arrived") : null;
        await Assert.ThrowsAsync<OutcomeUnknownException>(() => lagging.ExecuteAsync("c", Keys).AsTask());
    }

    [Fact]
    public async Task Queues_are_counted_at_the_time_of_the_group_that_has_them()
    {
        var tenant = await CreateAsync(1);
        var lagging = await OpenElsewhereAsync();
        var former = lagging.Client.RouteOf([]).Group;
        await _tenants.BeginMoveAsync("orders", 0, 3 - former);
        await _tenants.EndMovesAsync(_groups);
        await tenant.Queue("q").EnqueueAsync("m", new() { Delay = TimeSpan.FromHours(1) });
        _groups[former].Time = _groups.TimeOf(former).Now + (long)TimeSpan.FromDays(1).TotalMilliseconds;
        Assert.Equal(1, (await lagging.ListQueuesAsync().SingleAsync()).NotDue);
    }

    private static TenantDirectory OnNode(IOperationExecutor groups) => new(groups, static () => Ring, new CommandLimits(), Patience);

    private async Task<Tenant> CreateAsync(int partitions)
    {
        await _tenants.DropAsync("orders");
        return await _tenants.CreateAsync("orders", new TenantSettings { Partitions = partitions });
    }

    private async Task<Tenant> OpenElsewhereAsync()
    {
        var tenant = OnNode(_groups).Open("orders");
        await tenant.GetAsync("k");
        return tenant;
    }

    private async Task SplitAsync(int partitions)
    {
        await _tenants.AlterAsync("orders", s => s with { Partitions = partitions });
        for (var i = 0; i < partitions / 2; i++)
        {
            await _tenants.Parts.Splits.TryBeginSplitsAsync([], 1, default);
            await _tenants.EndMovesAsync(_groups);
        }

        Assert.Equal(partitions, (await _tenants.DescribeAsync("orders")).Groups.Count);
    }
}
