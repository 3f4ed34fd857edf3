using System.Diagnostics.Metrics;
using System.Text.Json.Nodes;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using RaftKv.Consensus.Tenants;
using RaftKv.Hosting;
using RaftKv.Hosting.Indexes;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Tenants;
using RaftKv.Hosting.Watches;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Indexes;

/// <summary>Subscriptions that feed a <see cref="Receiver"/>.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public class SubscriptionTests
{
    private const string Acme = IndexedTenant.Name;

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public async Task The_receiver_ends_equal_after_kills_an_absence_a_split_and_a_rollback(int seed)
    {
        await using var cluster = await TestCluster.StartAsync(3);
        await using var receiver = new Receiver();
        var (random, isOver, writes) = (new Random(seed), false, 0);
        var options = new SubscriptionOptions { MaxBatchSize = 8, MaxRetryDelay = TimeSpan.FromSeconds(10) };
        var tenants = cluster.CreateClient(o => o.RequestTimeout = Wait.Patience).Tenants;
        var tenant = await tenants.CreateAsync(Acme);
        var writers = Task.WhenAll(WriteAsync(), WriteAsync());
        receiver.Before = async _ =>
        {
            await PassAsync(random.NextDouble() / 5);
            if (random.Next(10) == 0)
                throw new IOException("a request has failed");
        };
        foreach (var node in cluster.Nodes)
            receiver.Subscribe(node.Node.Tenants, options);
        await PassAsync(4);
        using var backup = new MemoryStream();
        await cluster.Leader.Node.BackupAsync(backup);

        foreach (var node in cluster.Nodes)
            await RestartAsync(node);
        await tenants.AlterAsync(Acme, settings => settings with { Partitions = 4 });
        await Wait.UntilAsync(async () => (await tenants.DescribeAsync(Acme)).Groups.Count == 4);
        receiver.IsAway = true;
        await RestartAsync([.. cluster.Nodes]);
        await EndWritesAsync();
        await PassAsync(120);
        receiver.IsAway = false;
        await receiver.AssertEqualAsync(tenant);
        var resends = receiver.Stored.Where(batch => batch.Tenant == Acme).Select(batch => batch.DropBelowVersion).OfType<long>().Distinct();
        Assert.Single(resends);

        (isOver, backup.Position) = (false, 0);
        writers = Task.WhenAll(WriteAsync(), WriteAsync());
        await cluster.Leader.Node.RestoreAsync(backup, new() { Tenants = [Acme], Replace = true });
        await RestartAsync(cluster.Nodes[random.Next(3)]);
        await EndWritesAsync();
        await receiver.AssertEqualAsync(tenant);
        Assert.Equal(2, resends.Count());
        Assert.Empty(receiver.OutOfOrder);
        Assert.InRange(writes, 100, int.MaxValue);

        async Task RestartAsync(params TestNode[] nodes)
        {
            await Task.WhenAll(nodes.Select(node => node.KillAsync()));
            await PassAsync(random.NextDouble());
            await Task.WhenAll(nodes.Select(node => node.RestartAsync()));
            Array.ForEach(nodes, node => receiver.Subscribe(node.Node.Tenants, options));
            await PassAsync(3);
        }

        Task EndWritesAsync()
        {
            isOver = true;
            return writers;
        }

        async Task WriteAsync()
        {
            for (var people = PeopleOf(tenant); !isOver; await PassAsync(random.NextDouble() / 4))
            {
                // Some records are busy. Others are written once, so no later write hides a lost change.
                var key = $"{random.Next(random.Next(2) == 0 ? 4 : 150)}";
                var error = await Record.ExceptionAsync(async () =>
                    await (random.Next(4) == 0 ? people.DeleteAsync(key) : people.PutAsync(key, new Person(null, ++writes))));
                Assert.True(error?.IsOutage() != false, $"{error}");
            }
        }
    }

    [Theory]
    [InlineData(1, "node")]
    [InlineData(4, "administrator")]
    [InlineData(4, "tenant")]
    public async Task The_present_state_comes_first_and_then_each_write_of_any_instance(int partitions, string subscriber)
    {
        await using var t = await IndexedTenant.StartAsync(partitions, records: 25);
        await using var receiver = new Receiver();
        var token = subscriber == "tenant" ? await t.Node.Tenants.CreateTokenAsync(Acme) : null;
        var tenants = subscriber == "node" ? t.Node.Tenants : t.Cluster.CreateClient(o => (o.Tenant, o.Token) = (Acme, token)).Tenants;
        receiver.Subscribe(tenants, new() { MaxBatchSize = 10 });
        await receiver.AssertEqualAsync(t.Tenant);
        Assert.Equal(
            [(10, false), (10, false), (5, true)],
            receiver.Stored.Where(b => b.Tenant == Acme).Select(b => (b.Records.Count, b.DropBelowVersion is not null)));

        await PassAsync(10);
        await t.Remote.PutAsync(new string('k', 300), new Person("long"));
        await t.Remote.DeleteAsync("001");
        await t.Tenant.TransactAsync(async tx => await t.People.In(tx).PutAsync("a{b}", new Person("a")) && await t.People.In(tx).DeleteAsync("002"));
        await t.People.RewriteAsync(1, person => person with { Age = person.Age % 20 });
        await receiver.AssertEqualAsync(t.Tenant);
        Assert.Equal(1, receiver.Resends);
        Assert.Equal(subscriber == "tenant" ? 0 : 1, receiver.Stored.Count(batch => batch.Tenant == "default"));
    }

    [Fact]
    public async Task A_write_during_the_handler_is_delivered_afterwards()
    {
        await using var t = await IndexedTenant.StartAsync();
        await using var receiver = await Receiver.SubscribeAsync(t);
        receiver.Before = async batch => _ = batch.Records is [{ Value.Age: 1 }] && await t.People.PutAsync("a", new Person("a", 2));
        await t.People.PutAsync("a", new Person("a", 1));
        await receiver.AssertEqualAsync(t.Tenant);
        Assert.Equal(2, receiver.Find("a")?.Age);
    }

    [Fact]
    public async Task A_late_batch_has_a_lower_version_and_does_not_count_as_delivered()
    {
        await using var t = await IndexedTenant.StartAsync();
        await using var receiver = await Receiver.SubscribeAsync(t);
        var (hasBegun, mayEnd) = (new TaskCompletionSource(), new TaskCompletionSource());
        receiver.Before = _ => hasBegun.TrySetResult() ? mayEnd.Task : Task.CompletedTask;
        await t.Tenant.TransactAsync(async tx => await t.People.In(tx).PutAsync("a", new("a")) && await t.People.In(tx).PutAsync("b", new("b")));
        await hasBegun.Task;

        // Another instance takes over, as after a pause of this one, and dies after its first batch.
        var turn = await new SubscriptionStore(new RecordStore(t.Tenant.Client.Pin(), "p/"), Receiver.Name, default).BeginTurnAsync();
        await receiver.StoreAsync(new() { Tenant = Acme, Records = [(await t.People.GetAsync("a"))!], Version = turn!.State!.Version });
        mayEnd.SetResult();
        await receiver.AssertEqualAsync(t.Tenant);
        Assert.Equal(1, receiver.Ignored);
    }

    [Theory]
    [InlineData(Acme, "rollback")]
    [InlineData(Acme, "other cluster")]
    [InlineData(Acme, "drop and restore")]
    [InlineData(Acme, "drop and create")]
    [InlineData(Acme, "flush")]
    [InlineData("default", "rollback")]
    [InlineData("default", "other cluster")]
    [InlineData("default", "flush and restore")]
    public async Task The_receiver_drops_what_the_tenant_has_lost(string name, string loss)
    {
        await using var cluster = await TestCluster.StartAsync();
        await using var other = loss == "other cluster" ? await TestCluster.StartAsync() : null;
        await using var receiver = new Receiver();
        var node = cluster.Leader.Node;
        var tenant = name == Acme ? await node.Tenants.CreateAsync(name) : cluster.Tenant;
        receiver.Subscribe(node.Tenants);
        await PeopleOf(tenant).PutAsync("kept", new Person("kept"));
        await receiver.AssertEqualAsync(tenant);
        using var backup = new MemoryStream();
        await node.BackupAsync(backup);
        await PeopleOf(tenant).DeleteAsync("kept");
        await PeopleOf(tenant).PutAsync("lost", new Person("lost"));
        await receiver.AssertEqualAsync(tenant);
        await PassAsync(5);

        backup.Position = 0;
        if (other is not null)
        {
            await cluster.Leader.KillAsync();
            receiver.Subscribe((node = other.Leader.Node).Tenants);
        }

        if (loss.StartsWith("drop", StringComparison.Ordinal))
            await node.Tenants.DropAsync(name);
        if (loss.StartsWith("flush", StringComparison.Ordinal))
            await tenant.DeleteRangeAsync(KeyRange.All);
        await PassAsync(1);
        if (loss == "drop and create")
            await node.Tenants.CreateAsync(name);
        else if (loss != "flush")
            await node.RestoreAsync(backup, new() { Tenants = [name], Replace = loss == "rollback" });
        await receiver.AssertEqualAsync(node.Tenants.Open(name));
        Assert.Null(receiver.Find("lost", name));
    }

    [Theory]
    [InlineData("flush")]
    [InlineData("flush and restore")]
    [InlineData("rollback")]
    public async Task The_receiver_drops_what_the_default_tenant_has_lost_while_no_subscriber_ran(string loss)
    {
        await using var cluster = await TestCluster.StartAsync();
        await using var receiver = new Receiver();
        var (node, people) = (cluster.Leader.Node, PeopleOf(cluster.Tenant));
        receiver.Subscribe(node.Tenants);
        await cluster.Tenant.PutAsync("other", "");
        if (loss == "flush and restore")
        {
            await people.PutAsync("kept", new Person("kept"));
            await receiver.AssertEqualAsync(cluster.Tenant);
        }

        using var backup = new MemoryStream();
        await node.BackupAsync(backup);
        await people.PutAsync("lost", new Person("lost"));
        await receiver.AssertEqualAsync(cluster.Tenant);
        await receiver.StopAsync();

        backup.Position = 0;
        if (loss != "rollback")
            await cluster.Tenant.DeleteRangeAsync(KeyRange.All);
        if (loss != "flush")
            await node.RestoreAsync(backup, new() { Tenants = ["default"], Replace = loss == "rollback" });
        receiver.Subscribe(node.Tenants);
        await PassAsync(5);
        Assert.Equal((loss == "flush and restore", null), (receiver.Find("kept", "default") is not null, receiver.Find("lost", "default")));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task The_receiver_drops_the_records_of_a_dropped_tenant_after_its_absence(bool isClient)
    {
        await using var t = await IndexedTenant.StartAsync(records: 3);
        await using var receiver = new Receiver();
        receiver.Subscribe(isClient ? t.Cluster.CreateClient().Tenants : t.Node.Tenants);
        var other = await t.Node.Tenants.CreateAsync("other");
        await PeopleOf(other).PutAsync("a", new Person("a"));
        await receiver.AssertEqualAsync(t.Tenant);
        await PassAsync(10);
        receiver.IsAway = true;
        await t.Node.Tenants.DropAsync(Acme);
        await PassAsync(5);
        receiver.IsAway = false;
        await PassAsync(10);
        Assert.Equal((null, 2), (receiver.Find("000"), receiver.Resends));
        await receiver.AssertEqualAsync(other);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_drop_is_delivered_although_no_subscriber_ran_then(bool isClient)
    {
        await using var t = await IndexedTenant.StartAsync(records: 3);
        await using var receiver = await Receiver.SubscribeAsync(t);
        await t.Node.Tenants.CreateAsync("back");
        await receiver.StopAsync();
        await t.Node.Tenants.DropAsync(Acme);
        await t.Node.Tenants.DropAsync("back");
        var back = await t.Node.Tenants.CreateAsync("back");
        await PeopleOf(back).PutAsync("a", new Person("a"));
        // The feed of the node ends, and with it the drops that it has seen.
        await PassAsync(60);
        receiver.Subscribe(isClient ? t.Cluster.CreateClient().Tenants : t.Node.Tenants);
        await PassAsync(10);
        Assert.Null(receiver.Find("000"));
        await receiver.AssertEqualAsync(back);
    }

    [Fact]
    public async Task The_latest_drops_are_delivered_and_delay_no_change()
    {
        await using var t = await IndexedTenant.StartAsync(hasIndexes: false);
        await t.Node.Tenants.CreateAsync("a-latest");
        await using var receiver = await Receiver.SubscribeAsync(t);
        await receiver.AssertEqualAsync(t.Tenant);
        await receiver.StopAsync();
        foreach (var numbers in Enumerable.Range(0, 10_000).Chunk(500))
        {
            await t.Node.Tenants.Parts.Catalogue.UpdateAsync(update =>
            {
                Array.ForEach(numbers, number => TenantFeed.RememberDrop(update, $"trial-{number}"));
                return Task.CompletedTask;
            }, default);
        }

        await t.Node.Tenants.DropAsync("a-latest");
        await PassAsync(60);
        var drops = new HashSet<string>();
        receiver.Before = batch => batch.DropBelowVersion is not null && drops.Add(batch.Tenant) ? PassAsync(0.05) : Task.CompletedTask;
        receiver.Subscribe(t.Node.Tenants);
        await PassAsync(20);
        await t.People.PutAsync("a", new Person("a"));
        await t.People.ResendAsync(Receiver.Name);
        await PassAsync(2);
        Assert.Equal(("a", 2), (receiver.Find("a")?.Email, receiver.Resends));
        Assert.InRange(drops.Count, 1, 5_000);
        await PassAsync(60);
        Assert.Contains("a-latest", drops);
    }

    [Fact]
    public async Task A_tenants_token_marks_its_changes_within_the_allowance_and_causes_no_resend()
    {
        await using var t = await IndexedTenant.StartAsync(partitions: 2, records: 20);
        await using var receiver = await Receiver.SubscribeAsync(t);
        var keys = await t.Tenant.CountAsync(KeyRange.All);
        await t.Node.Tenants.AlterAsync(Acme, settings => settings with { MaxKeys = keys * 4 / 5 });
        var token = await t.Node.Tenants.CreateTokenAsync(Acme);
        var people = PeopleOf(t.Cluster.CreateClient(o => (o.Tenant, o.Token) = (Acme, token)).Tenant);
        for (var i = 0; i < 5; i++)
            await people.PutAsync($"{i:D3}", new Person($"{i}@x", 100 + i));
        await receiver.AssertEqualAsync(t.Tenant);
        Assert.Equal(1, receiver.Resends);
    }

    [Fact]
    public async Task A_drop_is_delivered_although_the_other_watch_still_lists_the_tenant()
    {
        await using var t = await IndexedTenant.StartAsync(hasIndexes: false);
        await t.Node.Tenants.DropAsync(Acme);
        var (pages, tenants, isAway, drops) = (new Queue<ChangedTenants>(), t.Node.Tenants, true, 0);
        using var stop = new CancellationTokenSource();
        using var subscriber = new Subscriber(Receiver.Name, new("p/"), new(), tenants.Context, name => tenants.Open(name).Client, HandleAsync)
        {
            IsDropped = (_, _) => Task.FromResult(true),
        };
        var running = subscriber.RunAsync([ReadPageAsync], stop.Token);
        pages.Enqueue(new([Acme], 0, null) { Dropped = [Acme] });
        await PassAsync(1);
        pages.Enqueue(new([Acme], 0, null));
        await PassAsync(1);
        isAway = false;
        await PassAsync(5);
        await stop.CancelAsync();
        await running;
        Assert.Equal(1, drops);

        async Task<ChangedTenants> ReadPageAsync()
        {
            await PassAsync(0.1);
            return pages.TryDequeue(out var page) ? page : new([], 0, null);
        }

        Task HandleAsync(RecordStore store, RawBatch batch, CancellationToken token) =>
            isAway ? throw new IOException("the receiver is away") : Task.FromResult(drops += batch.DropBelowVersion is null ? 0 : 1);
    }

    [Fact]
    public async Task A_subscriber_that_was_cut_off_delivers_the_flush_of_records_that_it_has_never_seen()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        await using var receiver = new Receiver();
        var (absent, other) = (cluster.Nodes[0], cluster.Nodes[1]);
        receiver.Subscribe(absent.Node.Tenants);
        await PassAsync(5);
        absent.CutOff();
        await PassAsync(15);
        await using (var leaving = new Receiver { Before = receiver.StoreAsync })
        {
            leaving.Subscribe(other.Node.Tenants);
            await PeopleOf(other.Tenant).PutAsync("lost", new Person("lost"));
            await receiver.AssertEqualAsync(other.Tenant);
        }

        await other.Tenant.DeleteRangeAsync(KeyRange.All);
        absent.Reconnect();
        await PassAsync(15);
        Assert.Null(receiver.Find("lost", "default"));
    }

    [Fact]
    public async Task An_instance_whose_clock_is_behind_loses_no_change_after_a_flush()
    {
        await using var t = await IndexedTenant.StartAsync(records: 3, hasIndexes: false);
        await using var receiver = await Receiver.SubscribeAsync(t);
        var store = new RecordStore(t.Tenant.Client.Pin(), "p/");
        var stored = new SubscriptionStore(store, Receiver.Name, default);
        var view = await stored.ReadAsync();

        // That instance has begun anew below the receiver's version, and has taken an ignored batch for delivered.
        await t.Tenant.DeleteAsync("p/000");
        Assert.NotNull(await stored.TryStoreAsync(view, view.State! with { Version = view.State.Version - 500_000 }));
        await PassAsync(5);
        await receiver.AssertEqualAsync(t.Tenant);
    }

    [Theory]
    [InlineData(1, false)]
    [InlineData(1, true)]
    [InlineData(4, false)]
    public async Task A_tenants_token_changes_deletes_and_resends_the_records_of_a_full_tenant(int partitions, bool limitsBytes)
    {
        await using var t = await IndexedTenant.StartAsync(partitions, records: 40, hasIndexes: false);
        await using var receiver = await Receiver.SubscribeAsync(t);
        await receiver.StopAsync();
        await t.Node.Tenants.AlterAsync(Acme, settings => limitsBytes ? settings with { MaxBytes = 500 } : settings with { MaxKeys = 8 });
        await PassAsync(2);
        var token = await t.Node.Tenants.CreateTokenAsync(Acme);
        var client = t.Cluster.CreateClient(o => (o.Tenant, o.Token) = (Acme, token));
        var people = PeopleOf(client.Tenant);
        await people.PutAsync("000", new Person("c"));
        Assert.True(await people.ListSubscriptionsAsync() is [{ IsResending: true }]);
        await client.Tenant.TransactAsync(async tx => await people.In(tx).PutAsync("001", new("c")) && await people.In(tx).DeleteAsync("002"));
        await Assert.ThrowsAsync<QuotaExceededException>(async () => await people.PutAsync("new", new Person(null)));
        await Assert.ThrowsAsync<QuotaExceededException>(async () => await client.Tenant.TransactAsync(
            async tx => await people.In(tx).PutAsync("003", new("c")) && await people.In(tx).PutAsync("new", new("c"))));

        // The writes fall behind the position of a resend, and must not keep it from its end.
        receiver.Before = _ => PassAsync(0.5);
        receiver.Subscribe(client.Tenants, new() { MaxBatchSize = 10 });
        for (var i = 0; i < 15; i++, await PassAsync(1))
            await Task.WhenAll(people.PutAsync($"{i + 3:D3}", new Person("c")).AsTask(), people.PutAsync("000", new Person($"{i % 10}")).AsTask());
        Assert.Null(receiver.Find("002"));
        await receiver.AssertEqualAsync(t.Tenant);
        await t.Tenant.DeleteAsync("p/039");
        await people.ResendAsync(Receiver.Name);
        await receiver.AssertEqualAsync(t.Tenant);
    }

    [Theory]
    [InlineData("node", false)]
    [InlineData("node", true)]
    [InlineData("administrator", false)]
    [InlineData("administrator", true)]
    [InlineData("tenant", false)]
    [InlineData("tenant", true)]
    public async Task A_subscriber_without_its_cluster_lags_until_it_is_back(string subscriber, bool startsAlone)
    {
        var timeout = TimeSpan.FromMinutes(2);
        await using var cluster = await TestCluster.StartAsync(subscriber == "node" ? 3 : 1, o => o.RequestTimeout = timeout);
        await using var receiver = new Receiver();
        var node = cluster.Nodes[0];
        await node.Node.Tenants.CreateAsync(Acme);
        var token = subscriber == "tenant" ? await node.Node.Tenants.CreateTokenAsync(Acme) : null;
        var tenants = subscriber == "node" ? node.Node.Tenants
            : cluster.CreateClient(o => (o.Tenant, o.Token, o.RequestTimeout) = (Acme, token, timeout)).Tenants;
        var options = new SubscriptionOptions { MaxLag = TimeSpan.FromSeconds(15), MaxRetryDelay = TimeSpan.FromSeconds(1) };
        if (!startsAlone)
        {
            receiver.Subscribe(tenants, options);
            await PassAsync(12);
            Assert.Equal((0, 0), (LagOf(tenants), tenants.Context.Problems.List().Count));
        }

        if (subscriber == "node")
            node.CutOff();
        else
            await node.KillAsync();
        if (startsAlone)
            receiver.Subscribe(tenants, options);
        await PassAsync(20);
        Assert.InRange(LagOf(tenants), 19, 26);
        Assert.Equal(["lag of subscription copy", "subscription copy"], tenants.Context.Problems.List().Select(problem => problem.Service));

        if (subscriber == "node")
            node.Reconnect();
        else
            await node.RestartAsync();
        await PassAsync(15);
        Assert.Equal((0, 0), (LagOf(tenants), tenants.Context.Problems.List().Count));
    }

    [Theory]
    [InlineData(false, 1)]
    [InlineData(false, 120)]
    [InlineData(true, 1)]
    [InlineData(true, 120)]
    public async Task An_idle_cluster_has_no_lag_also_after_the_removal_of_a_group(bool isClient, int seconds)
    {
        var timeout = TimeSpan.FromSeconds(seconds);
        await using var cluster = await TestCluster.StartAsync(3, o => o.RequestTimeout = timeout);
        await using var receiver = new Receiver();
        var node = cluster.Nodes[0].Node;
        var group = await node.Groups.AddAsync(weight: 1);
        await PeopleOf(await node.Tenants.CreateAsync(Acme)).PutAsync("a", new Person("a"));
        await node.Tenants.MoveAsync(Acme, 0, group);
        var tenants = isClient ? cluster.CreateClient(o => o.RequestTimeout = timeout).Tenants : node.Tenants;
        receiver.Subscribe(tenants);
        await receiver.AssertEqualAsync(node.Tenants.Open(Acme));
        await AssertNoLagAsync();
        await node.Groups.RemoveAsync(group);
        await AssertNoLagAsync();

        async Task AssertNoLagAsync()
        {
            for (var i = 0; i < 40; i++, await PassAsync(0.5))
                Assert.Equal((0, ""), (LagOf(tenants), string.Join("; ", tenants.Context.Problems.List())));
        }
    }

    [Theory]
    [InlineData(1)]
    [InlineData(4)]
    public async Task A_tenants_token_changes_indexed_records_of_a_full_tenant_in_transactions(int partitions)
    {
        await using var t = await IndexedTenant.StartAsync(partitions, records: 20);
        await using var receiver = await Receiver.SubscribeAsync(t);
        await t.Tenant.PutAsync("count", "10");
        await t.Node.Tenants.AlterAsync(Acme, settings => settings with { MaxKeys = 8 });
        await PassAsync(5);
        var token = await t.Node.Tenants.CreateTokenAsync(Acme);
        var client = t.Cluster.CreateClient(o => (o.Tenant, o.Token) = (Acme, token));
        var people = PeopleOf(client.Tenant);
        await Task.WhenAll(Enumerable.Range(0, 8).Select(i => client.Tenant.TransactAsync(async tx =>
        {
            await people.In(tx).PutAsync($"{i:D3}", new Person($"{i}@x", i) { IsActive = true });
            Assert.True((await people.In(tx).FindAsync("email", $"{i}@x"))!.Value.IsActive);
            await people.In(tx).DeleteAsync($"{i + 10:D3}");
            tx.Put("count", $"{int.Parse((await tx.GetAsync("count"))!.Value.Text, System.Globalization.CultureInfo.InvariantCulture) + 1}");
        })));
        Assert.Equal("18", (await t.Tenant.GetAsync("count"))?.Text);
        await receiver.AssertEqualAsync(t.Tenant);
        Assert.True(await t.People.VerifyIndexesAsync() is { Records: 12, IsConsistent: true });
    }

    [Fact]
    public async Task A_restore_without_the_anchor_has_the_digest_of_its_backup()
    {
        await using var cluster = await TestCluster.StartAsync();
        await using var receiver = new Receiver();
        var node = cluster.Leader.Node;
        receiver.Subscribe(node.Tenants);
        await PeopleOf(cluster.Tenant).PutAsync("a", new Person("a"));
        await receiver.AssertEqualAsync(cluster.Tenant);
        await receiver.StopAsync();
        using var backup = new MemoryStream();
        await node.BackupAsync(backup);
        backup.Position = 0;
        var copy = Assert.Single((await node.RestoreAsync(backup, new() { Tenants = ["default"], As = "copy" })).Tenants);
        await cluster.Tenant.DeleteRangeAsync(KeyRange.All);
        backup.Position = 0;
        var restored = Assert.Single((await node.RestoreAsync(backup, new() { Tenants = ["default"] })).Tenants);
        Assert.Equal((copy.Digest, copy.Keys - 1), (restored.Digest, restored.Keys));
    }

    [Fact]
    public async Task The_lag_of_a_busy_record_grows_while_two_instances_fail_in_turns()
    {
        await using var t = await IndexedTenant.StartAsync(hasIndexes: false);
        await using var receiver = await Receiver.SubscribeAsync(t);
        receiver.Subscribe(t.Node.Tenants);
        (receiver.Before, receiver.IsAway) = (_ => PassAsync(5), true);
        for (var i = 0; i < 40; i++, await PassAsync(1))
            await t.People.PutAsync("a", new Person("a", i));
        Assert.InRange(LagOf(t.Node.Tenants), 38, 42);
        Assert.InRange(Assert.Single(await t.People.ListSubscriptionsAsync()).Lag.TotalSeconds, 38, 42);

        (receiver.Before, receiver.IsAway) = (_ => Task.CompletedTask, false);
        await receiver.AssertEqualAsync(t.Tenant);
        await receiver.StopAsync();
        await t.People.PutAsync("a", new Person("a"));
        Assert.InRange(Assert.Single(await t.People.ListSubscriptionsAsync()).Lag.TotalSeconds, 0, 1);
    }

    [Fact]
    public async Task A_resend_makes_up_for_writes_that_bypassed_the_set()
    {
        await using var t = await IndexedTenant.StartAsync(partitions: 4, records: 3);
        await using var receiver = await Receiver.SubscribeAsync(t);
        await t.Tenant.PutAsync("p/raw", """{"email":"raw"}""");
        await t.Tenant.DeleteAsync("p/000");
        await PassAsync(10);
        Assert.Null(receiver.Find("raw"));
        Assert.False(await t.Remote.ResendAsync("unknown"));
        Assert.True(await t.Remote.ResendAsync(Receiver.Name));
        await receiver.AssertEqualAsync(t.Tenant);
    }

    [Fact]
    public async Task Version_0_5_can_read_the_definitions_and_causes_a_resend_if_it_stores_them()
    {
        await using var t = await IndexedTenant.StartAsync(records: 3);
        await using var receiver = await Receiver.SubscribeAsync(t);
        var definitions = JsonNode.Parse((await t.Tenant.GetAsync("~indexes/p/"))!.Value.Text)!.AsObject();
        Assert.Equal((1, """["copy"]"""), ((int)definitions["version"]!, definitions["subscriptions"]!.ToJsonString()));
        definitions.Remove("subscriptions");
        using var batch = t.Tenant.CreateBatch();
        await t.Tenant.BatchAsync(batch.Put("~indexes/p/", definitions.ToJsonString()).Delete("p/000"));
        await receiver.AssertEqualAsync(t.Tenant);
    }

    [Fact]
    public async Task The_backlog_has_one_key_for_each_changed_record_and_ends_with_a_drop()
    {
        await using var t = await IndexedTenant.StartAsync(records: 5, hasIndexes: false);
        await (await Receiver.SubscribeAsync(t)).DisposeAsync();
        using var export = new MemoryStream();
        for (var i = 0; i < 20; i++)
            await t.Remote.PutAsync($"{i % 2:D3}", new Person(null, i));
        await PassAsync(5);
        var backlog = Assert.Single(await t.People.ListSubscriptionsAsync());
        Assert.Equal((2, 5, false), (backlog.Backlog, (int)Math.Round(backlog.Lag.TotalSeconds), backlog.IsResending));

        await t.Node.ExportAsync(export, new() { Tenant = Acme });
        Assert.DoesNotContain("~", System.Text.Encoding.UTF8.GetString(export.ToArray()), StringComparison.Ordinal);
        export.Position = 0;
        await t.Node.ImportAsync(export, new() { Tenant = Acme, Overwrite = true });
        Assert.Equal(5, Assert.Single(await t.Tenant.Client.ListSubscriptionsAsync(default)).Backlog);

        Assert.True(await t.People.DropSubscriptionAsync(Receiver.Name));
        await t.Remote.PutAsync("later", new Person(null));
        Assert.Equal(0, await t.Tenant.CountAsync(KeyRange.Prefix("~index/")));
        Assert.False(await t.People.DropSubscriptionAsync(Receiver.Name));
    }

    [Fact]
    public async Task A_full_tenant_gets_its_subscription_and_changes_and_deletes_records()
    {
        await using var t = await IndexedTenant.StartAsync(records: 20, hasIndexes: false);
        await t.Node.Tenants.AlterAsync(Acme, settings => settings with { MaxKeys = 20, MaxOperationsPerSecond = 20 });
        await using var receiver = new Receiver();
        receiver.Subscribe(t.Node.Tenants);
        await Wait.UntilAsync(() => receiver.Resends > 0);
        await PassAsync(5);
        await t.People.PutAsync("000", new Person("changed"));
        await t.People.DeleteAsync("001");
        await PassAsync(10);
        Assert.Equal(("changed", null), (receiver.Find("000")?.Email, receiver.Find("001")));
        await Assert.ThrowsAsync<QuotaExceededException>(async () => await t.People.PutAsync("new", new Person(null)));
    }

    [Theory]
    [InlineData(false, false)]
    [InlineData(true, false)]
    [InlineData(false, true)]
    [InlineData(false, false, 15)]
    public async Task Subscribers_with_a_tenants_token_work_off_a_backlog_that_fills_the_tenant(bool limitsBytes, bool needsResend, int seconds = 3)
    {
        await using var t = await IndexedTenant.StartAsync(records: 20, hasIndexes: false);
        await (await Receiver.SubscribeAsync(t)).DisposeAsync();
        await t.Node.Tenants.AlterAsync(Acme, settings => limitsBytes ? settings with { MaxBytes = 1_200 } : settings with { MaxKeys = 30 });
        await PassAsync(2);
        for (var i = 0; i < 20; i++)
            await t.People.PutAsync($"{i:D3}", new Person("new"));
        await Assert.ThrowsAsync<QuotaExceededException>(async () => await t.Tenant.PutAsync("more", ""));
        // A node's writes can also exceed the allowance.
        for (var i = 0; i < 40; i++)
            await Testing.AllowanceTests.PutAsync(t.Tenant, $"own{i}");
        if (needsResend)
            await t.People.ResendAsync(Receiver.Name);

        // With slow batches, two instances without the lock could end each other's turns for ever.
        await using var receiver = new Receiver { Before = _ => PassAsync(seconds) };
        var token = await t.Node.Tenants.CreateTokenAsync(Acme);
        for (var i = 0; i < 2; i++)
            receiver.Subscribe(t.Cluster.CreateClient(o => (o.Tenant, o.Token) = (Acme, token)).Tenants);
        await PassAsync(10 * seconds);
        Assert.Equal(0, Assert.Single(await t.People.ListSubscriptionsAsync()).Backlog);
        await receiver.AssertEqualAsync(t.Tenant);
    }

    [Theory]
    [InlineData(1)]
    [InlineData(4)]
    public async Task A_full_tenant_changes_an_indexed_value(int partitions)
    {
        await using var t = await IndexedTenant.StartAsync(partitions, records: 20);
        await using var receiver = await Receiver.SubscribeAsync(t);
        await PassAsync(5);
        var keys = await t.Tenant.CountAsync(KeyRange.All);
        await t.Node.Tenants.AlterAsync(Acme, settings => settings with { MaxKeys = keys * 3 / 4 });
        await PassAsync(2);
        for (var i = 0; i < 5; i++)
            await t.People.PutAsync($"{i:D3}", new Person($"{i}@x", 100 + i));
        await receiver.AssertEqualAsync(t.Tenant);
        await Assert.ThrowsAsync<QuotaExceededException>(async () => await t.People.PutAsync("new", new Person("new")));
    }

    [Theory]
    [InlineData("node")]
    [InlineData("administrator")]
    [InlineData("tenant")]
    public async Task A_backlog_of_many_times_the_quota_of_operations_ends_without_locking_the_tenant_out(string subscriber)
    {
        await using var t = await IndexedTenant.StartAsync(hasIndexes: false);
        await using var receiver = await Receiver.SubscribeAsync(t);
        await receiver.StopAsync();
        await Task.WhenAll(Enumerable.Range(0, 500).Select(i => t.People.PutAsync($"{i}", new Person(null, i)).AsTask()));
        receiver.Subscribe(await ThrottleAsync(t, subscriber, 40));
        for (var (i, refusals) = (0, 0); i < 120; i++, await PassAsync(0.5))
        {
            refusals = await Record.ExceptionAsync(async () => await t.Tenant.GetAsync("other")) is null ? 0 : refusals + 1;
            Assert.InRange(refusals, 0, 10);
        }

        Assert.Equal(0, Assert.Single(await t.People.ListSubscriptionsAsync()).Backlog);
        Assert.Equal(500, receiver.Stored.Sum(batch => batch.Records.Count));
    }

    [Theory]
    [InlineData("administrator", false)]
    [InlineData("tenant", false)]
    [InlineData("tenant", true)]
    public async Task A_client_confirms_a_batch_whose_bytes_use_up_the_quota_of_operations_for_long(string subscriber, bool isResend)
    {
        await using var t = await IndexedTenant.StartAsync(hasIndexes: false);
        await using var receiver = await Receiver.SubscribeAsync(t);
        await receiver.StopAsync();
        var person = new Person(new string('x', 2 << 20));
        if (isResend)
        {
            await t.Tenant.PutAsync("p/a", $$"""{"email":"{{person.Email}}"}""");
            await t.People.ResendAsync(Receiver.Name);
        }
        else
        {
            await t.People.PutAsync("a", person);
        }

        receiver.Subscribe(await ThrottleAsync(t, subscriber, 10));
        await PassAsync(60);
        Assert.Equal(1, receiver.Stored.Sum(batch => batch.Records.Count));
        Assert.True(await t.People.ListSubscriptionsAsync() is [{ Backlog: 0, IsResending: false }]);
    }

    [Fact]
    public async Task A_client_works_off_a_backlog_while_the_catalogue_does_not_tell_the_quota()
    {
        await using var t = await IndexedTenant.StartAsync(hasIndexes: false);
        await using var receiver = await Receiver.SubscribeAsync(t, new() { MaxBatchSize = 20 });
        await receiver.StopAsync();
        await Task.WhenAll(Enumerable.Range(0, 100).Select(i => t.People.PutAsync($"{i}", new Person(null, i)).AsTask()));
        var (tenants, reads) = (t.Cluster.CreateClient().Tenants, 0);
        Func<TenantClient, string, CancellationToken, Task<TenantRecord?>> fail = (_, _, _) =>
            throw new UnavailableException($"The catalogue has not answered {++reads} reads.");
        typeof(ClientContext).GetProperty(nameof(ClientContext.ReadTenant))!.SetValue(tenants.Context, fail);
        receiver.Subscribe(tenants, new() { MaxBatchSize = 20 });
        await PassAsync(30);
        Assert.Equal((100, 1), (receiver.Stored.Sum(batch => batch.Records.Count), reads));
    }

    [Fact]
    public async Task A_subscriber_that_cannot_begin_a_turn_lags()
    {
        await using var t = await IndexedTenant.StartAsync(records: 5, hasIndexes: false);
        await t.Node.Tenants.AlterAsync(Acme, settings => settings with { MaxKeys = 2 });
        await PassAsync(2);
        await using var receiver = new Receiver();
        var token = await t.Node.Tenants.CreateTokenAsync(Acme);
        var tenants = t.Cluster.CreateClient(o => (o.Tenant, o.Token) = (Acme, token)).Tenants;
        receiver.Subscribe(tenants, new() { MaxLag = TimeSpan.FromSeconds(10) });
        await PassAsync(20);
        Assert.Contains("lag of subscription copy", tenants.Open(Acme).Client.Context.Problems.List().Select(problem => problem.Service));
    }

    [Fact]
    public async Task The_neighbour_of_a_refused_record_is_delivered_while_the_tenant_is_busy()
    {
        await using var t = await IndexedTenant.StartAsync(hasIndexes: false);
        await using var receiver = await Receiver.SubscribeAsync(t, new() { MaxBatchSize = 8 });
        receiver.Before = Receiver.RefuseNegativeAge;
        await PutManyAsync(t, 0);
        await t.Tenant.TransactAsync(async tx => await t.People.In(tx).PutAsync("a", new("a")) && await t.People.In(tx).PutAsync("b", new("b", -1)));
        for (var round = 1; round <= 50; round++)
            await PutManyAsync(t, round);
        Assert.NotNull(receiver.Find("a"));
    }

    [Fact]
    public async Task A_rollback_of_the_default_tenant_to_before_its_first_record_is_delivered()
    {
        await using var cluster = await TestCluster.StartAsync();
        await using var receiver = new Receiver();
        receiver.Subscribe(cluster.Leader.Node.Tenants);
        await cluster.Tenant.PutAsync("other", "");
        using var backup = new MemoryStream();
        await cluster.Leader.Node.BackupAsync(backup);
        await PeopleOf(cluster.Tenant).PutAsync("lost", new Person("lost"));
        await receiver.AssertEqualAsync(cluster.Tenant);
        backup.Position = 0;
        await cluster.Leader.Node.RestoreAsync(backup, new() { Tenants = ["default"], Replace = true });
        await PassAsync(10);
        Assert.Null(receiver.Find("lost", "default"));
        await PeopleOf(cluster.Tenant).PutAsync("new", new Person("new"));
        await receiver.AssertEqualAsync(cluster.Tenant);
    }

    [Fact]
    public async Task A_refused_record_holds_up_no_other_record_or_tenant()
    {
        await using var t = await IndexedTenant.StartAsync();
        await using var receiver = await Receiver.SubscribeAsync(t);
        receiver.Before = Receiver.RefuseNegativeAge;
        await Task.WhenAll(Enumerable.Range(-1, 9).Select(i => t.People.PutAsync($"{i}", new Person(null, i)).AsTask()));
        var other = await t.Node.Tenants.CreateAsync("other");
        await PeopleOf(other).PutAsync("a", new Person("a"));
        await receiver.AssertEqualAsync(other);
        await Wait.UntilAsync(async () => await t.People.ListSubscriptionsAsync() is [{ Backlog: 1 }]);
        await t.People.PutAsync("-1", new Person(null, 1));
        await receiver.AssertEqualAsync(t.Tenant);
    }

    [Fact]
    public async Task A_host_shows_the_lag_of_a_hanging_or_failing_receiver_in_its_health_and_its_metric()
    {
        await using var t = await IndexedTenant.StartAsync();
        await using var receiver = new Receiver();
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Services.AddRaftKv(t.Cluster.Nodes[0]).AddHealthChecks().AddRaftKvServices();
        Subscribe();
        Assert.Throws<ArgumentException>(Subscribe);
        using var host = builder.Build();
        await host.StartAsync();
        await receiver.AssertEqualAsync(t.Tenant);
        Assert.Equal((0, "no service waits"), await ObserveAsync());

        var mayEnd = new TaskCompletionSource();
        (receiver.Before, receiver.IsAway) = (_ => mayEnd.Task, true);
        await t.People.PutAsync("a", new Person("a"));
        await PassAsync(20.5);
        var (lag, health) = await ObserveAsync();
        Assert.Equal(20, lag);
        Assert.Matches(@"^lag of subscription copy: tenant acme is \d+ s behind$", health);
        mayEnd.SetResult();
        await PassAsync(10);
        (lag, health) = await ObserveAsync();
        Assert.Equal(30, lag);
        Assert.EndsWith("; subscription copy: tenant acme: a delivery has thrown IOException", health, StringComparison.Ordinal);

        receiver.IsAway = false;
        await receiver.AssertEqualAsync(t.Tenant);
        await PassAsync(10);
        Assert.Equal((0, "no service waits"), await ObserveAsync());
        await host.StopAsync();

        void Subscribe() => builder.Services.AddRaftKvSubscription(Receiver.Name, "p/", PersonJson.Default.Person, (batch, services, _) =>
                services.GetRequiredService<CurrentTenant>().Name == batch.Tenant ? receiver.StoreAsync(batch) : throw new InvalidDataException(),
            new() { MaxLag = TimeSpan.FromSeconds(10), MaxRetryDelay = TimeSpan.FromSeconds(2) });

        async Task<(long, string?)> ObserveAsync()
        {
            var seconds = -1L;
            using var listener = new MeterListener();
            listener.InstrumentPublished = (instrument, _) =>
            {
                if (instrument.Meter == t.Node.Metrics.Meter && instrument.Name == "raftkv.subscription.lag")
                    listener.EnableMeasurementEvents(instrument);
            };
            listener.SetMeasurementEventCallback<long>((_, value, _, _) => seconds = value);
            listener.Start();
            listener.RecordObservableInstruments();
            var report = await host.Services.GetRequiredService<HealthCheckService>().CheckHealthAsync();
            return (seconds, report.Entries["raftkv-services"].Description);
        }
    }

    private static RecordSet<Person> PeopleOf(Tenant tenant) => tenant.Records("p/", PersonJson.Default.Person);

    private static int LagOf(TenantDirectory tenants) => (int)tenants.Context.Metrics!.SubscriptionLags.Values.Max(entry => entry.Lag()).TotalSeconds;

    private static Task PassAsync(double seconds) => Wait.SimulatedAsync(TimeSpan.FromSeconds(seconds), default);

    /// <summary>Changes 30 records, and takes at least 100 ms.</summary>
    private static Task PutManyAsync(IndexedTenant t, int age) =>
        Task.WhenAll([PassAsync(0.1), .. Enumerable.Range(0, 30).Select(i => t.People.PutAsync($"c{i}", new Person(null, age)).AsTask())]);

    /// <summary>Sets a quota of operations, and returns the tenants as a kind of subscriber sees them.</summary>
    private static async Task<TenantDirectory> ThrottleAsync(IndexedTenant t, string subscriber, int operations)
    {
        await t.Node.Tenants.AlterAsync(Acme, settings => settings with { MaxOperationsPerSecond = operations });
        await PassAsync(2);
        var token = subscriber == "tenant" ? await t.Node.Tenants.CreateTokenAsync(Acme) : null;
        return subscriber == "node" ? t.Node.Tenants : t.Cluster.CreateClient(o => (o.Tenant, o.Token) = (Acme, token)).Tenants;
    }
}
