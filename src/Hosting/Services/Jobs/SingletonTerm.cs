using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using RaftKv.Hosting.Locks;

namespace RaftKv.Hosting.Jobs;

/// <summary>The life of a singleton's service during one leadership. Exceptions of the service are logged, and end the term.</summary>
/// <param name="singleton">The singleton.</param>
/// <param name="leadership">The leadership.</param>
/// <param name="stop">Fires when the host or the node stops.</param>
internal sealed class SingletonTerm(Singleton singleton, Leadership leadership, CancellationToken stop)
{
    private readonly CancellationSignal _ending = singleton.CreateSignal();

    /// <summary>The first exception of the service; null if there was none.</summary>
    public Exception? Failure { get; private set; }

    /// <summary>The service can see one of the other tokens before the signal has fired.</summary>
    private bool IsEnding => _ending.Token.IsCancellationRequested || leadership.Lost.IsCancellationRequested || stop.IsCancellationRequested;

    /// <summary>Returns when the service has stopped and its scope is disposed. Call it once.</summary>
    /// <param name="create">Creates the service in a scope.</param>
    /// <param name="abort">Fires when the host no longer waits for the stop.</param>
    public async Task RunAsync(Func<IServiceProvider, IHostedService> create, CancellationToken abort)
    {
        using var onStop = _ending.CancelWith(stop);
        using var onLoss = _ending.CancelWith(leadership.Lost);
        using var logLoss = leadership.Lost.Register(singleton.LogLost);
        leadership.OnResigning = () => _ = _ending.CancelAsync();
        if (IsEnding)
            return;
        singleton.LogStarts();
        await TryAsync(async () =>
        {
            var scope = singleton.Scopes.CreateAsyncScope();
            await using (scope.ConfigureAwait(false))
            {
                ScopedLeadership.Set(scope.ServiceProvider, leadership);
                await RunAsync(create(scope.ServiceProvider), abort).ConfigureAwait(false);
            }
        }).ConfigureAwait(false);
    }

    private async Task RunAsync(IHostedService service, CancellationToken abort)
    {
        // A BackgroundService links its own token to that of its start. So it sees a loss at once, and an orderly stop in StopAsync.
        var starting = singleton.CreateSignal();
        using var onLoss = starting.CancelWith(leadership.Lost);
        bool hasStarted;
        using (starting.CancelWith(_ending.Token))
            hasStarted = await WarnIfSlowAsync("start", () => StartAsync(service, starting.Token)).ConfigureAwait(false);

        var executing = TryAsync(() => (service as BackgroundService)?.ExecuteTask ?? Task.CompletedTask);
        var ending = Task.Delay(Timeout.InfiniteTimeSpan, singleton.Tenant.Client.Clock, _ending.Token);
        // A service that returns keeps the lock. Otherwise the instances would repeat its work in turn.
        if (hasStarted && await Task.WhenAny(executing, ending).ConfigureAwait(false) == executing && await executing.ConfigureAwait(false))
            await ending.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await _ending.CancelAsync().ConfigureAwait(false);

        var impatient = singleton.CreateSignal();
        using var onAbort = impatient.CancelWith(abort);
        if (!stop.IsCancellationRequested)
            impatient.CancelAfter(singleton.LockTime);
        await WarnIfSlowAsync("stop", async () =>
        {
            await StopAsync(service, impatient.Token).ConfigureAwait(false);
            // StopAsync can fail, or return early when its token fires.
            await starting.CancelAsync().ConfigureAwait(false);
            await executing.ConfigureAwait(false);
        }).ConfigureAwait(false);
        impatient.CancelAfter(Timeout.InfiniteTimeSpan);
    }

    private static async Task StartAsync(IHostedService service, CancellationToken token)
    {
        var lifecycle = service as IHostedLifecycleService;
        await (lifecycle?.StartingAsync(token) ?? Task.CompletedTask).ConfigureAwait(false);
        await service.StartAsync(token).ConfigureAwait(false);
        await (lifecycle?.StartedAsync(token) ?? Task.CompletedTask).ConfigureAwait(false);
    }

    private async Task StopAsync(IHostedService service, CancellationToken token)
    {
        var lifecycle = service as IHostedLifecycleService;
        await TryAsync(() => lifecycle?.StoppingAsync(token) ?? Task.CompletedTask).ConfigureAwait(false);
        await TryAsync(() => service.StopAsync(token)).ConfigureAwait(false);
        await TryAsync(() => lifecycle?.StoppedAsync(token) ?? Task.CompletedTask).ConfigureAwait(false);
    }

    /// <summary>Like <see cref="TryAsync"/>, with a warning after the lock time. The step may block its thread.</summary>
    private async Task<bool> WarnIfSlowAsync(string name, Func<Task> step)
    {
        using var timer = singleton.Tenant.Client.Clock.Application.CreateTimer(
            _ => singleton.LogSlow(name), null, singleton.LockTime, Timeout.InfiniteTimeSpan);
        return await TryAsync(step).ConfigureAwait(false);
    }

    /// <summary>Runs code of the application. Returns false if it throws.</summary>
    private async Task<bool> TryAsync(Func<Task> step)
    {
        try
        {
            await step().ConfigureAwait(false);
            return true;
        }
#pragma warning disable CA1031 // a failure of the service costs its leadership, not the host
        catch (Exception e)
#pragma warning restore CA1031
        {
            if (e is not OperationCanceledException || !IsEnding)
            {
                Failure ??= e;
                singleton.LogFailed(e);
            }

            return false;
        }
    }
}
