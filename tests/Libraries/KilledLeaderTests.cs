using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Nemesis;
using RedLockNet.SERedis;
using Xunit;
using Xunit.Abstractions;

namespace RaftKv.Tests.Libraries;

/// <summary>
/// The second and the third node take turns to lead, and are killed and restarted. A workload counts its work in the key "progress", so that each
/// kill meets it running. It ends when the key "stop" exists.
/// </summary>
[Collection(Servers.Name)]
[Trait(Tier.Name, Tier.Soak)]
public sealed class KilledLeaderTests(Servers servers, ITestOutputHelper output)
{
    private const int Kills = 4, WorkBetweenKills = 30;

    [Fact]
    public async Task RedLock_never_has_two_holders()
    {
        var expiry = TimeSpan.FromSeconds(10);
        var factories = servers.Connections.Select(node => RedLockFactory.Create([node])).ToList();
        int holders = 0, grants = 0;
        // One lock changes hands all the time. The other has one holder, who needs renewals to keep it.
        await using var kept = await factories[0].CreateLockAsync("kept", expiry);
        Assert.True(kept.IsAcquired);
        await KillLeadersDuringAsync(async () =>
        {
            var outlasting = RealTime.Pass(expiry * 1.5);
            await Task.WhenAll(factories.SelectMany(factory =>
                new[] { "passed", "passed", "kept" }.Select(name => CompeteAsync(factory, name, outlasting))));
            return $"{grants} grants, {kept.ExtendCount} renewals";
        });
        Assert.True(kept.IsAcquired);

        async Task CompeteAsync(RedLockFactory factory, string name, Task outlasting)
        {
            while (!outlasting.IsCompleted || !await servers.Database.KeyExistsAsync("stop"))
            {
                await using var held = await factory.CreateLockAsync(name, expiry);
                if (!held.IsAcquired)
                    continue;
                Assert.Equal("passed", name);
                Assert.Equal(1, Interlocked.Increment(ref holders));
                grants++;
                await servers.Database.StringIncrementAsync("progress");
                Interlocked.Decrement(ref holders);
            }
        }
    }

    [SkippableFact]
    public async Task A_limiter_admits_no_more_than_its_limit() =>
        await KillLeadersDuringAsync(await ClientProgram.ForNodeAsync(servers, "rate-limiter-flexible"));

    [SkippableFact]
    public async Task Bullmq_completes_every_job() => await KillLeadersDuringAsync(await ClientProgram.ForNodeAsync(servers, "bullmq"));

    [SkippableFact]
    public async Task Celery_completes_every_job() => await KillLeadersDuringAsync(await ClientProgram.ForPythonAsync(servers, "celery"));

    private Task KillLeadersDuringAsync(ClientProgram program) => KillLeadersDuringAsync(() => program.RunAsync("failover"));

    private async Task KillLeadersDuringAsync(Func<Task<string>> workload)
    {
        await servers.Database.KeyDeleteAsync("stop");
        var running = workload();
        try
        {
            for (var kill = 0; kill < Kills && !running.IsCompleted && servers.Cluster is { } cluster; kill++)
            {
                var victim = cluster.Nodes[1 + (kill % 2)];
                await Servers.UntilAsync($"{victim.Name} leads", async () =>
                {
                    await TransferAsync(cluster, victim);
                    await AwaitProgressAsync(running);
                    return await cluster.LeaderAsync() == victim;
                });
                await victim.Process!.KillAsync();
                await cluster.HealAsync();
                await servers.AwaitConnectionsAsync();
                Assert.Empty(cluster.Findings);
            }

            await AwaitProgressAsync(running);
            Assert.False(running.IsCompleted, "the workload has ended early");
        }
        finally
        {
            await servers.Database.StringSetAsync("stop", 1);
            output.WriteLine(await running);
        }
    }

    private async Task TransferAsync(RealCluster cluster, RealNode node)
    {
        string[] arguments = ["group", "transfer", "1", node.Name, "--endpoint", $"127.0.0.1:{node.HttpPort}"];
        using var transfer = ServerProcess.Start(cluster.Executable, arguments, servers.NewLogFile());
        await transfer.WaitAsync(Servers.Patience);
    }

    private async Task AwaitProgressAsync(Task running)
    {
        var goal = await ReadAsync() + WorkBetweenKills;
        await Servers.UntilAsync("the workload makes progress", async () => running.IsCompleted || await ReadAsync() >= goal);

        async Task<long> ReadAsync() => (long)await servers.Database.StringGetAsync("progress");
    }
}
