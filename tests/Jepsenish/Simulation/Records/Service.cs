using RaftKv.Consensus.Groups.Clock;
using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Hosting.Tenants;
using RaftKv.Testing;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Disasters;
using RaftKv.Tests.Jepsenish.Simulation.Whole;
using static RaftKv.Tests.Jepsenish.Simulation.Disasters.Pacing;

namespace RaftKv.Tests.Jepsenish.Simulation.Records;

/// <summary>The instances of the service: one in each node of the site, and a client without data. At most one node is down.</summary>
internal sealed class Service(Site site, TicketModel model, Troubles troubles, RunTrace trace, Release first) : IDisposable
{
    public const string TenantName = "desk";

    private readonly List<Instance> _instances = [];
    private readonly List<RaftKvClient> _clients = [], _tokenClients = [];
    private readonly SemaphoreSlim _outage = new(1);

    /// <summary>True if the instances declare their indexes. Otherwise they add them by calls.</summary>
    public bool Declares { get; init; }

    /// <summary>True if the set has a guard from the founding on. A service that declares its indexes also declares the guard.</summary>
    public bool Guards { get; init; }

    /// <summary>Gets each new instance, before its node is ready.</summary>
    public Action<Instance>? OnStart { get; set; }

    /// <summary>The nodes, and then the client.</summary>
    public IReadOnlyList<Instance> Instances => _instances;

    public Release Newest => _instances.MaxBy(instance => instance.Release.Number)!.Release;

    public Release Oldest => _instances.MinBy(instance => instance.Release.Number)!.Release;

    public Instance PickAny() => Ambient.Random.Pick(_instances);

    public Instance PickNode() => Ambient.Random.Pick(_instances.FindAll(instance => instance.Node is not null));

    public Instance PickNewest() => Ambient.Random.Pick(_instances.FindAll(instance => instance.Release == Newest));

    public async Task FoundAsync(int partitions)
    {
        await site.FoundAsync();
        site.IsOpen = true;
        _instances.AddRange([.. site.Nodes.Select(node => InstanceOf(node, first)), Connect(first)]);
        await site.AnyNode.Tenants.CreateAsync(TenantName, new() { Partitions = partitions });
        if (Guards && !Declares)
            await _instances[0].Tickets.GuardAsync();
    }

    /// <summary>Gives the next release to half of the instances, or completes such a deployment.</summary>
    public async Task DeployAsync()
    {
        // A replaced client has finished its calls by now.
        _clients[..^1].ForEach(client => client.Dispose());
        var next = Release.All[Math.Min(Oldest.Number, Release.All.Length - 1)];
        troubles.HasTwoForms = next.WritesText;
        var places = Enumerable.Range(0, _instances.Count).Where(place => _instances[place].Release != next).ToArray();
        Ambient.Random.Shuffle(places);
        foreach (var place in places.Take(_instances.Count / 2))
        {
            trace.Add($"operator: replaces {_instances[place]} by release {next.Number}");
            if (_instances[place].Node is null)
                _instances[place] = Connect(next);
            else
                await RestartAsync(place, next);
        }
    }

    public Task KillAsync() => RestartAsync(_instances.IndexOf(PickNode()), null);

    public void RestartClient() => _instances[^1] = Connect(Newest);

    /// <summary>Returns a further client, which is no instance. It ends with the service.</summary>
    public RaftKvClient ConnectWithToken(string tenant, string token)
    {
        _tokenClients.Add(CreateClient(new RaftKvClientOptions { Name = tenant, Addresses = "memory", Tenant = tenant, Token = token }));
        return _tokenClients[^1];
    }

    public void Dispose()
    {
        _tokenClients.ForEach(client => client.Dispose());
        _clients.ForEach(client => client.Dispose());
        _outage.Dispose();
    }

    private Instance InstanceOf(SimulatedNode node, Release release) => Start(node.Name, release, node.Node.Tenants, node.Node);

    private Instance Start(string name, Release release, TenantDirectory tenants, RaftKvNode? node)
    {
        if (Declares)
        {
            tenants.DeclareRecords(Release.Prefix, release.Json, set =>
            {
                release.Declare(set.ForTenants(tenant => tenant is not (Accounts.TenantName or Branch.TenantName)));
                if (Guards)
                    set.Guard();
            });
        }

        var instance = new Instance(name, release, tenants, tenants.Open(TenantName), node);
        OnStart?.Invoke(instance);
        return instance;
    }

    /// <summary>Stops a node for another release, or kills it if there is none. Calls of its instance fail meanwhile.</summary>
    private Task RestartAsync(int place, Release? release) => troubles.DuringAsync(Trouble.Outage, async () =>
    {
        await _outage.WaitAsync();
        var node = site.Nodes.Single(node => node.Name == _instances[place].Name);
        trace.Add($"fault: {node.Name} {(release is null ? "is killed" : "stops")}");
        site.Nodes.Remove(node);
        await (release is null ? node.KillAsync() : node.Node.StopAsync());
        if (site.Nodes.Count == 0)
            model.OnAllNodesStopped();
        await SleepAsync(10, Ambient.Random.Pick([100, 1_500]));
        release ??= _instances[place].Release;
        await node.StartAsync();
        site.Nodes.Add(node);
        _instances[place] = InstanceOf(node, release);
        await node.Node.FirstReady;
        _outage.Release();
    });

    private Instance Connect(Release release)
    {
        var options = new RaftKvClientOptions { Name = $"c{_clients.Count + 1}", Addresses = "memory", Token = TestDialler.AdministratorToken };
        _clients.Add(CreateClient(options));
        return Start(options.Name, release, _clients[^1].Tenants, null);
    }

    private RaftKvClient CreateClient(RaftKvClientOptions options) => new(options.CheckAndCopy(), null, site, MonotonicClock.Current, new());
}
