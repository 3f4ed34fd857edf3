using System.Collections.Concurrent;
using System.Globalization;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Collections;
using RaftKv.Hosting.Jobs;
using RaftKv.Hosting.Tenants;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Jobs;

/// <summary>A schedule for each tenant, at each full hour. Each test begins on 1 March 2100 at 12:10 UTC.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class TenantScheduleTests : IAsyncLifetime
{
    private const string Name = "schedule:job", Key = "{schedule:job}:planned", Hourly = "0 * * * *";

    // Each completed run, as tenant and hour.
    private readonly ConcurrentQueue<string> _runs = new();
    private JobHosts _hosts = null!;
    private TimeSpan _lockTime = TimeSpan.FromDays(1);

    private TenantDirectory Tenants => _hosts.Cluster.Api().Tenants;

    private TenantQueue<string> Occurrences => _hosts.Cluster.Api().Tenant.Queue(Name);

    public Task InitializeAsync() => StartClusterAsync(nodes: 1);

    public async Task DisposeAsync() => await _hosts.DisposeAsync();

    [ApiFact]
    public async Task Each_present_and_later_tenant_runs_once_but_no_dropped_or_filtered_one()
    {
        await CreateAsync("a", "b", "a-copy");
        for (var i = 0; i < 2; i++)
            await StartAsync(filter: name => name != "a-copy");
        await AdvanceToAsync(13);
        await AssertRunsAsync("a 13", "b 13");
        await Tenants.DropAsync("b");
        await CreateAsync("c");
        await AdvanceToAsync(14);
        await AssertRunsAsync("a 14", "c 14");
        Assert.Equal("2", (await Tenants.Open("a").GetAsync("runs"))?.Text);
        Assert.Empty(await Tenants.Open("a-copy").ScanAsync("").ToListAsync());
        Assert.False(_hosts.HasWarnings);
    }

    [Fact]
    public async Task More_tenants_than_begin_together_all_run()
    {
        var names = Enumerable.Range(100, 300).Select(i => $"t{i}").ToArray();
        await CreateAsync(names);
        await StartAsync();
        await AdvanceToAsync(13);
        await AssertRunsAsync([.. names.Select(name => $"{name} 13")]);
    }

    [ApiFact]
    public async Task A_failing_a_hanging_and_a_full_tenant_delay_no_other()
    {
        await CreateAsync("failing", "hanging", "sound");
        // Both are full, but only the handler of the second one adds a key.
        foreach (var name in new[] { "full", "refused" })
            await (await Tenants.CreateAsync(name, new TenantSettings { MaxKeys = 1 })).PutAsync("runs", "0");
        var (end, hanging) = (new TaskCompletionSource(), 0);
        await StartAsync(name => name switch
        {
            "failing" => throw new IOException(),
            "refused" => Tenants.Open(name).PutAsync("more", "").AsTask(),
            "hanging" when Interlocked.Increment(ref hanging) > 0 => end.Task,
            _ => Task.CompletedTask,
        });
        foreach (var hour in new[] { 13, 14, 15 })
        {
            await AdvanceToAsync(hour);
            await Wait.UntilAsync(async () => await Tenants.Open("failing").Queue(Name).DeadLetters.CountAsync() == hour - 12);
            await AssertRunsAsync($"full {hour}", $"sound {hour}");
        }

        await _hosts.WarningAsync(50);
        Assert.Equal((1, 0), (hanging, await Occurrences.DeadLetters.CountAsync()));
        Assert.Equal(0, await Tenants.Open("refused").Queue(Name).DeadLetters.CountAsync());
        end.SetResult();
        await AssertRunsAsync("hanging 13", "hanging 14");
    }

    [ApiFact]
    public async Task A_tenant_that_refuses_its_runs_gets_only_the_latest_one_and_the_others_get_each_once()
    {
        await CreateAsync("a", "b");
        await Tenants.Open("a").Hash(Key).PutAsync("in", "the way");
        var first = await StartAsync();
        await AdvanceToAsync(13);
        await AwaitRunsAsync(1);
        await Wait.UntilAsync(() => Tenants.Context.Problems.List().Any(p => p.Reason.Contains("added to tenant a.", StringComparison.Ordinal)));
        // The next leader does not know which tenants have the run.
        await first.StopAsync(_hosts.Patience);
        await StartAsync();
        await AdvanceToAsync(14);
        await AwaitRunsAsync(2);
        await Wait.UntilAsync(async () => await Occurrences.CountAsync() == 1);
        await Tenants.Open("a").DeleteAsync(Key);
        await AssertRunsAsync("a 14", "b 13", "b 14");
    }

    [ApiFact]
    public async Task A_repeated_or_late_occurrence_brings_no_second_run()
    {
        await CreateAsync("a");
        var first = await StartAsync();
        await AdvanceToAsync(13);
        await AssertRunsAsync("a 13");
        await first.StopAsync(_hosts.Patience);
        await Occurrences.EnqueueAsync("2100-03-01T12:00:00+00:00");
        await Occurrences.EnqueueAsync("2100-03-01T13:00:00+00:00");
        await StartAsync();
        await AssertRunsAsync();
    }

    [ApiFact]
    public async Task A_plan_from_clocks_that_were_far_ahead_does_not_stop_a_tenant()
    {
        await CreateAsync("a");
        await Tenants.Open("a").PutAsync(Key, $"2101-03-01T13:00:00+00:00\n{Hourly}\nUTC");
        await StartAsync();
        await AdvanceToAsync(13);
        await AssertRunsAsync("a 13");
    }

    [Fact]
    public async Task After_a_kill_another_instance_ends_the_runs_and_each_counts_once()
    {
        await _hosts.DisposeAsync();
        await StartClusterAsync(nodes: 3);
        await CreateAsync("a", "b");
        _lockTime = TimeSpan.FromSeconds(5);
        var begun = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        await StartAsync(name => name == "b" && begun.TrySetResult() ? new TaskCompletionSource().Task : Task.CompletedTask, node: 1);
        await AdvanceToAsync(13);
        await begun.Task.WithPatience();
        await AwaitRunsAsync(1);
        await StartAsync();
        await _hosts.Cluster.Nodes[1].KillAsync();
        await AssertRunsAsync("a 13", "b 13");
        Assert.Equal("1", (await Tenants.Open("b").GetAsync("runs"))?.Text);
    }

    [Fact]
    public async Task A_rollback_brings_back_an_unfinished_run_and_the_schedule_goes_on()
    {
        await CreateAsync("a", "b");
        var end = new TaskCompletionSource();
        await StartAsync(name => name == "a" ? end.Task : Task.CompletedTask, lease: TimeSpan.FromSeconds(5));
        await AdvanceToAsync(13);
        await Wait.UntilAsync(async () => await Tenants.Open("a").Queue(Name).CountAsync() == 1);
        using var backup = new MemoryStream();
        await _hosts.Cluster.Nodes[0].Node.BackupAsync(backup);
        end.SetResult();
        await AssertRunsAsync("a 13", "b 13");
        backup.Position = 0;
        await _hosts.Cluster.Nodes[0].Node.RestoreAsync(backup, new RestoreOptions { Tenants = ["a"], Replace = true });
        await AssertRunsAsync("a 13");
        await AdvanceToAsync(14);
        await AssertRunsAsync("a 14", "b 14");
        Assert.Equal("2", (await Tenants.Open("a").GetAsync("runs"))?.Text);
    }

    [ApiFact]
    public async Task An_ordinary_schedule_of_the_same_name_shares_the_occurrences_during_a_deployment()
    {
        await CreateAsync("a");
        var old = await _hosts.StartAsync(services => services.AddRaftKvSchedule(
            "job", Hourly, "UTC", (run, _, _) => NoteAsync("old", run), new SingletonOptions { LockTime = _lockTime }));
        await AwaitPlanAsync(12);
        await StartAsync();
        await AdvanceToAsync(13);
        await AssertRunsAsync("old 13");
        await old.StopAsync(_hosts.Patience);
        await AdvanceToAsync(14);
        await AssertRunsAsync("a 14");
    }

    [Fact]
    public void The_name_is_taken_in_every_tenant()
    {
        var services = new ServiceCollection().AddRaftKvTenantSchedule("job", Hourly, "UTC", static (_, _, _) => Task.CompletedTask);
        Assert.Throws<ArgumentException>(
            () => services.AddRaftKvSchedule("job", Hourly, "UTC", static (_, _, _) => Task.CompletedTask, new SingletonOptions { Tenant = "a" }));
    }

    private async Task StartClusterAsync(int nodes)
    {
        _hosts = await JobHosts.CreateAsync(nodes);
        await _hosts.Cluster.Clock.AdvanceAsync(new DateTimeOffset(2100, 3, 1, 12, 10, 0, TimeSpan.Zero) - _hosts.Cluster.Clock.GetUtcNow());
        await Wait.UntilAsync(() => DateTimeOffset.FromUnixTimeMilliseconds(_hosts.Cluster.Api().Tenant.Client.WallNow).Year == 2100);
    }

    private async Task CreateAsync(params string[] names)
    {
        foreach (var name in names)
            await Tenants.CreateAsync(name);
    }

    private async Task<IHost> StartAsync(Func<string, Task>? before = null, Func<string, bool>? filter = null, int node = 0, TimeSpan? lease = null)
    {
        var queue = new QueueOptions { LeaseTime = lease ?? _lockTime, MaxAttempts = 2, RetryDelay = TimeSpan.Zero };
        var host = await _hosts.StartAsync(
            services => services.AddRaftKvTenantSchedule(
                "job", Hourly, "UTC", HandleAsync, new() { LockTime = _lockTime }, new() { Concurrency = 4, Queue = queue, TenantFilter = filter }),
            node);
        await Wait.UntilAsync(async () => await _hosts.Cluster.Api().Tenant.GetAsync(Key) is not null);
        return host;

        async Task HandleAsync(ScheduledRun run, IServiceProvider services, CancellationToken stop)
        {
            var current = services.GetRequiredService<CurrentTenant>();
            await (before?.Invoke(current.Name) ?? Task.CompletedTask);
            await current.Tenant.TransactAsync(
                async tx =>
                {
                    tx.Put("runs", $"{int.Parse((await tx.GetAsync("runs"))?.Text ?? "0", CultureInfo.InvariantCulture) + 1}");
                    run.Complete(tx);
                },
                cancellationToken: stop);
            await NoteAsync(current.Name, run);
        }
    }

    private Task NoteAsync(string tenant, ScheduledRun run)
    {
        _runs.Enqueue($"{tenant} {run.PlannedAt.Hour}");
        return Task.CompletedTask;
    }

    private async Task AdvanceToAsync(int hour)
    {
        await _hosts.Cluster.Clock.AdvanceAsync(new DateTimeOffset(2100, 3, 1, hour, 0, 0, TimeSpan.Zero) - _hosts.Cluster.Clock.GetUtcNow());
        await AwaitPlanAsync(hour);
    }

    private Task AwaitPlanAsync(int hour) => Wait.UntilAsync(
        async () => (await _hosts.Cluster.Api().Tenant.GetAsync(Key))?.Text.StartsWith($"2100-03-01T{hour}", StringComparison.Ordinal) == true);

    private Task AwaitRunsAsync(int count) => Wait.UntilAsync(() => _runs.Count >= count);

    /// <summary>Checks the runs since the last check, when all occurrences are distributed and the workers have had time for a further run.</summary>
    private async Task AssertRunsAsync(params string[] expected)
    {
        await AwaitRunsAsync(expected.Length);
        await Wait.UntilAsync(async () => await Occurrences.CountAsync() == 0);
        await Wait.SimulatedAsync(TimeSpan.FromSeconds(2), _hosts.Patience);
        Assert.Equal(expected, _runs.Order(StringComparer.Ordinal));
        _runs.Clear();
    }
}
