using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Caching.Distributed;
using Microsoft.Extensions.DependencyInjection;
using RaftKv.Caching;
using RaftKv.Hosting;
using RaftKv.Hosting.Export;
using RaftKv.Hosting.Indexes;
using RaftKv.Hosting.Locks;
using RaftKv.Hosting.Tenants;
using RaftKv.Hosting.Transactions;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Web;

[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class ProblemDetailsTests
{
    private const string Secret = "secret";

    [Fact]
    public async Task Each_exception_has_its_answer_and_only_the_log_has_its_message()
    {
        var (outage, unknown) = (new UnavailableException(UnavailableCause.NoLeader, Secret), new OutcomeUnknownException(Secret, default));
        var full = new QuotaExceededException(Secret) { Quota = TenantQuota.Bytes };
        (Exception Failure, string Answer)[] rows =
        [
            (outage, "503 unavailable refused 1"),
            (new UnavailableException(UnavailableCause.DiskFull, Secret), "503 unavailable refused"),
            (new UnknownTenantException(Secret), "503 unavailable refused 1"),
            (new TransactionConflictException("secret"u8.ToArray(), 3, default), "503 unavailable refused 1"),
            (new IndexNotReadyException(Secret, Secret, Secret) { IsTemporary = true }, "503 unavailable refused 1"),
            (new IndexNotReadyException(Secret, Secret, Secret), "500"),
            (new DeadlockException(Secret), "503 deadlock refused"),
            (new QuotaExceededException(Secret) { Quota = TenantQuota.Operations }, "429 quota-exceeded refused 1"),
            (full, "429 quota-exceeded refused"),
            (new TooLongException(Secret), "413 too-long refused"),
            (new LimitExceededException(Secret), "413 too-long refused"),
            (new TenantExistsException(Secret), "409 already-exists refused"),
            (new DuplicateValueException([new() { Index = "i", Key = "k", OtherKey = "o", Value = Secret }], ""), "409 already-exists refused"),
            (new WrongValueException(Secret), "409 wrong-value refused"),
            (new CommandRefusedException(Secret), "409 change-not-possible refused"),
            (new StaleFencingTokenException(Secret, Secret, 1, 2), "409 stale-token refused"),
            (new MessageLostException(), "409 stale-token refused"),
            (unknown, "504 outcome-unknown unknown"),
            (new UnavailableException(Secret) { MayLeaveClaim = true }, "504 outcome-unknown unknown"),
            (new PartialDeleteException(1, outage), "504 outcome-unknown unknown"),
            (new PartialDeleteException(1, new LimitExceededException(Secret)), "504 outcome-unknown unknown"),
            (new PartialLoadException(1, [], full), "504 outcome-unknown unknown"),
            (new ImportException(2, full, new()), "504 outcome-unknown unknown"),
            (new ClientAccessException(Secret), "500"),
            (new CommandFailedException(Secret), "500"),
            (new RaftKvException(Secret), "500"),
            (new ArgumentException(Secret), "500"),
            (new AggregateException(outage, unknown), "500"),
        ];
        await using var cluster = await TestCluster.StartAsync();
        await using var service = await MemoryService.StartAsync(
            cluster.Nodes[0], _ => { }, app => app.MapGet("/{row}", void (int row) => throw rows[row].Failure));
        foreach (var (row, (failure, expected)) in rows.Index())
        {
            service.Log.Clear();
            var answer = await service.SendAsync($"/{row}");
            Assert.Equal((failure, expected), (failure, Summarize(answer)));
            Assert.Equal("application/problem+json", answer.Headers.ContentType);
            Assert.DoesNotContain(Secret, answer.Body, StringComparison.Ordinal);
            var level = answer.Status switch { < 500 => "Debug", 500 => "Error", _ => "Warning" };
            Assert.Equal(failure is not DuplicateValueException,
                service.Log.Any(line => line.StartsWith(level, StringComparison.Ordinal) && line.Contains(failure.Message)));
        }
    }

    [ApiFact]
    public async Task A_wrong_name_or_continuation_is_the_fault_of_the_caller_and_a_wrong_range_is_not()
    {
        await using var cluster = await TestCluster.StartAsync();
        await using var service = await MemoryService.StartAsync(
            cluster.Nodes[0],
            services => services.AddTenantResolver(_ => "missing")
                .AddRaftKvRecords("user/", TestUser.Json, set => set.Index("email", user => user.Email))
                .AddProblemDetails(o => o.CustomizeProblemDetails = c => c.ProblemDetails.Extensions["own"] = "yes"),
            app =>
            {
                app.MapGet("/keys", (string after, Tenant kv) => kv.Records<TestUser>().GetPageAsync(KeyRange.All, new() { Continuation = after }));
                app.MapGet("/index", (string? after, int values, Tenant kv) =>
                    kv.Records<TestUser>().GetPageAsync("email", IndexRange.Of(new object?[values]), new() { Continuation = after }));
                app.MapGet("/create", async (string name, TenantDirectory tenants) => { await tenants.CreateAsync(name); });
                app.MapGet("/alter", (TenantDirectory tenants) => tenants.AlterAsync("default", settings => settings with { MaxKeys = 1000 }));
                app.MapGet("/misspelt", (Tenant kv) => kv.Records<TestUser>().GetPageAsync("emial", IndexRange.Of("a")));
                app.MapGet("/customer", async (CurrentTenant customer) => { await customer.Tenant.GetAsync("key"); });
            });
        foreach (var target in new[] { "/keys?after=nonsense", "/index?values=1&after=AWtleQ", "/create?name=no!", "/create?name=default" })
            Assert.Equal((target, "400 invalid-request refused"), (target, Summarize(await service.SendAsync(target))));
        foreach (var target in new[] { "/index?values=2", "/alter", "/misspelt" })
            Assert.Equal((target, "500"), (target, Summarize(await service.SendAsync(target))));
        var missing = await service.SendAsync("/customer");
        Assert.Equal(("404 unknown-tenant refused", "yes"), (Summarize(missing), missing["own"]));
        // The framework's writer serves no browser.
        Assert.Equal("404 unknown-tenant refused", Summarize(await service.SendAsync("/customer", null, ("Accept", "text/html"))));
    }

    [Fact]
    public async Task The_id_of_an_unknown_write_leads_to_its_outcome()
    {
        await using var cluster = await TestCluster.StartAsync(3, o => o.Groups = 1);
        var leader = cluster.Leader;
        await using var service = await MemoryService.StartAsync(
            leader, _ => { }, app => app.MapGet("/pay", async (Tenant kv) => Results.Ok(await kv.IncrementAsync("paid", 1))));
        Assert.Equal(200, (await service.SendAsync("/pay")).Status);
        leader.CutOff();
        var answer = await service.SendAsync("/pay");
        Assert.Equal("504 outcome-unknown unknown", Summarize(answer));
        Assert.Equal("503 unavailable refused 1", Summarize(await service.SendAsync("/pay")));
        leader.Reconnect();
        Assert.True(RaftKv.Consensus.Groups.RequestId.TryParse(answer["request"], out var request));
        Assert.Equal(OutcomeKind.NeverApplied, (await leader.Tenant.GetOutcomeAsync(request)).Kind);
    }

    [Fact]
    public async Task A_call_that_fails_after_its_first_step_is_not_called_refused()
    {
        await using var cluster = await TestCluster.StartAsync();
        var (queue, records) = (cluster.Tenant.Queue("q", new() { MaxAttempts = 1 }), cluster.Tenant.Records("user/", TestUser.Json));
        await queue.EnqueueAsync("m");
        await (await queue.DequeueAsync()).RetryAsync(TimeSpan.Zero);
        await records.AddIndexAsync("badge", ["Badge"], new() { Unique = true });
        for (var i = 10; i < 50; i++)
            await records.PutAsync($"{i}", TestUser.Named($"{i}", "same@example.com"));
        await using var service = await MemoryService.StartAsync(
            cluster.Nodes[0],
            services => services.AddTenant("cache", new TenantSettings { Partitions = 1, MaxBytes = 1000 }).AddRaftKvCache(o => o.Tenant = "cache"),
            app =>
            {
                app.MapGet("/retry", () => queue.RetryDeadLettersAsync(_ => throw new UnavailableException("The next step is refused."), default));
                app.MapGet("/rewrite", () => records.RewriteAsync(1, user => new() { Id = user.Id, Badge = user.Id == "49" ? "10" : user.Id }));
                app.MapGet("/index", () => records.AddIndexAsync("email", ["Email"], new() { Unique = true }));
                app.MapGet("/cache", (int bytes, IDistributedCache cache) => cache.SetAsync("key", new byte[bytes]));
            });
        Assert.Equal(200, (await service.SendAsync("/cache?bytes=1")).Status);
        foreach (var target in new[] { "/retry", "/rewrite", "/index", "/cache?bytes=2000" })
            Assert.Equal((target, "504 outcome-unknown unknown"), (target, Summarize(await service.SendAsync(target))));
        Assert.Equal((1, "10"), (await queue.CountAsync(), (await records.GetAsync("10"))?.Value.Badge));
        // The cache has no former value any more.
        Assert.Equal("429 quota-exceeded refused", Summarize(await service.SendAsync("/cache?bytes=2000")));
    }

    private static string Summarize(MemoryService.Answer answer) =>
        $"{answer.Status} {answer["code"]} {answer["outcome"]} {answer.Headers.RetryAfter}".TrimEnd();
}
