using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using RaftKv.Engine;
using RaftKv.Hosting.Jobs;
using RaftKv.Hosting.Node;

namespace RaftKv.Hosting;

/// <summary>
/// Starts the node before all hosted services of the application, so that all of them can use it. <see cref="GracefulStop"/> stops it after
/// them. If the node fails, the service stops the application with an exit code other than 0, because the application's
/// state is no longer replicated. The application does not wait while a new node searches its cluster, so that it answers liveness probes.
/// </summary>
internal sealed partial class RaftKvHostedService(
    RaftKvNode node, GracefulStop stop, ILoggerFactory loggers, IHostApplicationLifetime lifetime)
    : IHostedLifecycleService
{
    private bool _knowsLifecycle;

    public Task StartingAsync(CancellationToken cancellationToken)
    {
        _knowsLifecycle = true;
        stop.Node = node.Lifecycle;
        // Other services can delay the call of StoppingAsync, and other instances would leave meanwhile.
        lifetime.ApplicationStopping.Register(node.Lifecycle.AnnounceStop);
        return BeginAsync(cancellationToken);
    }

    /// <summary>Starts the node on hosts that do not support <see cref="IHostedLifecycleService"/>.</summary>
    public Task StartAsync(CancellationToken cancellationToken) => _knowsLifecycle ? Task.CompletedTask : BeginAsync(cancellationToken);

    public Task StartedAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    /// <summary>Begins the stop without waiting for the services that were added before the node.</summary>
    public Task StoppingAsync(CancellationToken cancellationToken) => stop.StoppingAsync(cancellationToken);

    /// <inheritdoc cref="StartAsync"/>
    public Task StopAsync(CancellationToken cancellationToken) =>
        _knowsLifecycle ? Task.CompletedTask : HostStop.IgnoreTimeoutAsync(node.StopAsync(cancellationToken));

    public Task StoppedAsync(CancellationToken cancellationToken) => Task.CompletedTask;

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
            LogNodeFailed(new ForgivingLoggerFactory(loggers).CreateLogger<RaftKvHostedService>(), reason);
        }
        catch (Exception e) when (FullHeap.IsCauseOf(e))
        {
            // The application must stop all the same.
        }

        // A displaced node fails during its start. A host that is stopped while it starts throws, which would replace the exit code.
        if (node.Lifecycle.IsDisplaced)
            await node.Lifecycle.Parts.Clock.DelayAsync(TimeSpan.FromSeconds(3), lifetime.ApplicationStarted)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        lifetime.StopApplication();
    }

    [LoggerMessage(80, LogLevel.Critical, "the application stops because its RaftKv node has failed: {reason}")]
    private static partial void LogNodeFailed(ILogger logger, string reason);
}
