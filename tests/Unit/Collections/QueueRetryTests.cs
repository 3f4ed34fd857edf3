using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Hosting.Collections;
using RaftKv.Hosting.Tenants;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Collections;

/// <summary>The ceiling of the delay between attempts, and the retry of dead letters in all tenants.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class QueueRetryTests
{
    [Fact]
    public async Task The_delay_doubles_up_to_its_ceiling()
    {
        await using var cluster = await TestCluster.StartAsync();
        var queue = cluster.Tenant.Queue("q", new QueueOptions { MaxAttempts = 6, MaxRetryDelay = TimeSpan.FromSeconds(5) });
        await queue.EnqueueAsync("m");
        var attempts = new List<long>();
        using var stop = new CancellationTokenSource();
        var workers = queue.ProcessAsync(
            (_, _) =>
            {
                attempts.Add(Ambient.Time.GetTimestamp());
                throw new TimeoutException();
            },
            1,
            stop.Token);
        await Wait.SimulatedAsync(TimeSpan.FromSeconds(40), default);
        await stop.CancelAsync();
        await workers;
        Assert.Equal([1, 2, 4, 5, 5], attempts.Zip(attempts.Skip(1), (a, b) => Math.Round(Ambient.Time.GetElapsedTime(a, b).TotalSeconds)));
        Assert.Equal(TimeSpan.FromHours(1), new QueueOptions().DelayAfter(int.MaxValue));
        Assert.Throws<ArgumentOutOfRangeException>(() => new QueueOptions { MaxRetryDelay = TimeSpan.FromTicks(-1) });
    }

    [Fact]
    public async Task Workers_that_start_again_during_a_pause_use_their_new_ceiling()
    {
        await using var cluster = await TestCluster.StartAsync();
        var (hour, attempts) = (TimeSpan.FromHours(1), 0);
        var old = cluster.Tenant.Queue("q", new QueueOptions { RetryDelay = hour });
        await old.PauseAsync();
        await old.EnqueueAsync("m");
        await WorkAsync(old, TimeSpan.FromSeconds(0.5));
        var workers = WorkAsync(cluster.Tenant.Queue("q", new QueueOptions { RetryDelay = hour, MaxRetryDelay = TimeSpan.Zero }), hour / 360);
        await old.ResumeAsync();
        await workers;
        Assert.Equal(5, attempts);

        async Task WorkAsync(TenantQueue<string> queue, TimeSpan time)
        {
            using var stop = new CancellationTokenSource(time, Ambient.Time);
            await queue.ProcessAsync((_, _) => throw new TimeoutException($"{++attempts}"), 1, stop.Token);
        }
    }

    [ApiFact]
    public async Task A_tenant_that_refuses_the_retry_is_named_and_does_not_stop_the_others()
    {
        await using var cluster = await TestCluster.StartAsync();
        var tenants = cluster.Api().Tenants;
        await (await tenants.CreateAsync("broken")).PutAsync("{q}:dead:due", "no queue");
        Tenant[] served = [await tenants.CreateAsync("a"), tenants.Open("default"), await tenants.CreateAsync("z")];
        foreach (var tenant in served)
        {
            await tenant.Queue("q").DeadLetters.EnqueueAsync("m");
            await tenant.Queue("other").DeadLetters.EnqueueAsync("m");
        }

        var result = await tenants.RetryDeadLettersAsync("q");
        Assert.Equal((3, "broken"), (result.Count, Assert.Single(result.Failures).Key));
        Assert.IsType<WrongValueException>(result.Failures["broken"]);
        foreach (var tenant in served)
            Assert.Equal(["other 0 1", "q 1 0"], await tenant.ListQueuesAsync().Select(q => $"{q.Name} {q.Ready} {q.Dead}").ToListAsync());
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_group_without_a_leader_fails_only_its_own_tenants(bool isClient)
    {
        await using var cluster = await Web.LeaderlessGroup.StartAsync();
        var tenants = cluster.OpenTenants(isClient);
        await tenants.Open("healthy").Queue("q").DeadLetters.EnqueueAsync("m");
        var result = await tenants.RetryDeadLettersAsync("q");
        Assert.Equal((1, "stuck"), (result.Count, Assert.Single(result.Failures).Key));
    }

    [Fact]
    public async Task The_token_of_a_tenant_cannot_retry_in_all_tenants()
    {
        await using var cluster = await TestCluster.StartAsync();
        var tenants = cluster.Nodes[0].Node.Tenants;
        await tenants.CreateAsync("a");
        var token = await tenants.CreateTokenAsync("a");
        var client = cluster.CreateClient(o => (o.Tenant, o.Token) = ("a", token));
        await Assert.ThrowsAsync<ClientAccessException>(() => client.Tenants.RetryDeadLettersAsync("q"));
    }

    [Fact]
    public async Task A_slow_tenant_fails_within_the_time_of_a_page_and_does_not_stop_the_others()
    {
        const int Count = 12_000;
        await using var cluster = await TestCluster.StartAsync();
        var tenants = cluster.Nodes[0].Node.Tenants;
        var slow = (await tenants.CreateAsync("slow")).Queue("q");
        await Task.WhenAll(Enumerable.Range(0, Count).Select(_ => slow.DeadLetters.EnqueueAsync("m").AsTask()));
        await tenants.AlterAsync("slow", settings => settings with { MaxOperationsPerSecond = 1 });
        await (await tenants.CreateAsync("z")).Queue("q").DeadLetters.EnqueueAsync("m");

        var began = Ambient.Time.GetTimestamp();
        var (result, _) = await tenants.RetryDeadLettersAsync("q", "", TimeSpan.FromSeconds(5), default);
        Assert.InRange(Ambient.Time.GetElapsedTime(began).TotalSeconds, 9.9, 11);
        Assert.Equal("slow", Assert.Single(result.Failures).Key);
        Assert.InRange(result.Count, 2, Count);
        Assert.Contains($"put {result.Count - 1} dead letters back", result.Failures["slow"].Message, StringComparison.Ordinal);
        Assert.Equal(1, await tenants.Open("z").Queue("q").CountAsync());
    }

    [Fact]
    public async Task A_retry_that_has_used_its_time_continues_behind_its_last_tenant()
    {
        await using var cluster = await TestCluster.StartAsync();
        var tenants = cluster.Nodes[0].Node.Tenants;
        for (var i = 0; i < 20; i++)
            await (await tenants.CreateAsync($"t{i:00}")).Queue("q").DeadLetters.EnqueueAsync("m");
        var (first, next) = await tenants.RetryDeadLettersAsync("q", "", TimeSpan.Zero, default);
        await tenants.Open("t00").Queue("q").DeadLetters.EnqueueAsync("failed again");
        var (second, end) = await tenants.RetryDeadLettersAsync("q", next!, TimeSpan.Zero, default);
        Assert.Equal((15, 5, null), (first.Count, second.Count, end));
    }
}
