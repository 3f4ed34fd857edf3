using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Placement;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Partitions;
using RaftKv.Hosting;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Tenants;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.State;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>The shares of a quota. Each tenant has three databases of two partitions.</summary>
public sealed class DatabaseQuotaTests : IDisposable
{
    private static readonly KeeperRound Changed = new(0, IsLeader: true, HasCatalogueChanged: true);

    private readonly MemoryExecutor _executor = new() { FeatureLevel = FeatureLevel.Current, Time = 1_000_000 };
    private readonly TenantDirectory _tenants;
    private readonly DatabaseQuotas _quotas;
    private HashRing _ring = new([new(1)], virtualNodes: 16);

    public DatabaseQuotaTests()
    {
        _tenants = new TenantDirectory(_executor, () => _ring, new CommandLimits(), TimeSpan.FromMinutes(2));
        _quotas = new DatabaseQuotas(_tenants.Parts.Databases);
    }

    public void Dispose() => _executor.Dispose();

    [Theory]
    [InlineData(QuotaKind.Keys, 1)]
    [InlineData(QuotaKind.Bytes, 10)]
    [InlineData(QuotaKind.Elements, 200)]
    public async Task Each_partition_of_each_tenant_gets_its_share_of_what_all_other_databases_leave(QuotaKind kind, long unit)
    {
        var settings = kind switch
        {
            QuotaKind.Keys => new TenantSettings { MaxKeys = 20 * unit },
            QuotaKind.Bytes => new TenantSettings { MaxBytes = 20 * unit },
            _ => new TenantSettings { MaxElements = 20 * unit },
        };
        var (free, first, second) = (await CreateAsync("a", new()), await CreateAsync("b", settings), await CreateAsync("c", settings));
        await _quotas.ReconcileAsync(Changed, default);
        for (var i = 0; i < first.Count; i++)
        {
            for (var key = 0; key <= i / 2; key++)
                await WriteAsync(first[i], Unit(key));
        }

        await WriteAsync(second[3], Unit(0));
        await WriteAsync(second[3], Unit(1));
        await _quotas.ReconcileAsync(default, default);
        Assert.Equal([0, 0, 0, 0, 0, 0], Shares(free));
        Assert.Equal([5, 5, 6, 6, 7, 7], Shares(first));
        Assert.Equal([9, 9, 10, 10, 9, 9], Shares(second));

        await WriteAsync(second[3], HashDriver.Delete("0"));
        await WriteAsync(second[3], HashDriver.Delete("1"));
        await _quotas.ReconcileAsync(default, default);
        Assert.Equal([10, 10, 10, 10, 10, 10], Shares(second));
        Assert.Equal([4, 4], Shares(await AddDatabaseAsync("b", first[0].Partition, 3)));

        Action<PooledBuffer> Unit(int key) => kind == QuotaKind.Elements ? HashDriver.Put($"{key}", HashDriver.Numbered(200)) : Put(key, 10);

        IEnumerable<double> Shares(IEnumerable<PartitionRoute> routes) => routes.Select(route => (double)QuotaOf(route).LimitOf(kind) / unit);
    }

    [Fact]
    public async Task A_share_is_sent_after_a_change_of_more_than_one_percent_or_of_the_catalogue()
    {
        await _quotas.ReconcileAsync(Changed, default);
        Assert.Equal((false, true), (_quotas.IsDue(default), _quotas.IsDue(Changed)));
        var routes = await CreateAsync("a", new() { MaxBytes = 2000 });
        await _quotas.ReconcileAsync(Changed, default);
        foreach (var (used, round, share) in new[] { (20, default, 1000), (22, default, 989), (24, default, 989), (24, Changed, 988) })
        {
            await WriteAsync(routes[0], Put(0, used));
            await _quotas.ReconcileAsync(round, default);
            Assert.Equal((share, true), (QuotaOf(routes[5]).MaxBytes, _quotas.IsDue(default)));
        }

        await _tenants.AlterAsync("a", settings => settings with { MaxBytes = 0, MaxValueBytes = 7 });
        await _quotas.ReconcileAsync(Changed, default);
        Assert.All(routes, route => Assert.True(QuotaOf(route) is { MaxBytes: 0, MaxValueBytes: 7 }));
        Assert.False(_quotas.IsDue(default));
    }

    [Theory]
    [InlineData(CommandKind.Usage)]
    [InlineData(CommandKind.SetPartition)]
    public async Task A_failed_round_is_repeated(CommandKind failing)
    {
        var routes = await CreateAsync("a", new() { MaxBytes = 100 });
        await WriteAsync(routes[0], Put(0, 20));
        Fail(operation => operation.Route == routes[3] && CommandEnvelope.Kind(operation.Command.Span) == failing);
        await _quotas.ReconcileAsync(Changed, default);
        Assert.Equal((true, 50), (_quotas.IsDue(default), QuotaOf(routes[3]).MaxBytes));
        _executor.Fault = null;
        await _quotas.ReconcileAsync(default, default);
        Assert.Equal([50, 50, 40, 40, 40, 40], routes.Select(route => QuotaOf(route).MaxBytes));
    }

