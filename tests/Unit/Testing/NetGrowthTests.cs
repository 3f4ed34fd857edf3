using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Partitions;
using RaftKv.Engine.State.Transactions;
using RaftKv.Hosting;
using RaftKv.Hosting.Tenants;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.State;
using RaftKv.Tests.Unit.State;
using Xunit;

namespace RaftKv.Tests.Unit.Testing;

/// <summary>Transactions at the quotas of keys, bytes and elements.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class NetGrowthTests
{
    public static TheoryData<int, int, bool> Layouts =>
        new() { { 1, 1, false }, { 1, 4, false }, { 3, 4, false }, { 1, 4, true }, { 3, 4, true } };

    [Theory]
    [MemberData(nameof(Layouts))]
    public async Task Random_transactions_pass_if_they_fit_or_add_nothing(int groups, int partitions, bool isRemote)
    {
        await using var cluster = await TestCluster.StartAsync(1, o => o.Groups = groups);
        var tenant = await CreateAsync(cluster, new() { Partitions = partitions, MaxKeys = 3 * partitions, MaxBytes = 36 * partitions }, isRemote);
        var (random, model, outcomes) = (new Random(7), new Dictionary<string, string>(), new List<bool>());
        for (var i = 0; i < 150; i++)
        {
            var after = new Dictionary<string, string>(model);
            using var batch = tenant.CreateBatch();
            for (var puts = random.Next(1, 4); puts > 0; puts--)
                batch.Put($"{i}/{puts}", after[$"{i}/{puts}"] = new string('v', random.Next(14)));
            foreach (var key in model.Keys.OrderBy(_ => random.Next()).Take(random.Next(3)))
            {
                batch.Delete(key);
                after.Remove(key);
            }

            var failure = await Record.ExceptionAsync(() => tenant.BatchAsync(batch).AsTask());
            Assert.True(failure is null or QuotaExceededException { Limit: 3 or 36 }, $"{failure}");
            var (keys, bytes) = (Judge(after, 3, _ => 1), Judge(after, 36, pair => pair.Key.Length + pair.Value.Length));
            Assert.True(failure is null ? keys != false && bytes != false : keys != true || bytes != true, $"step {i}: {failure}");
            outcomes.Add(failure is null);
            model = failure is null ? after : model;
            Assert.Equal(model.Count, await tenant.CountAsync(KeyRange.All));
        }

        Assert.InRange(outcomes.Count(passed => passed), 20, 130);

        // Null if only the partitions of one group make up for each other, which may pass.
        bool? Judge(Dictionary<string, string> after, long share, Func<KeyValuePair<string, string>, long> size)
        {
            var parts = Enumerable.Range(0, partitions).Select(tenant.Client.Keys.RouteOfPartition).Select(route => (route.Group,
                Before: model.Where(p => RouteOf(tenant, p.Key) == route).Sum(size),
                After: after.Where(p => RouteOf(tenant, p.Key) == route).Sum(size)));
            return Passes([.. parts]) ? true : parts.GroupBy(p => p.Group).All(group => Passes([.. group])) ? null : false;

            bool Passes(List<(uint Group, long Before, long After)> some) => some.TrueForAll(p => p.After <= Math.Max(share, p.Before))
                || (some.Sum(p => p.After - p.Before) <= 0 && some.Sum(p => Math.Max(p.After, 2 * share) - Math.Max(p.Before, 2 * share)) <= 0);
        }
    }

    [Theory]
    [MemberData(nameof(Layouts))]
    public async Task A_tenant_far_above_its_quotas_shrinks_with_new_messages_and_elements(int groups, int partitions, bool isRemote)
    {
        await using var cluster = await TestCluster.StartAsync(1, o => o.Groups = groups);
        var tenant = await CreateAsync(cluster, new() { Partitions = partitions }, isRemote);
        await Hosting.RangeTests.FillAsync(tenant, "k", 80);
        await MoveAsync("none", "h0", 1_000);
        await cluster.Nodes[0].Node.Tenants.AlterAsync("a", s => s with { MaxElements = 600 });
        var refusal = await Assert.ThrowsAsync<QuotaExceededException>(() => MoveAsync("h0", "h1", 1_001));
        Assert.Equal(TenantQuota.Elements, refusal.Quota);
        await cluster.Nodes[0].Node.Tenants.AlterAsync("a", s => s with { MaxKeys = 4, MaxBytes = 40 });
        for (var i = 0; i < 4; i++)
        {
            await MoveAsync($"h{i}", $"h{i + 1}", 1_000);
            await Assert.ThrowsAsync<QuotaExceededException>(() => tenant.Queue($"q{i}").EnqueueAsync("gone").AsTask());
        }

        await tenant.TransactAsync(async tx =>
        {
            for (var i = 0; i < 4; i++)
                await tenant.Queue($"q{i}").In(tx).EnqueueAsync("gone");
            tx.Delete("h4");
            await tx.DeleteRangeAsync(KeyRange.Prefix("k"));
        });
        Assert.Equal(4, await tenant.CountAsync(KeyRange.All));

        Task MoveAsync(string from, string to, int fields) => tenant.TransactAsync(async tx =>
        {
            for (var i = 0; i < fields; i++)
                await tenant.Hash(to).In(tx).PutAsync($"{i}", "");
            tx.Delete(from);
        });
    }

    [Fact]
    public async Task Conflicting_transactions_of_a_full_tenant_take_effect_once_through_a_failover()
    {
        await using var cluster = await TestCluster.StartAsync(3, o => (o.Groups, o.RequestTimeout) = (3, Wait.Patience));
        var tenant = await CreateAsync(cluster, new() { Partitions = 4 }, isRemote: false);
        await Hosting.RangeTests.FillAsync(tenant, "k", 80);
        await Task.WhenAll(Enumerable.Range(0, 8).Select(caller => tenant.PutAsync($"{caller}/0", "").AsTask()));
        await tenant.PutAsync("moves", "0");
        await cluster.Nodes[0].Node.Tenants.AlterAsync("a", s => s with { MaxKeys = 4 });
        await Task.WhenAll(Enumerable.Range(0, 8).Select(async caller =>
        {
            for (var i = 0; i < 8; i++)
            {
                using var batch = tenant.CreateBatch().Put($"{caller}/{i + 1}", "").Increment("moves");
                await Assert.ThrowsAsync<QuotaExceededException>(() => tenant.BatchAsync(batch).AsTask());
                await tenant.BatchAsync(batch.Delete($"{caller}/{i}"));
                if ((caller, i) == (0, 3))
                    await cluster.Nodes[1].KillAsync();
            }
        }));
        Assert.Equal(("64", 89), ((await tenant.GetAsync("moves"))?.Text, await tenant.CountAsync(KeyRange.All)));
    }

    [Fact]
    public async Task Moving_keys_to_one_partition_ends_at_twice_its_share()
    {
        await using var cluster = await TestCluster.StartAsync(1, o => o.Groups = 3);
        var tenant = await CreateAsync(cluster, new() { Partitions = 4, MaxKeys = 12 }, isRemote: false);
        var other = Enumerable.Range(0, 100).Select(i => $"{i}").First(key => RouteOf(tenant, key).Group != RouteOf(tenant, "{t}").Group);
        for (var i = 0; i < 8; i++)
        {
            await tenant.PutAsync(other, "");
            using var batch = tenant.CreateBatch().Put($"{{t}}{i}", "").Delete(other);
            Assert.Equal(i < 6, await Record.ExceptionAsync(() => tenant.BatchAsync(batch).AsTask()) is null);
        }
    }

    [Theory]
    [InlineData(5, ResultStatus.QuotaExceeded, ResultStatus.Malformed)]
    [InlineData(6, ResultStatus.Ok, ResultStatus.Ok)]
    public void The_rule_begins_at_level_6_and_a_vote_keeps_its_limit(int level, ResultStatus ofBatch, ResultStatus ofVote)
    {
        using var group = new CommandDriver();
        group.Apply(into => SetFeatureLevelCommand.Encode(into, level));
        var session = group.OpenSession();
        group.Partition = 7;
        group.Apply(into => SetPartitionCommand.Encode(into, new PartitionQuota(0, MaxKeys: 1)));
        group.Apply(RangeDriver.Put("a"));
        var swap = RangeDriver.Batch(RangeDriver.Put("b"), into => DeleteCommand.Encode(into, "a"u8));
        Assert.Equal(ofBatch, new CommandResult(group.Apply(swap)).Status);
        Assert.Equal(level == 6 ? 1 : null, NetGrowth.FromResult(group.Apply(Vote(0), session, 1)) is { } growth ? growth[1].Usage : (long?)null);
        Assert.Equal(ofVote, new CommandResult(group.Apply(Vote(1), session, 2)).Status);

        static Action<PooledBuffer> Vote(long keys)
        {
            var limit = default(NetGrowth);
            limit[1].Usage = keys;
            var batch = RangeDriver.Parts(RangeDriver.Put("c"))[0].Item2;
            return into => PrepareTransactionCommand.Encode(into, new VoteId(2, 3, 4), [], mayWait: false, 1_000, [(7, batch)], limit);
        }
    }

    private static RaftKv.Consensus.Groups.PartitionRoute RouteOf(Tenant tenant, string key) =>
        tenant.Client.RouteOf(System.Text.Encoding.UTF8.GetBytes(key));

    private static async Task<Tenant> CreateAsync(TestCluster cluster, TenantSettings settings, bool isRemote)
    {
        var own = await cluster.Nodes[0].Node.Tenants.CreateAsync("a", settings);
        var tenant = isRemote ? cluster.CreateClient(o => o.Tenant = "a").Tenant : own;
        await tenant.GetAsync("routes");
        return tenant;
    }
}
