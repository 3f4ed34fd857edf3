using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using RaftKv.Engine;

namespace RaftKv.Hosting.Ports;

/// <summary>
/// Repeats a check of all clients while the host runs. A check that throws is logged, and the next one follows: by default the
/// host would stop, and with it all connections (PeriodicCheckTests).
/// </summary>
/// <remarks>The first check begins at once.</remarks>
internal abstract partial class PeriodicCheck(TimeSpan interval, ILogger logger, TimeProvider? clock = null) : BackgroundService
{
    protected ILogger Logger => logger;

    protected TimeProvider Clock { get; } = clock ?? Ambient.Time;

    protected abstract Task CheckAllAsync(CancellationToken stopping);

    protected sealed override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        using var timer = new PeriodicTimer(interval, Clock);
        try
        {
            do
                await TryCheckAsync(CheckAllAsync, stoppingToken).ConfigureAwait(false);
            while (await timer.WaitForNextTickAsync(stoppingToken).ConfigureAwait(false));
        }
        catch (OperationCanceledException)
        {
            // The host stops.
        }
    }

    protected async Task TryCheckAsync(Func<CancellationToken, Task> check, CancellationToken stopping)
    {
        try
        {
            await check(stopping).ConfigureAwait(false);
        }
#pragma warning disable CA1031 // see the summary
        catch (Exception e) when (e is not OperationCanceledException || !stopping.IsCancellationRequested)
#pragma warning restore CA1031
        {
            LogDefect(logger, e, GetType().Name, interval.TotalSeconds);
        }
    }

    [LoggerMessage(25, LogLevel.Error, "{check} had an internal error; its next check begins in {seconds} s")]
    private static partial void LogDefect(ILogger logger, Exception defect, string check, double seconds);
}
