using System.Diagnostics;
using RaftKv.Hosting;
using RaftKv.Hosting.Indexes;
using RaftKv.Hosting.Requests;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Indexes;

/// <summary>A <see cref="Receiver"/> that follows the guide ends equal to the records, also if it gets late requests and refuses records.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public class ReceiverContractTests
{
    private const string Acme = IndexedTenant.Name;

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public async Task The_receiver_ends_equal_after_late_requests_refusals_outages_deployments_and_a_rollback(int seed)
    {
        await using var t = await IndexedTenant.StartAsync(partitions: seed, records: 10, hasIndexes: false);
        await using var receiver = new Receiver();
        var (random, late, refuses) = (new Random(seed), new List<RecordBatch<Person>>(), true);
        using var backup = new MemoryStream();
        receiver.Before = async batch =>
        {
            await PassAsync(random.NextDouble() / 20);
            await (refuses ? Receiver.RefuseNegativeAge(batch) : Task.CompletedTask);
            if (!receiver.IsAway && random.Next(4) == 0)
                late.Add(batch);
        };
        for (var generation = 0; generation <= 4; generation++)
        {
            // Each failure begins a new turn, and each resend repairs the copy. So the search ends without either.
            var isCalm = generation == 4;
            refuses = !isCalm;
            await receiver.StopAsync();
            foreach (var own in new[] { generation / 2, (generation + 1) / 2 })
                receiver.Subscribe(t.Node.Tenants, new() { MaxBatchSize = 8, MaxRetryDelay = TimeSpan.FromSeconds(2), Generation = own });
            for (var step = 0; step < 100; step++, await PassAsync(random.NextDouble() / 5))
            {
                var key = $"{random.Next(random.Next(2) == 0 ? 4 : 80)}";
                await (random.Next(4) == 0 ? t.People.DeleteAsync(key) : t.People.PutAsync(key, new Person(null, random.Next(-20, 100))));
                if (random.Next(50) == 0)
                    await t.People.DeleteRangeAsync(KeyRange.Prefix(key[..1]));
                receiver.IsAway = !isCalm && random.Next(receiver.IsAway ? 10 : 40) == 0 != receiver.IsAway;
                if (late.Count > 3)
                    StoreLate();
            }

            backup.Position = 0;
            if (generation == 1)
                await t.Node.BackupAsync(backup);
            else if (generation == 2)
                await t.Node.RestoreAsync(backup, new() { Tenants = [Acme], Replace = true });
        }

        await receiver.AssertEqualAsync(t.Tenant);
        while (late.Count > 0)
            StoreLate();
        await receiver.AssertEqualAsync(t.Tenant);
        Assert.InRange(receiver.Ignored, 10, int.MaxValue);

        void StoreLate()
        {
            var place = random.Next(late.Count);
            receiver.Store(late[place]);
            late.RemoveAt(place);
        }
    }

    [Theory]
    [InlineData(1, false)]
    [InlineData(4, true)]
    public async Task A_deleted_range_leaves_the_indexes_and_the_receiver_without_a_resend(int partitions, bool isRemote)
    {
        await using var t = await IndexedTenant.StartAsync(partitions, records: 300);
        await t.Tenant.PutAsync("q", "no record");
        await using var receiver = await Receiver.SubscribeAsync(t);
        var people = isRemote ? t.Remote : t.People;

        Assert.Equal(100, await people.DeleteRangeAsync(KeyRange.Prefix("1")));
        Assert.True(await people.VerifyIndexesAsync() is { IsConsistent: true, Records: 200 });
        await people.PutAsync("heir", new Person("150@x"));
        await receiver.AssertEqualAsync(t.Tenant);

        Assert.Equal(201, await people.DeleteRangeAsync(KeyRange.All));
        await receiver.AssertEqualAsync(t.Tenant);
        Assert.True(await people.VerifyIndexesAsync() is { IsConsistent: true, Records: 0 });
        Assert.Equal((1, "no record"), (receiver.Resends, (await t.Tenant.GetAsync("q"))?.Text));
    }

    [Fact]
    public async Task A_deletion_of_a_range_that_fails_at_a_later_step_says_so()
    {
        await using var t = await IndexedTenant.StartAsync(records: 300);
        var deletion = t.People.DeleteRangeAsync(KeyRange.All);
        await Wait.UntilAsync(async () => await t.People.GetAsync("020") is null);
        await t.Tenant.PutAsync("~indexes/p/", "overwritten");
        var failure = await Assert.ThrowsAsync<PartialDeleteException>(() => deletion);
        Assert.Equal(300 - await t.People.CountAsync(KeyRange.All), failure.Deleted);
    }

    [Fact]
    public async Task A_request_that_arrives_after_its_repetition_and_the_next_batch_is_ignored()
    {
        await using var t = await IndexedTenant.StartAsync(hasIndexes: false);
        await using var receiver = await Receiver.SubscribeAsync(t);
        await t.People.PutAsync("a", new Person("a"));
        await PassAsync(0.5);
        var first = Assert.Single(receiver.Stored, batch => batch.Records.Count > 0);
        Assert.Equal((Acme, "p/", Receiver.Name), (first.Tenant, first.Prefix, first.Subscription));
        await t.People.DeleteAsync("a");
        await PassAsync(0.5);
        receiver.Store(first);
        Assert.Equal((null, 1), (receiver.Find("a"), receiver.Ignored));
    }

    [Fact]
    public async Task No_batch_has_a_version_above_the_stored_one_although_a_turn_runs_out_of_versions()
    {
        const int Records = SubscriptionState.VersionsPerTurn + 50;
        await using var t = await IndexedTenant.StartAsync(records: Records, hasIndexes: false);
        var stored = new SubscriptionStore(new RecordStore(t.Tenant.Client.Pin(), "p/"), Receiver.Name, default);
        var above = 0;
        await using var receiver = new Receiver
        {
            Before = async batch => above += batch.Tenant == Acme && batch.Version > (await stored.ReadAsync()).State!.Version ? 1 : 0,
        };
        receiver.Subscribe(t.Node.Tenants, new() { MaxBatchSize = 1 });
        await receiver.AssertEqualAsync(t.Tenant);
        var versions = receiver.Stored.Where(batch => batch.Tenant == Acme).Select(batch => batch.Version).ToList();
        Assert.Equal((Records, 0, 0), (versions.Distinct().Count(), receiver.Ignored, above));
    }

    [Fact]
    public async Task A_higher_generation_resends_once_and_again_after_each_turn_of_a_lower_one()
    {
        await using var t = await IndexedTenant.StartAsync(records: 3, hasIndexes: false);
        await using var receiver = await Receiver.SubscribeAsync(t);
        foreach (var (generation, resends) in new[] { (1, 2), (1, 2), (0, 2), (1, 3) })
        {
            await receiver.StopAsync();
            if (generation == 0)
                await t.People.PutAsync("a", new Person("a"));
            receiver.Subscribe(t.Node.Tenants, new() { Generation = generation });
            await receiver.AssertEqualAsync(t.Tenant);
            Assert.Equal(resends, receiver.Resends);
        }
    }

    [Fact]
    public async Task A_state_of_0_6_is_read_and_keeps_its_length_with_any_generation()
    {
        await using var t = await IndexedTenant.StartAsync(hasIndexes: false);
        await t.Tenant.PutAsync("s", """{"version":7,"anchor":3,"resendVersion":null,"continuation":null,"unmarked":1,"behindSince":5}""");
        var state = SubscriptionState.Read([], await t.Tenant.GetAsync("s"))!;
        Assert.Equal(new(7, 3, null, null, 1), state);
        var widest = new SubscriptionState(9_999_999_999_999_999, ulong.MaxValue, 9_999_999_999_999_999, null, 9_999_999_999, int.MaxValue)
            .WithResendAt(long.MaxValue, 0);
        Assert.Equal(state.ToBytes().Length, widest.ToBytes().Length);
    }

    [Theory]
    [InlineData(12, 2)]
    [InlineData(200, 40)]
    public async Task Refused_records_are_found_once_and_listed_and_then_delay_no_change(int count, int seconds)
    {
        await using var t = await IndexedTenant.StartAsync(hasIndexes: false);
        await using var receiver = await Receiver.SubscribeAsync(t);
        await receiver.StopAsync();
        await Task.WhenAll(Enumerable.Range(100, count).Select(i => t.People.PutAsync($"{i}", new Person(null, -1)).AsTask()));
        await t.People.PutAsync("good", new Person("good"));
        receiver.Before = Receiver.RefuseNegativeAge;
        receiver.Subscribe(t.Node.Tenants);
        await PassAsync(seconds);
        Assert.NotNull(receiver.Find("good"));
        var listed = Assert.Single(await t.People.ListSubscriptionsAsync());
        Assert.Equal((count, count), (listed.Backlog, listed.Refused));
        Assert.Equal(Enumerable.Range(100, Math.Min(count, 20)).Select(i => $"{i}"), listed.RefusedKeys);

        await receiver.StopAsync();
        await t.People.PutAsync("later", new Person("later"));
        receiver.Subscribe(t.Node.Tenants);
        await PassAsync(0.5);
        Assert.NotNull(receiver.Find("later"));
        await PassAsync(300);
        Assert.Contains("lag of subscription copy", t.Node.Tenants.Context.Problems.List().Select(problem => problem.Service));
        await t.People.PutAsync("105", new Person("corrected"));
        await PassAsync(0.5);
        Assert.Equal(count - 1, Assert.Single(await t.People.ListSubscriptionsAsync()).Refused);

        receiver.Before = _ => Task.CompletedTask;
        await PassAsync(35);
        Assert.Equal(0, Assert.Single(await t.People.ListSubscriptionsAsync()).Backlog);
        await receiver.AssertEqualAsync(t.Tenant);
    }

    [Fact]
    public async Task A_resend_passes_records_that_cannot_be_read_and_drops_their_copies()
    {
        await using var t = await IndexedTenant.StartAsync(records: 30, hasIndexes: false);
        await using var receiver = await Receiver.SubscribeAsync(t, new() { MaxBatchSize = 8 });
        await t.Tenant.PutAsync("p/001", "no JSON");
        await t.Tenant.PutAsync("p/029", "no JSON");
        await t.Tenant.DeleteAsync("p/020");
        await t.People.ResendAsync(Receiver.Name);
        await PassAsync(3);
        Assert.True(await t.People.ListSubscriptionsAsync() is [{ IsResending: false, RefusedKeys: ["001", "029"] }]);
        Assert.Equal((null, null, "28@x"), (receiver.Find("001"), receiver.Find("020"), receiver.Find("028")?.Email));
    }

    [Theory]
    [InlineData(1)]
    [InlineData(7)]
    [InlineData(100)]
    public async Task An_outage_during_a_resend_takes_no_copy_from_the_receiver(int seconds)
    {
        await using var t = await IndexedTenant.StartAsync(records: 30, hasIndexes: false);
        await using var receiver = await Receiver.SubscribeAsync(t);
        receiver.IsAway = true;
        await t.People.ResendAsync(Receiver.Name);
        await PassAsync(seconds);
        receiver.IsAway = false;
        await receiver.AssertEqualAsync(t.Tenant);
        Assert.Equal((2, 0), (receiver.Resends, receiver.Dropped));
    }

    [Fact]
    public async Task A_resend_ends_while_new_records_are_refused()
    {
        await using var t = await IndexedTenant.StartAsync(records: 200, hasIndexes: false);
        await using var receiver = await Receiver.SubscribeAsync(t);
        receiver.Before = Receiver.RefuseNegativeAge;
        for (var i = 0; i < 120; i++, await PassAsync(0.2))
        {
            await t.People.PutAsync($"new{i:D3}", new Person(null, -1));
            if (i == 30)
                await t.People.ResendAsync(Receiver.Name);
            // The receiver shows that it works.
            await t.People.PutAsync("000", new Person(null, i));
        }

        Assert.Equal(2, receiver.Resends);
    }

    [Fact]
    public async Task A_resend_keeps_the_copies_while_most_records_are_refused()
    {
        await using var t = await IndexedTenant.StartAsync(records: 10, hasIndexes: false);
        await using var receiver = await Receiver.SubscribeAsync(t);
        receiver.Before = batch => batch.Records.Any(record => record.Value.Age > 3) ? throw new FormatException() : Task.CompletedTask;
        await t.People.ResendAsync(Receiver.Name);
        await PassAsync(120);
        Assert.True(await t.People.ListSubscriptionsAsync() is [{ IsResending: true, Refused: 6 }]);
        receiver.Before = _ => Task.CompletedTask;
        await receiver.AssertEqualAsync(t.Tenant);
        Assert.Equal(0, receiver.Dropped);
    }

    [Theory]
    [InlineData(1)]
    [InlineData(100)]
    public async Task An_instance_that_does_not_reach_the_receiver_gives_way(int changes)
    {
        await using var t = await IndexedTenant.StartAsync(hasIndexes: false);
        var options = new SubscriptionOptions { MaxRetryDelay = TimeSpan.FromSeconds(1) };
        await using var cutOff = await Receiver.SubscribeAsync(t, options);
        (cutOff.Before, cutOff.IsAway) = (_ => PassAsync(5), true);
        await Task.WhenAll(Enumerable.Range(0, changes).Select(i => t.People.PutAsync($"{i}", new Person(null, i)).AsTask()));
        await PassAsync(7);
        await using var receiver = new Receiver();
        receiver.Subscribe(t.Node.Tenants, options);
        await PassAsync(25);
        Assert.Equal(0, Assert.Single(await t.People.ListSubscriptionsAsync()).Backlog);
    }

    [Theory]
    [InlineData(1, false)]
    [InlineData(4, true)]
    public async Task A_tenants_token_stores_refusals_in_a_full_tenant(int partitions, bool limitsBytes)
    {
        await using var t = await IndexedTenant.StartAsync(partitions, hasIndexes: false);
        await using var receiver = await Receiver.SubscribeAsync(t);
        await receiver.StopAsync();
        await Task.WhenAll(Enumerable.Range(10, 20).Select(i => t.People.PutAsync($"{i}", new Person(null, i < 29 ? -1 : 1)).AsTask()));
        await PassAsync(5);
        var (tenants, used) = (t.Node.Tenants, await t.Node.Tenants.DescribeAsync(Acme));
        await tenants.AlterAsync(Acme, settings => limitsBytes ? settings with { MaxBytes = used.Bytes } : settings with { MaxKeys = 40 });
        await PassAsync(2);
        var token = await tenants.CreateTokenAsync(Acme);
        receiver.Before = Receiver.RefuseNegativeAge;
        receiver.Subscribe(t.Cluster.CreateClient(o => (o.Tenant, o.Token) = (Acme, token)).Tenants);
        await PassAsync(30);
        Assert.True(await t.People.ListSubscriptionsAsync() is [{ Backlog: 19, Refused: 19 }]);
    }

    [Fact]
    public async Task The_lag_is_that_of_the_oldest_refusal_and_a_lower_generation_causes_no_resend_for_it()
    {
        await using var t = await IndexedTenant.StartAsync(records: 5, hasIndexes: false);
        await using var receiver = await Receiver.SubscribeAsync(t, new() { Generation = 1 });
        receiver.Before = Receiver.RefuseNegativeAge;
        await t.People.PutAsync("z", new Person(null, -1));
        await PassAsync(100);
        await t.People.PutAsync("a", new Person(null, -1));
        await PassAsync(10);
        receiver.Subscribe(t.Node.Tenants);
        await PassAsync(200);
        Assert.InRange(t.Node.Tenants.Context.Metrics!.SubscriptionLags.Values.Max(entry => entry.Lag()).TotalSeconds, 309, 312);
        Assert.Equal(1, receiver.Resends);
    }

    [Fact]
    public async Task A_tenant_whose_requests_time_out_leaves_the_slot_to_others_most_of_the_time()
    {
        await using var t = await IndexedTenant.StartAsync(hasIndexes: false);
        await using var receiver = await Receiver.SubscribeAsync(t);
        await receiver.StopAsync();
        await Task.WhenAll(Enumerable.Range(0, 200).Select(i => t.People.PutAsync($"{i}", new Person(null, i)).AsTask()));
        var seconds = 0;
        (receiver.Before, receiver.IsAway) = (batch => PassAsync(batch.Tenant == Acme && (seconds += 2) > 0 ? 2 : 0), true);
        receiver.Subscribe(t.Node.Tenants);
        await PassAsync(600);
        Assert.InRange(seconds, 60, 600 / 3);
    }

    [Fact]
    public async Task A_receiver_that_is_away_gets_fewer_and_fewer_requests()
    {
        await using var t = await IndexedTenant.StartAsync(records: 20, hasIndexes: false);
        await using var receiver = await Receiver.SubscribeAsync(t);
        var requests = 0;
        (receiver.Before, receiver.IsAway) = (_ => Task.FromResult(++requests), true);
        await Task.WhenAll(Enumerable.Range(0, 20).Select(i => t.People.PutAsync($"{i:D3}", new Person(null, i)).AsTask()));
        await PassAsync(120);
        requests = 0;
        await PassAsync(120);
        Assert.InRange(requests, 20, 100);
    }

    [Fact]
    public async Task A_tenant_above_its_quota_of_operations_delays_no_other()
    {
        await using var t = await IndexedTenant.StartAsync(hasIndexes: false);
        var other = (await t.Node.Tenants.CreateAsync("other")).Records("p/", PersonJson.Default.Person);
        await t.Tenant.PutAsync("large", new string('x', 2 << 20));
        await t.Node.Tenants.AlterAsync(Acme, settings => settings with { MaxOperationsPerSecond = 20 });
        await using var receiver = await Receiver.SubscribeAsync(t, new() { Concurrency = 1 });
        await PassAsync(10);

        // The first tenant exceeds its quota while it waits for the only slot.
        var mayEnd = new TaskCompletionSource();
        receiver.Before = _ => mayEnd.Task;
        await other.PutAsync("first", new Person("first"));
        await PassAsync(0.5);
        await t.People.PutAsync("a", new Person("a"));
        await PassAsync(3);
        await t.Tenant.GetAsync("large");
        await other.PutAsync("second", new Person("second"));
        mayEnd.SetResult();
        await PassAsync(0.5);
        Assert.Equal((null, "second"), (receiver.Find("a"), receiver.Find("second", "other")?.Email));
    }

    [Fact]
    public async Task Only_the_handler_of_a_batch_has_a_span()
    {
        await using var t = await IndexedTenant.StartAsync(records: 1, hasIndexes: false);
        using var spans = new SpanRecorder(alsoNamed: "deliver traced");
        using var stop = new CancellationTokenSource();
        var seen = new HashSet<(bool IsSuppressed, string? Span)>();
        var options = new SubscriptionOptions { TenantFilter = name => Note() && name == Acme };
        var running = t.Node.Tenants.SubscribeAsync(
            "traced", "p/", PersonJson.Default.Person, (_, _) => Task.FromResult(Note()), options, stop.Token);
        await PassAsync(10);
        await stop.CancelAsync();
        await running;
        Assert.Equal([(false, "deliver traced"), (true, null)], seen.OrderBy(each => each.IsSuppressed));
        var span = Assert.Single(spans.Ended);
        Assert.Equal((Acme, null), (span.GetTagItem("db.namespace"), span.Parent));

        bool Note()
        {
            seen.Add((RequestMetrics.AreSpansSuppressed, Activity.Current?.OperationName));
            return true;
        }
    }

    private static Task PassAsync(double seconds) => Wait.SimulatedAsync(TimeSpan.FromSeconds(seconds), default);
}
