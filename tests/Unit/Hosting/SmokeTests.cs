using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using RaftKv.Hosting;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>
/// The only tests of the quick tier with whole nodes on real threads. They hold whichever node leads and however often that changes, and
/// their timeout only ends a test that hangs.
/// </summary>
public sealed class SmokeTests : IDisposable
{
    private readonly DirectoryInfo _home = Directory.CreateTempSubdirectory("raftkv-smoke-");

    public void Dispose() => _home.Delete(recursive: true);

    [Fact]
    public async Task A_service_counts_visits_across_a_restart()
    {
        for (var visit = 1; visit <= 2; visit++)
        {
            var builder = Host.CreateEmptyApplicationBuilder(null);
            builder.Services.AddRaftKv(options =>
            {
                options.DataDirectory = _home.FullName;
                MakePatient(options);
            });
            using var host = builder.Build();
            await host.StartAsync();
            Assert.Equal(visit, await host.Services.GetRequiredService<Tenant>().IncrementAsync("visits"));
            await host.StopAsync();
        }
    }

    [Fact]
    public async Task A_node_with_files_and_sockets_reads_the_writes_that_it_missed()
    {
        await using var cluster = new TestCluster(3, MakePatient);
        await cluster.StartAllAsync();
        foreach (var node in cluster.Nodes)
            await node!.DefaultTenant.IncrementAsync("n");
        await cluster.StopAsync(0);
        Assert.Equal(4, await cluster[1].DefaultTenant.IncrementAsync("n"));
        await cluster.StartAsync(0);
        Assert.Equal("4", (await cluster[0].DefaultTenant.GetAsync("n"))?.Text);
    }

    [Fact]
    public async Task A_transaction_with_a_key_a_hash_and_a_message_survives_a_killed_leader()
    {
        await using var cluster = await RaftKv.Testing.TestCluster.StartAsync(3, MakePatient);
        await cluster.Tenant.TransactAsync(async tx =>
        {
            tx.Put("status", "ordered");
            await cluster.Tenant.Hash("cart").In(tx).PutAsync("tea", "2");
            await cluster.Tenant.Queue("orders").In(tx).EnqueueAsync("ada");
        });
        var killed = cluster.Leader;
        await killed.KillAsync();

        var survivor = cluster.Nodes.First(n => n != killed).Tenant;
        Assert.Equal("ordered", (await survivor.GetAsync("status"))?.Text);
        Assert.Equal("2", (await survivor.Hash("cart").GetAsync("tea"))?.Value);
        Assert.Equal("ada", (await survivor.Queue("orders").TryDequeueAsync())?.Value);
    }

    private static void MakePatient(RaftKvOptions options)
    {
        options.RequestTimeout = TimeSpan.FromMinutes(5);
        options.ElectionTimeout = TimeSpan.FromSeconds(2);
    }
}
