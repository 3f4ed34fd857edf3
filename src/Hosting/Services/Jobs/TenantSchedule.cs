using RaftKv.Consensus.Tenants;
using RaftKv.Hosting.Collections;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting.Jobs;

/// <summary>
/// A schedule for each tenant, during one leadership. The message of an occurrence stays in the schedule's own queue until each tenant has a
/// copy in its queue of the same name. A worker pool handles the copies. See docs/inside/queue.md. Thread-safe.
/// </summary>
/// <remarks>
/// Invariant: a tenant gets an occurrence once, however often its distribution is repeated (<c>TenantScheduleTests</c>).
/// Invariant: a tenant that refuses its copy keeps no other tenant from this run or a later one (<c>TenantScheduleTests</c>).
/// </remarks>
internal sealed class TenantSchedule(Singleton singleton, SchedulePlanner planner, TenantDirectory tenants, WorkerPoolOptions options)
{
    /// <summary>Number of transactions that begin together. Thousands would overload the node.</summary>
    private const int TenantsAtATime = 64;

    /// <summary>Time after which the next tenants begin, even if a group does not answer.</summary>
    private static readonly TimeSpan Patience = TimeSpan.FromMilliseconds(250);

    // The latest occurrence that was distributed, and the tenants that it has missed. A retry asks only these.
    private volatile Distribution? _latest;

    /// <summary>Copies the occurrences to the tenants, until the token fires.</summary>
    /// <remarks>A retry can wait for a group that is down, so a second worker is free for the next occurrence.</remarks>
    public Task DistributeAsync(TenantQueue<string> occurrences, CancellationToken stop) =>
        occurrences.ProcessAsync((message, token) => DistributeAsync(planner.ReadMessage(message.Value), token), concurrency: 2, stop);

    /// <summary>Handles the runs of all tenants, until the token fires.</summary>
    public Task ProcessAsync(Func<ScheduledRun, CurrentTenant, CancellationToken, Task> handler, CancellationToken stop) => tenants.ProcessAsync(
        singleton.Name,
        (message, tenant, token) => handler(new ScheduledRun(message, planner.ReadMessage(message.Value)), tenant, token),
        new WorkerPoolOptions { Concurrency = options.Concurrency, ConcurrencyPerTenant = 1, Queue = options.Queue, TenantFilter = ShouldServe },
        stop);

    private bool ShouldServe(string name) =>
        name != TenantRecord.Default && name != singleton.Tenant.Client.Name && options.TenantFilter?.Invoke(name) != false;

    private async Task DistributeAsync(DateTimeOffset due, CancellationToken stop)
    {
        RequestMetrics.SuppressSpans();
        var latest = _latest;
        // The later run makes up for this one. Otherwise each occurrence of an outage would keep asking the same tenants.
        if (latest is not null && planner.IsSuperseded(due, latest.Due))
            return;
        var names = latest is { Missed.Count: > 0 } && latest.Due == due
            ? latest.Missed : await tenants.Parts.Descriptions.ListNamesAsync(stop).ConfigureAwait(false);
        var plans = new List<Task<Outcome>>(names.Count);
        foreach (var some in names.Chunk(TenantsAtATime).TakeWhile(_ => !stop.IsCancellationRequested))
        {
            var begun = Array.ConvertAll(some, name => PlanAsync(name, due, stop));
            plans.AddRange(begun);
            await ((Task)Task.WhenAll(begun)).WaitAsync(Patience, singleton.Tenant.Client.Clock, stop)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        var outcomes = await Task.WhenAll(plans).ConfigureAwait(false);
        stop.ThrowIfCancellationRequested();
        if (Array.FindAll(outcomes, static outcome => outcome.IsSkipped) is [_, ..] skipped)
            singleton.LogSkipped(due, Describe(skipped));
        var failed = Array.FindAll(outcomes, static outcome => outcome.Failure is not null);
        if (_latest is not { } other || !planner.IsSuperseded(due, other.Due))
            _latest = new(due, [.. failed.Select(static outcome => outcome.Tenant)]);
        // This exception uses no attempt, and shows in the health check. The message of another exception than the store's could quote values.
        if (failed is [{ Failure: { } first }, ..])
            throw new UnavailableException(UnavailableCause.Other,
                $"The run cannot be added to {Describe(failed)}. {(first.IsObstacle() ? first.Message : $"The cause is {first.GetType().Name}.")}");
    }

    private async Task<Outcome> PlanAsync(string name, DateTimeOffset due, CancellationToken stop)
    {
        try
        {
            return new(name, ShouldServe(name) && await planner.PlanInTenantAsync(tenants.Open(name).Pin(), due, stop).ConfigureAwait(false), null);
        }
#pragma warning disable CA1031 // even a defect of the application's filter concerns only this tenant
        catch (Exception e)
#pragma warning restore CA1031
        {
            return new(name, IsSkipped: false, Obstacles.Of(e) == Obstacle.NoTenant ? null : e);
        }
    }

    private static string Describe(Outcome[] outcomes) =>
        $"tenant {outcomes[0].Tenant}{(outcomes.Length > 1 ? $" and {outcomes.Length - 1} more" : "")}";

    private sealed record Distribution(DateTimeOffset Due, List<string> Missed);

    private readonly record struct Outcome(string Tenant, bool IsSkipped, Exception? Failure);
}
