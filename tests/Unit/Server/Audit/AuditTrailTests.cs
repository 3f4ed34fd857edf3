using System.Collections.Concurrent;
using RaftKv.AspNetCore.Http;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Hosting.Audit;
using RaftKv.Hosting.Cluster;
using RaftKv.Redis.Audit;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Hosting;
using RaftKv.Tests.Unit.Server.Http;
using RaftKv.Tests.Unit.Server.Resp;
using RaftKv.Tests.Unit.Transport;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Audit;

/// <summary>The replicated log of administrative actions.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class AuditTrailTests
{
    [Fact]
    public async Task The_newest_actions_stay_and_refused_attempts_never_remove_one()
    {
        using var executor = new MemoryExecutor { Time = 1_000_000 };
        var trail = new AuditTrail(new(executor, TimeSpan.FromSeconds(5)), "n1");
        for (var i = 0; i < AuditTrail.MaxActions + 3; i++)
        {
            executor.Time++;
            trail.Begin("ops", "a:1", "dropTenant", $"{i}").End("204");
        }

        for (var i = 0; i < AuditTrail.MaxRefusals + 3; i++)
            trail.AddRefusal("", "b:1", "refused", $"{i}", "wrong");
        for (var i = 0; i < AuditTrail.MaxQueueActions + 3; i++)
            trail.Begin("app", "b:1", AuditTrail.RetryDeadLetters, $"{i}").End("200");
        await trail.TrimAsync(default);
        var actions = await trail.ListAsync(null, "DROPTENANT", int.MaxValue, default);
        Assert.Equal(AuditTrail.MaxActions, actions.Entries.Count);
        Assert.Equal((AuditTrail.MaxActions + 2).ToString(System.Globalization.CultureInfo.InvariantCulture), actions.Entries[0].Detail);
        Assert.Equal("3", actions.Entries[^1].Detail);
        Assert.Equal(AuditTrail.MaxRefusals, (await trail.ListAsync(null, "refused", int.MaxValue, default)).Entries.Count);
        var latest = await trail.ListAsync(actions.Entries[1].Time, "dropTenant", 1, default);
        Assert.Equal((1, true), (latest.Entries.Count, latest.HasMore));
    }

    [Fact]
    public async Task One_log_entry_removes_a_hundred_old_records()
    {
        using var executor = new MemoryExecutor();
        var catalogue = new RaftKv.Hosting.Catalogue(executor, TimeSpan.FromMinutes(1));
        for (var i = 0; i < AuditTrail.MaxRefusals + 250; i++)
            await catalogue.PutAsync(System.Text.Encoding.UTF8.GetBytes($"audit-refused/{i}"), [], default, default);
        var writes = 0;
        executor.Fault = operation =>
        {
            writes += operation.Kind == OperationKind.Write ? 1 : 0;
            return null;
        };
        await new AuditTrail(catalogue, "n1").TrimAsync(default);
        Assert.Equal((3, AuditTrail.MaxRefusals), (writes, await catalogue.ScanKeysAsync("audit"u8.ToArray(), default).CountAsync()));
    }

    /// <summary>A node can stop at any moment after it has submitted the action.</summary>
    [Fact]
    public void The_record_is_submitted_before_the_action_and_does_not_delay_it()
    {
        using var executor = new MemoryExecutor(MemoryExecutorMode.Manual);
        var trail = new AuditTrail(new(executor, TimeSpan.FromSeconds(5)), "n1");
        var action = trail.Begin("ops", "a:1", "dropTenant", "orders");
        // The second operation can be the removal of old records.
        Assert.InRange(executor.Waiting, 1, 2);
        executor.Turn();
        Assert.Null(ReadOutcome());
        action.End("204");
        // A pool thread submits the outcome if it has not seen the first write end yet.
        Wait.Until(() => ReadOutcome() == "204");

        string? ReadOutcome()
        {
            var list = trail.ListAsync(null, null, 10, default);
            while (!list.IsCompleted)
                executor.Turn();
            return Assert.Single(list.GetAwaiter().GetResult().Entries).Outcome;
        }
    }

    [Fact]
    public async Task Requests_are_recorded_with_their_caller_and_without_secrets()
    {
        using var executor = new MemoryExecutor();
        var trail = new AuditTrail(new(executor, TimeSpan.FromSeconds(5)), "n1");
        using var log = new AdministrationLog(new LineLogger(), TimeProvider.System) { Trail = trail };
        await using var node = await HttpNode.StartAsync(administration: log);
        await node.StatusAsync("PUT", "/v1/tenants/users");
        using var made = await node.SendAsync("POST", "/v1/tenants/users/tokens");
        var token = (await made.Content.ReadAsStringAsync()).Split('"')[3];
        await node.StatusAsync("GET", "/v1/tenants");
        await node.StatusAsync("DELETE", "/v1/tenants/nobody");
        using var http = new HttpClient { BaseAddress = node.Address };
        var text = await http.GetStringAsync(new Uri("/v1/audit?since=1h", UriKind.Relative));
        await node.StopAsync();
        Assert.DoesNotContain(token, text, StringComparison.Ordinal);
        var entries = (await trail.ListAsync(null, null, 10, default)).Entries;
        Assert.Equal(
            ["client createTenant PUT /v1/tenants/users 201", "client createToken POST /v1/tenants/users/tokens 201",
                "client dropTenant DELETE /v1/tenants/nobody 404 unknown-tenant"],
            entries.Select(e => $"{e.Who} {e.Action} {e.Detail} {e.Outcome}").Order(StringComparer.Ordinal));
        Assert.All(entries, e => Assert.Equal("n1", e.Node));
    }

    [Fact]
    public async Task Retries_and_discards_of_dead_letters_are_recorded_unless_they_are_refused()
    {
        using var executor = new MemoryExecutor();
        var trail = new AuditTrail(new(executor, TimeSpan.FromSeconds(5)), "n1");
        using var log = new AdministrationLog(new LineLogger(), TimeProvider.System) { Trail = trail };
        await using var node = await HttpNode.StartAsync(administration: log);
        node.Executor.FeatureLevel = Engine.State.FeatureLevel.Current;
        var dead = node.Tenants.Open("orders").Queue("q").DeadLetters;
        await dead.EnqueueAsync("a");
        var discard = $"discard?id={(await dead.PeekAsync().SingleAsync()).Id}";
        foreach (var path in new[] { discard, discard, "retry" })
            await node.StatusAsync("POST", $"/v1/tenants/orders/queues/q/{path}");
        await node.StopAsync();
        Assert.Equal(
            ["discardDeadLetter 204", "retryDeadLetters 200"],
            (await trail.ListAsync(null, null, 10, default)).Entries.Select(e => $"{e.Action} {e.Outcome}").Order(StringComparer.Ordinal));
    }

    [Fact]
    public async Task Cancellations_and_deletions_of_ranges_are_recorded_unless_they_have_changed_nothing()
    {
        using var executor = new MemoryExecutor();
        var trail = new AuditTrail(new(executor, TimeSpan.FromSeconds(5)), "n1");
        using var log = new AdministrationLog(new LineLogger(), TimeProvider.System) { Trail = trail };
        await using var node = await HttpNode.StartAsync(administration: log);
        node.Executor.FeatureLevel = Engine.State.FeatureLevel.Current;
        var tenant = node.Tenants.Open("orders");
        await tenant.Queue("q").EnqueueAsync("a", new() { Id = "m", Delay = TimeSpan.FromHours(1) });
        foreach (var key in Enumerable.Range(0, 250).Select(i => $"k{i}").Append("k{g}").Append("a"))
            await tenant.PutAsync(key, "v");
        await tenant.GuardAsync("k{g}", "lock{g}");
        foreach (var id in "mm")
            await node.StatusAsync("POST", $"/v1/tenants/orders/queues/q/cancel?id={id}");
        // The guard stops the second step of one deletion, and the first step of the next.
        foreach (var prefix in "akk")
            await node.StatusAsync("DELETE", $"/v1/tenants/orders/range?prefix={prefix}");
        await node.StopAsync();
        Assert.Equal(
            ["cancelMessage 204", "deleteRange 200", "deleteRange 409"],
            (await trail.ListAsync(null, null, 10, default)).Entries.Select(e => $"{e.Action} {e.Outcome?[..3]}").Order(StringComparer.Ordinal));
    }

    [Fact]
    public async Task Redis_commands_of_administrators_are_recorded()
    {
        using var executor = new MemoryExecutor();
        var trail = new AuditTrail(new(executor, TimeSpan.FromSeconds(5)), "n1");
        using var log = new AdministrationLog(new LineLogger(), TimeProvider.System) { Trail = trail };
        using var fixture = new RespFixture(administration: log, requiresToken: true, schedule: static item => item.Execute());
        var token = await fixture.CreateTenantAsync("orders");
        var ops = await fixture.Tenants.Parts.Tokens.CreateTokenAsync("ops", TokenRole.Administrator, null, null, default);
        foreach (var shown in new[] { token, ops })
        {
            var client = fixture.Connect();
            client.Do("AUTH", "orders", shown);
            client.Do("FLUSHALL");
            client.Do("CONFIG", "SET", "maxmemory", "secret");
            client.Do("SET", "k", "v");
        }

        Assert.Equal(["CONFIG SET maxmemory of tenant orders", "FLUSHALL of tenant orders"],
            (await trail.ListAsync(null, null, 10, default)).Entries.Select(e => e.Detail).Order(StringComparer.Ordinal));
        Assert.All((await trail.ListAsync(null, null, 10, default)).Entries, e =>
        {
            Assert.Equal("ops", e.Who);
            Assert.DoesNotContain("secret", e.Outcome, StringComparison.Ordinal);
        });
        fixture.Connect().Do("AUTH", "orders", "wrong");
        fixture.Connect().Do("AUTH", "orders", "wrong");
        Assert.Equal("client:1 tenant orders", Assert.Single((await trail.ListAsync(null, "refused", 10, default)).Entries) is var refused
            ? $"{refused.Address} {refused.Detail}" : "");
    }

    [Fact]
    public async Task Calls_of_an_embedding_application_are_recorded_once()
    {
        await using var cluster = new TestCluster(1);
        var node = await cluster.StartAsync(0);
        await node.FirstReady;
        await node.Tenants.CreateAsync("orders");
        await node.Tenants.CreateTokenAsync("orders");
        await node.Groups.SetWeightAsync(1, 2);
        await Assert.ThrowsAsync<UnknownMemberException>(() => node.Members.RemoveAsync("n9"));
        await node.Tenants.DropAsync("orders");
        IReadOnlyList<AuditEntry> entries;
        do
            entries = (await node.Audit.ListAsync(null, null, 10, default)).Entries;
        while (entries.Count < 5 || entries.Any(e => e.Outcome is null));
        Assert.Equal(
            ["changeGroup group 1: weight 2 done", "createTenant orders done", "createToken orders done", "dropTenant orders done",
                "removeNode n9 There is no node n9 in the cluster."],
            entries.Select(e => $"{e.Action} {e.Detail} {e.Outcome}").Order(StringComparer.Ordinal));
        Assert.All(entries, e => Assert.Equal(("local", ""), (e.Who, e.Address)));
    }

    /// <summary>An action succeeds while the meta group has no leader, and its record is written later.</summary>
    [Fact]
    public async Task A_record_is_written_when_the_catalogue_answers_again()
    {
        using var executor = new MemoryExecutor();
        var refused = new ConcurrentBag<bool>();
        executor.Fault = _ =>
        {
            refused.Add(true);
            return (OperationStatus.Unavailable, "there is no leader");
        };
        var trail = new AuditTrail(new(executor, TimeSpan.FromMilliseconds(1)), "n1");
        trail.Begin("ops", "a:1", "dropTenant", "orders").End("204");
        Assert.NotEmpty(refused);
        executor.Fault = null;
        AuditList list;
        do
            list = await trail.ListAsync(null, null, 10, default);
        while (list.Entries is not [{ Outcome: "204" }]);
    }

    [Theory]
    [InlineData("90min", "2026-12-31 10:30")]
    [InlineData("7d", "2026-12-24 12:00")]
    [InlineData("2026-12-01", "2026-12-01 00:00")]
    [InlineData("2026-12-01 08:30:00Z", "2026-12-01 08:30")]
    [InlineData("2026-12-01T08:30+01:00", "2026-12-01 07:30")]
    [InlineData("01/02/2026", null)]
    [InlineData("5", null)]
    [InlineData("4000000d", null)]
    public void Times_are_dates_or_look_back(string text, string? expected)
    {
        var isRead = AuditApi.TryReadTime(text, new DateTimeOffset(2026, 12, 31, 12, 0, 0, TimeSpan.Zero), out var time);
        Assert.Equal(expected, isRead ? time.ToString("yyyy-MM-dd HH:mm", System.Globalization.CultureInfo.InvariantCulture) : null);
    }
}
