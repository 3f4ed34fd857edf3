using Microsoft.Extensions.Hosting;

namespace RaftKv.Hosting.Jobs;

/// <summary>The singleton service of a schedule. It runs the planner and the workers, and ends all of them when one ends.</summary>
/// <remarks>
/// Invariant: only the leader takes messages, and one of a tenant at a time, so runs do not overlap (<c>ScheduleTests</c>,
/// <c>TenantScheduleTests</c>).
/// </remarks>
/// <param name="start">Starts the parts, which run until the token fires.</param>
internal sealed class ScheduleWorker(Func<CancellationToken, Task[]> start) : BackgroundService
{
    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(stoppingToken);
        var parts = start(stop.Token);
        await Task.WhenAny(parts).ConfigureAwait(false);
        await stop.CancelAsync().ConfigureAwait(false);
        await Task.WhenAll(parts).ConfigureAwait(false);
    }
}
