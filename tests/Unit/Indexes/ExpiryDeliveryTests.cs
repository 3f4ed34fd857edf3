using RaftKv.Hosting;
using RaftKv.Hosting.Indexes;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Indexes;

/// <summary>Subscriptions of records that end by themselves.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public class ExpiryDeliveryTests
{
    private static readonly WriteOptions ForAMinute = new() { ExpiresAfter = TimeSpan.FromMinutes(1) };

    [Theory]
    [InlineData(1, 0, false)]
    [InlineData(4, 0, true)]
    [InlineData(4, 200, false)]
    public async Task An_expiry_is_delivered_within_seconds_and_leaves_no_key(int partitions, int keyLength, bool isResent)
    {
        await using var t = await IndexedTenant.StartAsync(partitions, records: 1, hasIndexes: false);
        await using var receiver = isResent ? new Receiver() : await Receiver.SubscribeAsync(t);
        var keys = Enumerable.Range(0, 30).Select(i => $"e{i}".PadRight(keyLength, 'x')).ToList();
        await Task.WhenAll(keys.Select(key => t.Remote.PutAsync(key, new Person(key), ForAMinute).AsTask()));
        if (isResent)
            receiver.Subscribe(t.Node.Tenants, new() { MaxBatchSize = 7 });
        await receiver.AssertEqualAsync(t.Tenant);
        var batches = receiver.Stored.Count;
        await PassAsync(50);
        Assert.Equal((30, batches), (await CountTimersAsync(t), receiver.Stored.Count));
        await PassAsync(15);
        Assert.All(keys, key => Assert.Null(receiver.Find(key)));
        await receiver.AssertEqualAsync(t.Tenant);
        Assert.Equal((0, 1), (await CountTimersAsync(t), receiver.Resends));
    }

    [Fact]
    public async Task An_expiry_is_delivered_although_no_subscriber_ran_then()
    {
        await using var t = await IndexedTenant.StartAsync(hasIndexes: false);
        await using var receiver = await Receiver.SubscribeAsync(t);
        await t.People.PutAsync("a", new Person("a"), ForAMinute);
        await receiver.AssertEqualAsync(t.Tenant);
        await receiver.StopAsync();
        Assert.Equal(0, (await t.People.ListSubscriptionsAsync())[0].Backlog);
        await PassAsync(120);
        var waiting = (await t.People.ListSubscriptionsAsync())[0];
        Assert.Equal(1, waiting.Backlog);
        Assert.InRange(waiting.Lag.TotalSeconds, 55, 65);
        receiver.Subscribe(t.Cluster.CreateClient().Tenants);
        await PassAsync(5);
        Assert.Null(receiver.Find("a"));
    }

    [Theory]
    [InlineData(1)]
    [InlineData(4)]
    public async Task A_busy_record_has_one_timer_and_a_lasting_or_deleted_one_has_none(int partitions)
    {
        await using var t = await IndexedTenant.StartAsync(partitions, hasIndexes: false);
        await using var receiver = await Receiver.SubscribeAsync(t);
        receiver.Before = _ => PassAsync(0.3);
        for (var i = 0; i < 60; i++, await PassAsync(0.2))
        {
            await t.Remote.PutAsync("busy", new Person(null, i), ForAMinute);
            if (i % 10 == 0)
                await Task.WhenAll("abc".Select(key => t.People.PutAsync($"{key}", new Person(null, i), ForAMinute).AsTask()));
        }

        await receiver.AssertEqualAsync(t.Tenant);
        Assert.Equal(4, await CountTimersAsync(t));
        await t.People.PutAsync("a", new Person("lasting"));
        await t.People.DeleteAsync("b");
        await t.People.PutAsync("c", new Person("kept"), new() { KeepExpiry = true });
        await receiver.AssertEqualAsync(t.Tenant);
        Assert.Equal(2, await CountTimersAsync(t));
        await PassAsync(65);
        Assert.Equal(("lasting", null, null), (receiver.Find("a")?.Email, receiver.Find("c"), receiver.Find("busy")));
    }

    [Fact]
    public async Task A_record_that_expires_during_its_handler_is_deleted_afterwards()
    {
        await using var t = await IndexedTenant.StartAsync(hasIndexes: false);
        await using var receiver = await Receiver.SubscribeAsync(t);
        receiver.Before = _ => PassAsync(3);
        await t.People.PutAsync("a", new Person("a"), new() { ExpiresAfter = TimeSpan.FromSeconds(2) });
        await Wait.UntilAsync(() => receiver.Find("a") is not null);
        await PassAsync(10);
        Assert.Null(receiver.Find("a"));
    }

    [Fact]
    public async Task A_record_expires_after_the_receiver_has_stored_a_page_that_counts_as_failed()
    {
        await using var t = await IndexedTenant.StartAsync(records: 3, hasIndexes: false);
        await t.People.PutAsync("a", new Person("a"), new() { ExpiresAfter = TimeSpan.FromSeconds(5) });
        await using var receiver = new Receiver();
        receiver.Before = async batch =>
        {
            if (batch.Records.Count < 4)
                return;
            // The request has stored the records, and its answer is lost.
            receiver.Store(new() { Tenant = batch.Tenant, Records = batch.Records, Version = batch.Version });
            await PassAsync(10);
            throw new TimeoutException();
        };
        receiver.Subscribe(t.Node.Tenants);
        await Wait.UntilAsync(() => receiver.Find("a") is not null);
        await PassAsync(60);
        await receiver.AssertEqualAsync(t.Tenant);
    }

    [Fact]
    public async Task The_end_of_a_lease_is_delivered()
    {
        await using var t = await IndexedTenant.StartAsync(hasIndexes: false);
        var (people, present) = (t.Tenant.Records("{p}/", PersonJson.Default.Person), new HashSet<string>());
        using var stop = new CancellationTokenSource();
        var running = t.Node.Tenants.SubscribeAsync("copy", "{p}/", PersonJson.Default.Person, (batch, _) =>
        {
            present.UnionWith(batch.Records.Select(record => record.Key));
            present.ExceptWith(batch.DeletedKeys);
            return Task.CompletedTask;
        }, null, stop.Token);
        await using (var held = await t.Tenant.LockAsync("{p}lock"))
        {
            await people.PutAsync("a", new Person("a"), new() { Lease = held });
            await PassAsync(70);
            Assert.Equal(["a"], present);
        }

        await PassAsync(35);
        Assert.Empty(present);
        await stop.CancelAsync();
        await running;
    }

    [Fact]
    public async Task A_tenants_token_delivers_the_expiry_in_a_tenant_whose_marks_fill_the_allowance()
    {
        await using var t = await IndexedTenant.StartAsync(records: 20, hasIndexes: false);
        await using var receiver = await Receiver.SubscribeAsync(t);
        await receiver.StopAsync();
        await t.Node.Tenants.AlterAsync(IndexedTenant.Name, settings => settings with { MaxKeys = 30 });
        var token = await t.Node.Tenants.CreateTokenAsync(IndexedTenant.Name);
        var client = t.Cluster.CreateClient(o => (o.Tenant, o.Token) = (IndexedTenant.Name, token));
        for (var i = 0; i < 20; i++)
            await client.Tenant.Records("p/", PersonJson.Default.Person).PutAsync($"{i:D3}", new Person(null), ForAMinute);
        for (var keys = await t.Tenant.CountAsync(KeyRange.All); keys < 60; keys++)
            await Testing.AllowanceTests.PutAsync(client.Tenant, $"other{keys}");
        receiver.Subscribe(client.Tenants);
        await receiver.AssertEqualAsync(t.Tenant);
        await PassAsync(70);
        Assert.Null(receiver.Find("019"));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_resend_without_room_for_its_timers_ends_and_another_one_delivers_the_expiry(bool limitsBytes)
    {
        await using var t = await IndexedTenant.StartAsync(records: 1, hasIndexes: false);
        for (var i = 0; i < 20; i++)
            await t.People.PutAsync($"e{i}", new Person(null), new() { ExpiresAfter = TimeSpan.FromMinutes(2) });
        await t.Node.Tenants.AlterAsync(IndexedTenant.Name, s => limitsBytes ? s with { MaxBytes = 600 } : s with { MaxKeys = 22 });
        var token = await t.Node.Tenants.CreateTokenAsync(IndexedTenant.Name);
        await using var receiver = new Receiver();
        receiver.Subscribe(t.Cluster.CreateClient(o => (o.Tenant, o.Token) = (IndexedTenant.Name, token)).Tenants, new() { MaxBatchSize = 5 });
        await PassAsync(100);
        Assert.Equal((1, 5), (receiver.Resends, receiver.Stored.Count));
        await PassAsync(200);
        Assert.Equal((2, null), (receiver.Resends, receiver.Find("e19")));
    }

    [Fact]
    public async Task An_administrators_client_stores_the_timers_of_a_resend_in_a_full_tenant()
    {
        await using var t = await IndexedTenant.StartAsync(hasIndexes: false);
        await t.People.PutAsync("a", new Person("a"), ForAMinute);
        await t.Node.Tenants.AlterAsync(IndexedTenant.Name, settings => settings with { MaxKeys = 1 });
        await using var receiver = new Receiver();
        receiver.Subscribe(t.Cluster.CreateClient().Tenants);
        await PassAsync(65);
        Assert.Equal((1, null), (receiver.Resends, receiver.Find("a")));
    }

    [Fact]
    public async Task A_resend_that_waits_for_its_quota_delays_no_change_of_another_tenant()
    {
        await using var t = await IndexedTenant.StartAsync(hasIndexes: false);
        var other = (await t.Node.Tenants.CreateAsync("other")).Records("p/", PersonJson.Default.Person);
        await using var receiver = new Receiver();
        receiver.Subscribe(t.Cluster.CreateClient().Tenants, new() { Concurrency = 1 });
        var forAnHour = new WriteOptions { ExpiresAfter = TimeSpan.FromHours(1) };
        await Task.WhenAll(Enumerable.Range(0, 300).Select(i => t.People.PutAsync($"{i}", new Person(null), forAnHour).AsTask()));
        await receiver.AssertEqualAsync(t.Tenant);
        await t.Node.Tenants.AlterAsync(IndexedTenant.Name, settings => settings with { MaxOperationsPerSecond = 20 });
        await PassAsync(5);
        await t.People.ResendAsync(Receiver.Name);
        for (var i = 0; i < 10; i++)
        {
            await other.PutAsync($"{i}", new Person("other"));
            await PassAsync(1);
            Assert.NotNull(receiver.Find($"{i}", "other"));
        }

        Assert.Equal(1, receiver.Resends);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Many_expiries_at_once_do_not_lock_the_tenant_out_of_its_operations(bool isClient)
    {
        await using var t = await IndexedTenant.StartAsync(hasIndexes: false);
        await using var receiver = new Receiver();
        await Task.WhenAll(Enumerable.Range(0, 300).Select(i => t.People.PutAsync($"{i}", new Person(null), ForAMinute).AsTask()));
        receiver.Subscribe(isClient ? t.Cluster.CreateClient().Tenants : t.Node.Tenants);
        await receiver.AssertEqualAsync(t.Tenant);
        await t.Node.Tenants.AlterAsync(IndexedTenant.Name, settings => settings with { MaxOperationsPerSecond = 100 });
        for (var (second, refused) = (0, 0); second < 90; second++, await PassAsync(1))
        {
            refused = await Record.ExceptionAsync(async () => await t.Tenant.GetAsync("other")) is null ? 0 : refused + 1;
            Assert.InRange(refused, 0, 5);
        }

        await receiver.AssertEqualAsync(t.Tenant);
    }

    [Fact]
    public async Task A_damaged_key_among_the_timers_hides_no_expiry()
    {
        await using var t = await IndexedTenant.StartAsync(hasIndexes: false);
        await using var receiver = await Receiver.SubscribeAsync(t);
        await t.Tenant.PutAsync((byte[])[.. new RecordKeys("p/").SubscriptionOf(Receiver.Name).Timers.From.Span, (byte)'!'], "x"u8.ToArray());
        await t.People.PutAsync("a", new Person("a"), ForAMinute);
        await PassAsync(70);
        Assert.Equal((null, 0), (receiver.Find("a"), await CountTimersAsync(t)));
    }

    private static async Task<int> CountTimersAsync(IndexedTenant t) =>
        (int)await t.Tenant.CountAsync(new RecordKeys("p/").SubscriptionOf(Receiver.Name).Timers);

    private static Task PassAsync(double seconds) => Wait.SimulatedAsync(TimeSpan.FromSeconds(seconds), default);
}
