using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using RaftKv.Hosting.Collections;
using RaftKv.Hosting.Locks;

namespace RaftKv.Hosting.Jobs;

/// <summary>The singleton service of a schedule. It plans the runs, and handles the messages of the queue.</summary>
/// <remarks>Invariant: only the leader takes messages, and one at a time, so runs do not overlap (<c>ScheduleTests</c>).</remarks>
internal sealed class ScheduleWorker(
    SchedulePlanner planner,
    TenantQueue<string> queue,
    Leadership leadership,
    IServiceScopeFactory scopes,
    Func<ScheduledRun, IServiceProvider, CancellationToken, Task> handler) : BackgroundService
{
    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(stoppingToken);
        Task[] parts = [planner.RunAsync(leadership, stop.Token), queue.ProcessAsync(HandleAsync, concurrency: 1, stop.Token)];
        await Task.WhenAny(parts).ConfigureAwait(false);
        await stop.CancelAsync().ConfigureAwait(false);
        await Task.WhenAll(parts).ConfigureAwait(false);
    }

    private async Task HandleAsync(QueueMessage<string> message, CancellationToken stop)
    {
        var scope = scopes.CreateAsyncScope();
        await using (scope.ConfigureAwait(false))
            await handler(new ScheduledRun(message, planner.ReadMessage(message.Value)), scope.ServiceProvider, stop).ConfigureAwait(false);
    }
}
