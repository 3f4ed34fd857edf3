using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using RaftKv.Engine;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting;

/// <summary>Runs a <see cref="SettingsWatcher"/> for each source in the host's configuration. Does nothing if there is none.</summary>
/// <remarks>
/// A host validates the options, and then creates all hosted services. A validator or a constructor that reads <c>IOptions</c> fixes their
/// values for good. So the first request for either kind creates this service, and its creation waits for the settings.
/// Invariant: constructors of hosted services and <c>ValidateOnStart</c> see the settings: <c>AppSettingsTests</c>.
/// </remarks>
internal sealed class SettingsService : IHostedService, IDisposable
{
    private Task _watchers = Task.CompletedTask;
    private CancellationTokenSource? _stop;

    public static void AddTo(IServiceCollection services)
    {
        if (services.Any(static service => service.ServiceType == typeof(SettingsService)))
            return;
        services.AddSingleton(Create);
        services.Insert(0, ServiceDescriptor.Singleton<IHostedService>(static provider => provider.GetRequiredService<SettingsService>()));
        ValidatorHook.AddTo(services, static provider => provider.GetRequiredService<SettingsService>());
    }

    public Task StartAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public async Task StopAsync(CancellationToken cancellationToken)
    {
        Dispose();
        await _watchers.WaitAsync(cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    public void Dispose()
    {
        using var stop = Interlocked.Exchange(ref _stop, null);
        stop?.Cancel();
    }

    private static SettingsService Create(IServiceProvider services)
    {
        var service = new SettingsService();
        List<SettingsSource> sources = [.. services.GetServices<IConfiguration>().SelectMany(SettingsSource.FindIn).Distinct()];
        if (sources.Count > 0)
        {
            var tenants = services.GetRequiredService<TenantDirectory>();
            var (node, loggers) = (services.GetService<RaftKvNode>(), services.GetRequiredService<ILoggerFactory>());
            var stopping = services.GetRequiredService<IHostApplicationLifetime>().ApplicationStopping;
            var times = services.GetService<FirstReadTimes>() ?? FirstReadTimes.Default;
            Task.Run(() => service.LoadAsync(sources, tenants, node, times, loggers, stopping)).ForBlocking().GetAwaiter().GetResult();
        }

        return service;
    }

    private async Task LoadAsync(
        List<SettingsSource> sources, TenantDirectory tenants, RaftKvNode? node, FirstReadTimes times, ILoggerFactory loggers,
        CancellationToken stopping)
    {
        // If the node cannot start, its own hosted service throws the reason. The watchers log it, because a validator can fail first.
        var opening = node?.Lifecycle.OpenAsync(loggers, stopping) ?? Task.CompletedTask;
        await Task.WhenAny(opening, node?.Lifecycle.Searching ?? opening).ConfigureAwait(false);
        await opening.WaitAsync(times.Search, Ambient.Time, stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        _stop = CancellationTokenSource.CreateLinkedTokenSource(tenants.Parts.Clients.Stopping);
        var stop = _stop.Token;
        using var forgiving = new ForgivingLoggerFactory(loggers);
        var watchers = sources.ConvertAll(source => new SettingsWatcher(source, tenants, node, times, forgiving.CreateLogger<RaftKvNode>()));
        _watchers = Task.WhenAll(watchers.Select(WatchAsync));
        if (opening.IsCompleted)
        {
            await Task.WhenAll(watchers.Select(watcher => watcher.FirstRead)).WaitAsync(times.Total, Ambient.Time, stopping)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
        else if (!stopping.IsCancellationRequested)
        {
            watchers.ForEach(watcher => watcher.LogSearch());
        }

        async Task WatchAsync(SettingsWatcher watcher)
        {
            await opening.WaitAsync(stop).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ForceYielding);
            if (!stopping.IsCancellationRequested)
                await watcher.RunAsync(stop).ConfigureAwait(false);
        }
    }
}
