using Microsoft.AspNetCore.DataProtection;
using Microsoft.Extensions.Caching.Distributed;
using Microsoft.Extensions.Caching.Hybrid;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using RaftKv.Caching;
using RaftKv.Hosting;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Hosting;
using Xunit;

namespace RaftKv.Tests.Unit.Caching;

/// <summary>Two instances of an application, each with a node of one cluster.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class SharedCacheTests : IAsyncLifetime
{
    private readonly string _directory = Directory.CreateTempSubdirectory("raftkv-cache-").FullName;
    private readonly List<IHost> _instances = [];

    public async Task InitializeAsync()
    {
        RaftKvMember[] members = [new("n1", $"127.0.0.1:{FreePorts.Take()}"), new("n2", $"127.0.0.1:{FreePorts.Take()}")];
        _instances.AddRange(members.Select(m => CreateInstance(m.Name, members)));
        await Task.WhenAll(_instances.Select(i => i.StartAsync()));
    }

    public async Task DisposeAsync()
    {
        await Task.WhenAll(_instances.Select(i => i.StopAsync()));
        _instances.ForEach(i => i.Dispose());
        Directory.Delete(_directory, recursive: true);
    }

    [Fact]
    public async Task HybridCache_shares_values_and_goes_on_without_the_cluster()
    {
        var (first, second) = (CacheOf(0), CacheOf(1));
        // If the first read of the tags takes 4 s, HybridCache ignores all earlier entries.
        await second.GetOrCreateAsync("first", _ => ValueTask.FromResult(""));
        await first.SetAsync("page", "made by n1");
        Assert.Equal("made by n1", await second.GetOrCreateAsync<string>("page", _ => throw new InvalidOperationException("it is not shared")));
        await second.RemoveAsync("page");
        Assert.Null(await _instances[0].Services.GetRequiredService<IDistributedCache>().GetAsync("page"));

        await _instances[1].StopAsync();
        Assert.Equal("made alone", await second.GetOrCreateAsync("other", _ => ValueTask.FromResult("made alone")));
    }

    [Fact]
    public async Task An_instance_reads_what_another_one_has_protected_with_the_same_key()
    {
        var text = ProtectorOf(0).Protect("user 7");
        Assert.Equal("user 7", ProtectorOf(1).Unprotect(text));
        var keys = new List<string>();
        await foreach (var key in _instances[0].Services.GetRequiredService<Tenant>().ScanAsync("data-protection:"))
            keys.Add(key.Name);
        Assert.Single(keys);
    }

    private HybridCache CacheOf(int instance) => _instances[instance].Services.GetRequiredService<HybridCache>();

    private IDataProtector ProtectorOf(int instance) =>
        _instances[instance].Services.GetRequiredService<IDataProtectionProvider>().CreateProtector("cookies");

    private IHost CreateInstance(string name, RaftKvMember[] members)
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Services.AddRaftKv(options =>
        {
            SmallNode.Configure(options, _directory, port: 1);
            (options.NodeName, options.DataDirectory, options.Members) = (name, Path.Combine(_directory, name), members);
        });
        builder.Services.AddRaftKvCache().AddHybridCache();
        builder.Services.AddDataProtection().SetApplicationName("shop").PersistKeysToRaftKv();
        return builder.Build();
    }
}
