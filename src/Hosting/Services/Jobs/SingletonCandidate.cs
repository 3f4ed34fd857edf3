using Microsoft.Extensions.Hosting;
using RaftKv.Hosting.Locks;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Jobs;

/// <summary>Campaigns for a singleton until the host or the node stops, and runs a <see cref="SingletonTerm"/> for each leadership.</summary>
/// <remarks>Invariant: an instance resigns, and campaigns again, only after its service has stopped (<c>SingletonTests</c>).</remarks>
/// <param name="singleton">The singleton.</param>
/// <param name="instance">Value that the leader publishes.</param>
/// <param name="create">Creates the service in the scope of a leadership.</param>
/// <param name="grace">Precedes the stop, because the service can have handlers of a queue.</param>
internal sealed class SingletonCandidate(Singleton singleton, string instance, Func<IServiceProvider, IHostedService> create, GracefulStop grace)
    : BackgroundService, IHostedLifecycleService
{
    private static readonly TimeSpan ShortestPause = TimeSpan.FromSeconds(1), LongestPause = TimeSpan.FromMinutes(1);

    private readonly Election _election = new(singleton.Tenant, singleton.Name);
    private readonly CancellationSignal _withdrawn = singleton.CreateSignal();
    private readonly CancellationSignal _stopping = singleton.CreateSignal(), _abort = singleton.CreateSignal();

    public Task StartingAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StartedAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    /// <summary>Begins the stop of all singletons at once. Without a majority, each waits for the answer to its release until the timeout.</summary>
    public Task StoppingAsync(CancellationToken cancellationToken)
    {
        // An instance that stops must not take over within its grace time.
        _ = _withdrawn.CancelAsync();
        // The host calls its services in turn, so a wait here would delay the node's hand-over.
        _ = StopAfterGraceAsync();
        return Task.CompletedTask;

        async Task StopAfterGraceAsync()
        {
            await grace.AwaitGraceAsync(cancellationToken).ConfigureAwait(false);
            await _stopping.CancelAsync().ConfigureAwait(false);
        }
    }

    public Task StoppedAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public override async Task StopAsync(CancellationToken cancellationToken)
    {
        await base.StopAsync(cancellationToken).ConfigureAwait(false);
        if (cancellationToken.IsCancellationRequested)
            _ = _abort.CancelAsync();
    }

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        if (BuildHost.IsRunning)
            return;
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(stoppingToken, _stopping.Token, singleton.Tenant.Client.Context.Stopping);
        using var campaign = CancellationTokenSource.CreateLinkedTokenSource(stop.Token, _withdrawn.Token);
        var time = singleton.Tenant.Client.Clock.Application;
        var pauses = new Backoff(ShortestPause, LongestPause);
        HeldLock? former = null;
        while (await CampaignAsync(former, campaign.Token).ConfigureAwait(false) is { } leadership)
        {
            var (began, term) = (time.GetTimestamp(), new SingletonTerm(singleton, leadership, stop.Token));
            await using (leadership.ConfigureAwait(false))
                await term.RunAsync(create, _abort.Token).ConfigureAwait(false);
            former = leadership.Lock;
            if (time.GetElapsedTime(began) > LongestPause)
                pauses.Reset();
            if (leadership.Lost.IsCancellationRequested)
                continue;
            var pause = pauses.Next();
            if (term.Failure is { } failure)
                singleton.ReportFailure(failure, pause);
            await Task.Delay(pause, time, stop.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    /// <summary>Waits for the leadership, through any outage. Returns null at a stop.</summary>
    private async Task<Leadership?> CampaignAsync(HeldLock? former, CancellationToken stop)
    {
        RequestMetrics.SuppressSpans();
        while (!stop.IsCancellationRequested)
        {
            try
            {
                // Locks do not age in an outage. A lock that was lost in one would keep all instances waiting for its time to live.
                if (former is not null)
                    await singleton.Tenant.Client.ReleaseAsync(former).AsTask().WaitAsync(stop).ConfigureAwait(false);
                former = null;
                var options = new LockOptions { TimeToLive = singleton.LockTime, IsBeyondQuota = true };
                return await _election.CampaignAsync(instance, options, stop).ConfigureAwait(false);
            }
            catch (Exception e) when (e.IsObstacle() || stop.IsCancellationRequested)
            {
                await singleton.BackOffAsync("take part in its election", e, stop).ConfigureAwait(false);
            }
        }

        return null;
    }
}
