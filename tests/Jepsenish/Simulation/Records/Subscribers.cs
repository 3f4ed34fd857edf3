using RaftKv.Hosting.Indexes;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Simulation.Disasters;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Simulation.Records;

/// <summary>Runs two subscriptions in each instance. Each release renames the first, and raises the generation of the second.</summary>
internal sealed class Subscribers(Receiver receiver, Findings findings) : IDisposable
{
    /// <summary>Its copy is lost before each release.</summary>
    private const string Cache = "cache";

    // By the name of the node. The client gets a new name with each release, and always has the empty one here.
    private readonly Dictionary<string, (Release Release, CancellationTokenSource Stop)> _running = [];
    private readonly List<Task> _started = [];

    /// <summary>Returns the names of the running subscriptions, each with the oldest release that serves it.</summary>
    public Dictionary<string, Release> ListRunning() => _running.Values.Select(each => each.Release).OrderBy(release => release.Number)
        .SelectMany(release => SubscriptionsOf(release).Select(subscription => (subscription.Name, Release: release)))
        .DistinctBy(each => each.Name).ToDictionary(each => each.Name, each => each.Release);

    /// <summary>Starts the subscribers of a new instance, and ends those of the instance that it replaces.</summary>
    public void Start(Instance at)
    {
        var place = at.Node is null ? "" : at.Name;
        if (_running.Count > 0 && _running.Values.All(each => each.Release.Number < at.Release.Number))
            receiver.Lose(Cache);
        Stop(place);
        _running[place] = (at.Release, new CancellationTokenSource());
        foreach (var (name, generation) in SubscriptionsOf(at.Release))
            _started.Add(SubscribeAsync(at, name, generation, _running[place].Stop.Token));
    }

    /// <summary>Ends all subscribers, and waits for their handlers.</summary>
    public Task StopAsync()
    {
        StopAll();
        return Task.WhenAll(_started).WithPatience();
    }

    public void Dispose() => StopAll();

    private static (string Name, int Generation)[] SubscriptionsOf(Release release) => [($"search-{release.Number}", 0), (Cache, release.Number)];

    private async Task SubscribeAsync(Instance at, string name, int generation, CancellationToken stop)
    {
        var options = new SubscriptionOptions
        {
            MaxBatchSize = 100,
            MaxRetryDelay = TimeSpan.FromSeconds(2),
            Generation = generation,
            TenantFilter = tenant => tenant is Service.TenantName or Branch.TenantName,
        };
        var failure = await Record.ExceptionAsync(
            () => at.Tenants.SubscribeAsync(name, Release.Prefix, at.Release.Json, (batch, _) => receiver.HandleAsync(batch), options, stop));
        if (failure is not null)
            findings.Add("failed subscriber", $"{name} at {at}: {failure}");
    }

    private void StopAll() => _running.Keys.ToList().ForEach(Stop);

    private void Stop(string place)
    {
        if (!_running.Remove(place, out var running))
            return;
        running.Stop.Cancel();
        running.Stop.Dispose();
    }
}
