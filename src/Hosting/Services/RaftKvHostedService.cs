using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using RaftKv.Engine;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Jobs;
using RaftKv.Hosting.Node;

namespace RaftKv.Hosting;

/// <summary>
/// Starts the node before all hosted services of the application, and stops it after them, so that all of them can use
/// it. If the node fails, the service stops the application with an exit code other than 0, because the application's
/// state is no longer replicated. The application does not wait while a new node searches its cluster, so that it answers liveness probes.
/// </summary>
internal sealed partial class RaftKvHostedService(
    RaftKvNode node, WorkerGrace grace, ILoggerFactory loggers, IHostApplicationLifetime lifetime, ILogger<RaftKvHostedService> logger)
    : IHostedLifecycleService
{
    private bool _knowsLifecycle;

    private OpenNode? Open => node.Lifecycle.HasStarted ? node.Lifecycle.Running.Open : null;

    public Task StartingAsync(CancellationToken cancellationToken)
    {
        _knowsLifecycle = true;
        // Other services can delay the call of StoppingAsync, and idle instances would leave meanwhile.
        lifetime.ApplicationStopping.Register(() => Open?.IsFinishingJobs |= grace.HasWorkers);
        return BeginAsync(cancellationToken);
    }

    /// <summary>Starts the node on hosts that do not support <see cref="IHostedLifecycleService"/>.</summary>
    public Task StartAsync(CancellationToken cancellationToken) => _knowsLifecycle ? Task.CompletedTask : BeginAsync(cancellationToken);

    public Task StartedAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    /// <summary>Transfers the leaderships while the application still serves requests, which go to the new leaders.</summary>
    public Task StoppingAsync(CancellationToken cancellationToken)
    {
        var jobs = grace.WaitAsync(cancellationToken);
        Open?.IsFinishingJobs = !jobs.IsCompleted;
        return Task.WhenAll(jobs, HostStop.IgnoreTimeoutAsync(node.Lifecycle.DrainAsync(cancellationToken)));
    }

    /// <inheritdoc cref="StartAsync"/>
    public Task StopAsync(CancellationToken cancellationToken) =>
        _knowsLifecycle ? Task.CompletedTask : HostStop.IgnoreTimeoutAsync(node.StopAsync(cancellationToken));

    public async Task StoppedAsync(CancellationToken cancellationToken)
    {
        var rest = await grace.FinishAsync(cancellationToken).ConfigureAwait(false);
        if (Open is { } open)
        {
            open.IsFinishingJobs = false;
            rest = await grace.StayAsync(stay => StoppingPeers.WaitAsync(open, node.Options.ElectionTimeout, stay), rest).ConfigureAwait(false);
        }

        await HostStop.IgnoreTimeoutAsync(node.StopAsync(rest)).ConfigureAwait(false);
    }

    private async Task BeginAsync(CancellationToken cancellationToken)
    {
        var opening = node.Lifecycle.OpenAsync(loggers, cancellationToken);
        await await Task.WhenAny(opening, node.Lifecycle.Searching);
        _ = StopApplicationOnFailureAsync(opening);
    }

    private async Task StopApplicationOnFailureAsync(Task opening)
    {
        await opening.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (opening.IsCanceled)
            return;
        var reason = opening.Exception?.InnerException?.Message ?? await node.Failure;
        if (node.Lifecycle.AwaitsStop)
            return;
        FailureExit.Set();
        try
        {
            LogNodeFailed(reason);
        }
        catch (Exception e) when (FullHeap.IsCauseOf(e))
        {
            // The application must stop all the same.
        }

        // A removed node fails during its start. A host that is stopped while it starts throws, which would replace the exit code.
        if (node.Lifecycle.IsRemoved)
            await node.Lifecycle.Parts.Clock.DelayAsync(TimeSpan.FromSeconds(3), lifetime.ApplicationStarted)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        lifetime.StopApplication();
    }

    [LoggerMessage(80, LogLevel.Critical, "the application stops because its RaftKv node has failed: {reason}")]
    private partial void LogNodeFailed(string reason);
}
