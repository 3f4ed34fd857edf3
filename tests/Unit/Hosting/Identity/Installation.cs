using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using RaftKv.Hosting;
using RaftKv.Hosting.Remote;
using RaftKv.Redis;
using RaftKv.Testing;
using MemoryCluster = RaftKv.Testing.TestCluster;

namespace RaftKv.Tests.Unit.Hosting.Identity;

/// <summary>An event after which names, addresses or numbers are used again.</summary>
public enum Reuse
{
    /// <summary>The cluster is lost, and created again without data.</summary>
    Rebuild,

    /// <summary>The cluster is lost, created again, and restored from a backup.</summary>
    Recovery,

    /// <summary>The tenant is replaced by its own backup.</summary>
    Rollback,

    /// <summary>The tenant is dropped and created again.</summary>
    NewTenant,
}

/// <summary>A cluster in memory with one tenant and its backup. Its clients and hosts outlive it, and dial its successor.</summary>
internal sealed class Installation(string name) : INodeDialler, IAsyncDisposable
{
    private readonly List<MemoryCluster> _clusters = [];
    private readonly List<IHost> _hosts = [];
    private volatile MemoryCluster _cluster = null!;
    private byte[] _backup = [];
    private RaftKvRedisPort? _redis;

    public string Name => name;

    /// <summary>"old" before the event, and "new" after it.</summary>
    public string Era { get; private set; } = "old";

    public TestNode Machine => _cluster.Nodes[0];

    public RaftKvNode Node => Machine.Node;

    public Tenant Tenant => Node.Tenants.Open(name);

    public static async Task<Installation> StartAsync(string tenant)
    {
        var site = new Installation(tenant);
        await site.FoundAsync();
        await site.FillAsync();
        return site;
    }

    public RaftKvClient Connect(string? token = null) => _cluster.CreateClient(this, o => (o.Tenant, o.Token) = (name, token));

    public RaftKvClient ConnectAsOperator() => _cluster.CreateClient(this, static _ => { });

    public async Task<IServiceProvider> StartHostAsync(Action<HostApplicationBuilder> configure)
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);
        configure(builder);
        _hosts.Add(builder.Build());
        await _hosts[^1].StartAsync();
        return _hosts[^1].Services;
    }

    public async Task<int> FindRedisPortAsync()
    {
        _redis ??= (await StartHostAsync(builder => builder.Services.AddRaftKv(Machine).AddRaftKvRedisPort("127.0.0.1:0")))
            .GetRequiredService<RaftKvRedisPort>();
        await _redis.OpenAsync();
        return _redis.EndPoint!.Port;
    }

    public async Task BackUpAsync()
    {
        using var backup = new MemoryStream();
        await Node.BackupAsync(backup);
        _backup = backup.ToArray();
    }

    public async Task UndergoAsync(Reuse reuse)
    {
        Era = "new";
        if (reuse is Reuse.Rebuild or Reuse.Recovery)
        {
            await Machine.KillAsync();
            _redis = null;
            await FoundAsync();
        }

        if (reuse == Reuse.NewTenant)
            await Node.Tenants.DropAsync(name);
        await (reuse is Reuse.Rebuild or Reuse.NewTenant
            ? FillAsync()
            : Node.RestoreAsync(new MemoryStream(_backup), new() { Replace = reuse == Reuse.Rollback }));
    }

    public Task<IReadOnlyList<string>> ResolveAsync(CancellationToken cancellationToken) => Task.FromResult<IReadOnlyList<string>>(["n1"]);

    public Task<IFrameChannel> ConnectAsync(string address, CancellationToken cancellationToken) =>
        new TestDialler(_cluster.Nodes).ConnectAsync(address, cancellationToken);

    public async ValueTask DisposeAsync()
    {
        foreach (var host in _hosts)
        {
            await host.StopAsync();
            host.Dispose();
        }

        foreach (var cluster in _clusters)
            await cluster.DisposeAsync();
    }

    private async Task FoundAsync() => _clusters.Add(_cluster = await MemoryCluster.StartAsync(1, o => o.RequestTimeout = TimeSpan.FromSeconds(30)));

    /// <summary>Writes the same entries in each cluster, so that log indexes repeat.</summary>
    private async Task FillAsync()
    {
        if (name != "default")
            await Node.Tenants.CreateAsync(name);
        await Tenant.Queue("work").EnqueueAsync("first");
        await BackUpAsync();
    }
}