    [Theory]
    [InlineData(1, 50, 40)]
    [InlineData(2, 40, 50)]
    public async Task A_group_without_a_leader_does_not_stop_the_quotas_of_other_tenants(uint group, long firstShare, long secondShare)
    {
        var first = await CreateAsync("a", new() { MaxBytes = 100 });
        _ring = new([new(2)], virtualNodes: 16);
        var second = await CreateAsync("b", new() { MaxBytes = 100 });
        await WriteAsync(first[0], Put(0, 20));
        await WriteAsync(second[0], Put(0, 20));
        _executor.LeaderlessGroup = group;
        Fail(operation => operation.Group == group);
        await _quotas.ReconcileAsync(Changed, default);
        Assert.Equal((firstShare, secondShare), (QuotaOf(first[5]).MaxBytes, QuotaOf(second[5]).MaxBytes));
        _executor.Fault = null;
        await _quotas.ReconcileAsync(default, default);
        Assert.Equal((40, 40), (QuotaOf(first[5]).MaxBytes, QuotaOf(second[5]).MaxBytes));
    }

    [Theory]
    [InlineData(0, 5, 0)]
    [InlineData(5, 3, 2)]
    [InlineData(5, 5, 1)]
    [InlineData(5, 9, 1)]
    public void A_used_up_quota_does_not_become_no_limit(long quota, long others, long remainder) =>
        Assert.Equal(remainder, TenantRules.RemainderOf(quota, others));

    [Theory]
    [InlineData(0, 40, 9)]
    [InlineData(1, 20, 5)]
    [InlineData(2, 10, 3)]
    public void Each_division_halves_a_share_and_rounds_it_up(int divisions, long bytes, long keys)
    {
        var record = new TenantRecord
        {
            Id = 1, InitialPartitionCount = 3, Partitions = [new(1, 1, 1), new(2, 1, 2), new(3, 1, 2), new(4, 1), new(5, 1)],
            MaxBytes = 120, MaxKeys = 25, MaxElements = 3, MaxValueBytes = 70,
        };
        Assert.Equal(new PartitionQuota(bytes, keys, 70, GuardsNeedTags: true) { MaxElements = 1 }, record.QuotaOf(new(1, 1, divisions)));
    }

    [Fact]
    public void Each_quota_needs_one_unit_for_each_partition_and_the_default_tenant_has_none()
    {
        var record = TenantRecord.CreateDefault() with { Id = 1 };
        foreach (var settings in new TenantSettings[] { new() { MaxBytes = 3 }, new() { MaxKeys = 3 }, new() { MaxElements = 3 } })
        {
            Assert.Equal(settings, TenantRules.SettingsOf(TenantRules.Apply(record, settings with { Partitions = 3 })));
            Assert.Throws<ArgumentException>(() => TenantRules.Apply(record, settings with { Partitions = 4 }));
            Assert.Throws<ArgumentException>(() => TenantRules.Apply(TenantRecord.CreateDefault(), settings));
        }

        Assert.Throws<ArgumentException>(() => TenantRules.Apply(TenantRecord.CreateDefault(), new() { MaxValueBytes = 1 }));
    }

    private static Action<PooledBuffer> Put(int key, int bytes) => into => PutCommand.Encode(into, HashDriver.Bytes($"{key}"), new byte[bytes - 1]);

    private void Fail(Predicate<Operation> fails) =>
        _executor.Fault = operation => fails(operation) ? (OperationStatus.Unavailable, "the group has no leader") : null;

    private PartitionQuota QuotaOf(PartitionRoute route)
    {
        var partitions = new PartitionTable();
        partitions.Load(_executor.State);
        return partitions.FindServed(route.Partition)!.Quota;
    }

    private async Task WriteAsync(PartitionRoute route, Action<PooledBuffer> encode) =>
        Assert.Equal(ResultStatus.Ok, (await _tenants.Parts.Requests.SendAsync(route, OperationKind.Write, encode, default)).Status);

    private async Task<List<PartitionRoute>> CreateAsync(string name, TenantSettings settings)
    {
        await _tenants.CreateAsync(name, settings with { Partitions = 2 });
        var own = await ReadRoutesAsync(name);
        return [.. own, .. await AddDatabaseAsync(name, own[0].Partition, 1), .. await AddDatabaseAsync(name, own[0].Partition, 2)];
    }

    private async Task<List<PartitionRoute>> AddDatabaseAsync(string tenant, uint id, int number)
    {
        var name = TenantDatabase.NameOf(tenant, id, number);
        Assert.Null(await _tenants.Parts.Databases.TryCreateAsync(name, number));
        return await ReadRoutesAsync(name);
    }

    private async Task<List<PartitionRoute>> ReadRoutesAsync(string name) =>
        [.. (await _tenants.Parts.Catalogue.FindTenantAsync(name, default))!.Partitions.Select(partition => partition.Route)];
}
