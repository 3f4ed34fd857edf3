using System.Globalization;
using System.Threading.Channels;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using RaftKv.Engine;
using RaftKv.Engine.State;
using RaftKv.Hosting;
using RaftKv.Hosting.Collections;
using RaftKv.Hosting.Jobs;
using RaftKv.Hosting.Requests;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Jobs;

/// <summary>Times are those of March 2100 in UTC, as day and time. Each test begins on the first at 12:10.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class ScheduleTests
{
    private const string Key = "{schedule:job}:planned", Nightly = "30 2 * * *";

    private static readonly SingletonOptions Options = new() { LockTime = TimeSpan.FromDays(1) };
    private static readonly QueueOptions Retries = new() { LeaseTime = TimeSpan.FromDays(1), MaxAttempts = 2, RetryDelay = TimeSpan.Zero };

    private readonly Channel<string> _runs = Ambient.CreateChannel<string>();

    [ApiFact]
    public async Task Each_occurrence_runs_once_and_missed_ones_are_made_up_by_one_run()
    {
        await using var hosts = await CreateAsync();
        IHost[] instances = [await StartAsync(hosts), await StartAsync(hosts)];
        await AssertPlannedAsync(hosts, "01T12:");
        await AdvanceToAsync(hosts, "02T02:20");
        await AdvanceToAsync(hosts, "02T02:30");
        await AssertRunAsync(hosts, "02T02:30");
        // This step also costs the lock.
        await AdvanceToAsync(hosts, "03T04:00");
        await AssertRunAsync(hosts, "03T02:30");

        await Task.WhenAll(instances.Select(host => host.StopAsync(hosts.Patience)));
        await AdvanceToAsync(hosts, "09T12:00");
        await StartAsync(hosts);
        await AssertRunAsync(hosts, "09T02:30");
        await AssertPlannedAsync(hosts, "09T02:30");
    }

    [ApiFact]
    public async Task An_advance_right_after_the_start_brings_the_run_in_its_zone()
    {
        await using var hosts = await CreateAsync();
        var planned = new TaskCompletionSource<DateTimeOffset>(TaskCreationOptions.RunContinuationsAsynchronously);
        // Keeps the instance from planning before the advance.
        await hosts.Cluster.Api().Tenant.AcquireLockAsync("schedule:job", "other", TimeSpan.FromHours(1));
        await hosts.StartAsync(s => s.AddRaftKvSchedule(
            "job", Nightly, "Europe/Berlin", (run, _, _) => Task.FromResult(planned.TrySetResult(run.PlannedAt))));
        await AdvanceToAsync(hosts, "02T12:00");
        Assert.Equal("2100-03-02T02:30:00.0000000+01:00", $"{await planned.Task.WaitAsync(hosts.Patience):O}");
    }

    [ApiFact]
    public async Task A_paused_schedule_warns_of_nothing_and_makes_up_its_runs_with_one()
    {
        await using var hosts = await CreateAsync();
        var queue = hosts.Cluster.Api().Tenant.Queue("schedule:job");
        await StartAsync(hosts, "0 * * * *");
        await AwaitPlannedAsync(hosts, "01T12:");
        await queue.PauseAsync();
        foreach (var time in new[] { "01T13:00", "01T14:00", "01T15:00" })
        {
            await AdvanceToAsync(hosts, time);
            await AwaitPlannedAsync(hosts, time);
        }

        Assert.Equal((0, false), (_runs.Reader.Count, hosts.HasWarnings));
        await queue.ResumeAsync();
        await AssertRunAsync(hosts, "01T13:00");
        await AssertPlannedAsync(hosts, "01T15:00");
    }

    [ApiFact]
    public async Task One_run_waits_behind_a_long_one()
    {
        await using var hosts = await CreateAsync();
        var (begun, end) = (Ambient.CreateChannel<ScheduledRun>(), new TaskCompletionSource());
        for (var i = 0; i < 2; i++)
            await StartAsync(hosts, "0 * * * *", run => Task.WhenAll(begun.Writer.WriteAsync(run).AsTask(), end.Task));
        await AwaitPlannedAsync(hosts, "01T12:");
        await AdvanceToAsync(hosts, "01T13:00");
        await begun.Reader.ReadAsync(hosts.Patience);
        foreach (var time in new[] { "01T14:00", "01T15:00", "01T16:00" })
        {
            await AdvanceToAsync(hosts, time);
            await AwaitPlannedAsync(hosts, time);
        }

        Assert.Equal((0, 2), (begun.Reader.Count, await hosts.Cluster.Api().Tenant.Queue("schedule:job").CountAsync()));
        await hosts.WarningAsync(50);
        end.SetResult();
        await AssertRunAsync(hosts, "01T13:00");
        await AssertRunAsync(hosts, "01T14:00");
        await AssertPlannedAsync(hosts, "01T16:00");
    }

    [ApiFact]
    public async Task A_run_that_fails_becomes_an_ordinary_dead_letter_and_the_schedule_goes_on()
    {
        await using var hosts = await CreateAsync();
        var (queue, attempts) = (hosts.Cluster.Api().Tenant.Queue("schedule:job"), new List<int>());
        await StartAsync(hosts, before: run =>
        {
            attempts.Add(run.Attempt);
            return attempts.Count <= 2 ? throw new IOException() : Task.CompletedTask;
        });
        await AdvanceToAsync(hosts, "02T03:00");
        await Wait.UntilAsync(async () => await queue.DeadLetters.CountAsync() == 1);
        await AdvanceToAsync(hosts, "03T03:00");
        await AssertRunAsync(hosts, "03T02:30");
        await queue.RetryDeadLettersAsync();
        await AssertRunAsync(hosts, "02T02:30");
        Assert.Equal([1, 2, 1, 1], attempts);
    }

    [ApiFact]
    public async Task The_leader_of_two_versions_counts_and_a_changed_expression_does_not_run_for_the_past()
    {
        await using var hosts = await CreateAsync();
        var old = await StartAsync(hosts);
        // The clock renews only locks that their holders know of, and this one must outlast two steps.
        await AwaitPlannedAsync(hosts, "01T12:");
        await AdvanceToAsync(hosts, "02T03:00");
        await AssertRunAsync(hosts, "02T02:30");
        // A client's time lags by the delay of a node's report, so the full hour could be planned as 11:59.
        await AdvanceToAsync(hosts, "02T12:10");
        var changed = await StartAsync(hosts, "0 4 * * *");
        await old.StopAsync(hosts.Patience);
        await AssertPlannedAsync(hosts, "02T12:");

        await StartAsync(hosts, "30 2,8 * * *");
        await AdvanceToAsync(hosts, "03T03:00");
        await AssertPlannedAsync(hosts, "02T12:");
        await AdvanceToAsync(hosts, "03T05:00");
        await AssertRunAsync(hosts, "03T04:00");

        // The instance that has waited since the day before does not make up its 08:30.
        await AdvanceToAsync(hosts, "03T12:10");
        await changed.StopAsync(hosts.Patience);
        await AssertPlannedAsync(hosts, "03T12:");
    }

    [ApiTheory]
    [InlineData("2099-01-01T02:30:00+00:00\n30 2 * * *\nUTC", true)]
    [InlineData("2100-02-28T02:30:00+00:00\n30 2 * * MON-SUN\nUTC", true)]
    [InlineData("2100-02-28T02:30:00+00:00\n@later\nUTC", false)]
    [InlineData("nonsense", false)]
    public async Task A_stored_plan_decides_whether_a_run_was_missed(string stored, bool isMissed)
    {
        await using var hosts = await CreateAsync();
        await hosts.Cluster.Api().Tenant.PutAsync(Key, stored);
        await StartAsync(hosts);
        if (isMissed)
            await AssertRunAsync(hosts, "01T02:30");
        await AssertPlannedAsync(hosts, isMissed ? "01T02:30" : "01T12:");
    }

    [ApiFact]
    public async Task A_plan_of_clocks_that_were_a_year_ahead_does_not_silence_the_schedule()
    {
        await using var hosts = await CreateAsync();
        await hosts.Cluster.Api().Tenant.PutAsync(Key, $"2101-03-01T02:30:00Z\n{Nightly}\nUTC");
        await StartAsync(hosts);
        await AwaitPlannedAsync(hosts, "01T02:30:00+", year: 2101);
        await AdvanceToAsync(hosts, "01T12:30");
        await hosts.WarningAsync(49);
        await AdvanceToAsync(hosts, "02T03:00");
        await AssertRunAsync(hosts, "02T02:30");
    }

    [Theory]
    [InlineData(365)]
    [InlineData(-365)]
    public async Task Neither_the_clock_of_the_instance_nor_the_log_time_decides(int days)
    {
        await using var hosts = await CreateAsync();
        var (node, clock) = (hosts.Cluster.Nodes[0].Node, new ShiftedClock(hosts.Cluster.Clock, TimeSpan.FromDays(days)));
        var logTime = node.Runtime.TimeOf(node.DefaultGroup).Now + (long)TimeSpan.FromDays(10).TotalMilliseconds;
        await hosts.Cluster.Nodes[0].AdvanceAsync(new Dictionary<uint, long> { [node.DefaultGroup] = logTime });
        var context = new ClientContext(new ClientClock(clock)) { Level = node.DefaultTenant.Client.Level };
        context.Share(() => NodeQueues.Of(node.DefaultTenant.Client.Context));
        var tenant = new Tenant(
            node.Executor, node.DefaultKeys, CommandLimits.Default, node.Options.RequestTimeout, renewer: node.Renewer, context: context);
        await hosts.StartAsync(s => Register(s.AddSingleton(tenant).AddSingleton<TimeProvider>(clock), Nightly, null));
        await AssertPlannedAsync(hosts, "01T12:");
        await AdvanceToAsync(hosts, "02T03:00");
        await AssertRunAsync(hosts, "02T02:30");
    }

    [ApiFact]
    public async Task A_plan_that_cannot_be_stored_is_logged_and_tried_again()
    {
        await using var hosts = await CreateAsync();
        await hosts.Cluster.Api().Tenant.Hash(Key).PutAsync("in", "the way");
        await StartAsync(hosts);
        await hosts.WarningAsync(46);
        await AdvanceToAsync(hosts, "02T03:00");
        await hosts.Cluster.Api().Tenant.DeleteAsync(Key);
        await AssertRunAsync(hosts, "02T02:30");
    }

    private static async Task<JobHosts> CreateAsync()
    {
        var hosts = await JobHosts.CreateAsync();
        await AdvanceToAsync(hosts, "01T12:10");
        // Until a node has reported the time, a client has the machine's date. A schedule that starts then could run for the past.
        var client = hosts.Cluster.Api().Tenant.Client;
        await Wait.UntilAsync(() => DateTimeOffset.FromUnixTimeMilliseconds(client.WallNow).Year == 2100);
        return hosts;
    }

    private static Task AdvanceToAsync(JobHosts hosts, string time) => hosts.Cluster.Clock.AdvanceAsync(
        DateTimeOffset.Parse($"2100-03-{time}Z", CultureInfo.InvariantCulture) - hosts.Cluster.Clock.GetUtcNow());

    private static Task AwaitPlannedAsync(JobHosts hosts, string time, int year = 2100) => Wait.UntilAsync(
        async () => (await hosts.Cluster.Api().Tenant.GetAsync(Key))?.Text.StartsWith($"{year}-03-{time}", StringComparison.Ordinal) == true);

    /// <summary>Waits until the plan has reached a time, and checks that it has brought no further run.</summary>
    private async Task AssertPlannedAsync(JobHosts hosts, string time)
    {
        await AwaitPlannedAsync(hosts, time);
        Assert.Equal((0, 0), (await hosts.Cluster.Api().Tenant.Queue("schedule:job").CountAsync(), _runs.Reader.Count));
    }

    private async Task AssertRunAsync(JobHosts hosts, string time) => Assert.Equal(time, await _runs.Reader.ReadAsync(hosts.Patience));

    private Task<IHost> StartAsync(JobHosts hosts, string cron = Nightly, Func<ScheduledRun, Task>? before = null) =>
        hosts.StartAsync(services => Register(services, cron, before));

    private void Register(IServiceCollection application, string cron, Func<ScheduledRun, Task>? before) =>
        application.AddRaftKvSchedule(
            "job", cron, "UTC",
            async (run, services, _) =>
            {
                await (before?.Invoke(run) ?? Task.CompletedTask);
                await services.GetRequiredService<Tenant>().TransactAsync(
                    tx =>
                    {
                        run.Complete(tx);
                        return Task.CompletedTask;
                    },
                    cancellationToken: CancellationToken.None);
                _runs.Writer.TryWrite(run.PlannedAt.ToString("dd'T'HH:mm", CultureInfo.InvariantCulture));
            },
            Options, Retries);

    private sealed class ShiftedClock(TimeProvider inner, TimeSpan shift) : TimeProvider
    {
        public override long TimestampFrequency => inner.TimestampFrequency;

        public override DateTimeOffset GetUtcNow() => inner.GetUtcNow() + shift;

        public override long GetTimestamp() => inner.GetTimestamp();

        public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period) =>
            inner.CreateTimer(callback, state, dueTime, period);
    }
}
