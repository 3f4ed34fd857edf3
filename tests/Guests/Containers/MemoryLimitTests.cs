using RaftKv.Tests.Guests.Machines;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Loads;
using RaftKv.Tests.Jepsenish.Nemesis;
using RaftKv.Tests.Jepsenish.Workloads;
using Xunit;

namespace RaftKv.Tests.Guests.Containers;

/// <summary>One node gets the <see cref="HeavyLoad"/> in a real container, which also counts the kernel's memory, such as sockets.</summary>
[Collection(DockerMachine.Name)]
[Trait(Tier.Name, Tier.Wide.Guests)]
public sealed class MemoryLimitTests(DockerMachine machine)
{
    [SkippableTheory]
    [InlineData(256)]
    [InlineData(512)]
    public Task The_kernel_does_not_end_the_server(int mebibytes) => LoadAsync(mebibytes,
        "-e RAFTKV_ELECTION_TIMEOUT_MS=15000 -e RAFTKV_HEARTBEAT_INTERVAL_MS=1000 -e RAFTKV_REQUEST_TIMEOUT_MS=120000 raftkv");

    /// <param name="objects">MiB of the application's objects. The rest of its part in the guide is for garbage, and for the waiting clients.</param>
    [SkippableTheory]
    [InlineData(256, 30)]
    [InlineData(512, 96)]
    public Task The_kernel_does_not_end_an_embedding_service(int mebibytes, int objects) => LoadAsync(mebibytes,
        $"-v /srv/programs:/srv/programs:ro --entrypoint dotnet raftkv {GuestPrograms.Path} {objects} "
        + "--RaftKv:DataDirectory /data --RaftKv:NodeName n1 --RaftKv:Members:n1 127.0.0.1:7001 "
        + "--RaftKv:ElectionTimeout 0:0:15 --RaftKv:HeartbeatInterval 0:0:1 --RaftKv:RequestTimeout 0:2:0");

    /// <summary>The first requests can time out while their code is compiled.</summary>
    private static async Task<Login> CreateTenantAsync(RealNode node, string name, int partitions, int attempts = 10)
    {
        try
        {
            return (await new LoadData(node, new()).CreateTenantAsync($"{name}-{attempts}", partitions, CancellationToken.None)).Login;
        }
        catch (OperationCanceledException) when (attempts > 1)
        {
            return await CreateTenantAsync(node, name, partitions, attempts - 1);
        }
    }

    private async Task LoadAsync(int mebibytes, string arguments)
    {
        var guest = await machine.OpenAsync();
        await GuestPrograms.InstallAsync(guest);
        await using var container = new LimitedContainer(guest, mebibytes);
        await container.CreateAsync(arguments);
        await container.StartAsync();
        var node = new RealNode("n1", "", "", 0, await guest.ForwardAsync(6379), await guest.ForwardAsync(8080));
        var sentinels = new Sentinels(await CreateTenantAsync(node, "sentinels", 8));
        var (values, copies) = (await CreateTenantAsync(node, "values", 16), await CreateTenantAsync(node, "copies", 32));

        using var stop = new CancellationTokenSource();
        var writing = sentinels.WriteAsync(node, stop.Token);
        var load = await guest.TryAsync("DOTNET_EnableWriteXorExecute=0 DOTNET_TieredPGO=0 DOTNET_ThreadPool_UnfairSemaphoreSpinLimit=0 "
            + $"dotnet {GuestPrograms.Path} load {mebibytes} {values.Tenant} {values.Token} {copies.Tenant} {copies.Token}", 3 * Host.Patience);
        await stop.CancelAsync();
        await writing;
        var peak = await container.AssertAliveAsync();
        await guest.RunAsync("docker logs node");
        load.Require("the load");
        Assert.True(peak.All >= mebibytes * 2 / 3 && peak.Sockets >= 8, $"the load was too light: {peak} MiB");
        // The kernel would go on sending the requests of the departed writers for five minutes, and the next long value would wait behind them.
        await guest.RunAsync("ss -K state fin-wait-1 >/dev/null");
        await guest.UntilAsync(
            $"head -c 1000000 /dev/zero | REDISCLI_AUTH='{values.Token}' redis-cli --user {values.Tenant} -x set after | grep -x OK");
        await AssertDataAsync();

        // A replay takes as long as the copies did, so only the tighter limit gets one.
        if (mebibytes > 256)
            return;
        await container.KillAsync();
        await container.StartAsync();
        await AssertDataAsync();
        // A slow replay is no wait for an upgrade.
        Assert.DoesNotContain("for feature level", await guest.RunAsync("docker logs node"), StringComparison.Ordinal);

        async Task AssertDataAsync()
        {
            Assert.NotEqual(0, sentinels.Count);
            await RealTime.Until(async () => await sentinels.CheckAsync(node) is null, Host.Patience);
            Assert.Null(await sentinels.CheckAsync(node));
            var built = HeavyLoad.ValuesFor(mebibytes);
            using var client = await RedisCaller.LogInAsync(node, values);
            for (var key = 0; key < built.Keys; key++)
                Assert.Equal($"{built.ElementBytes}", (await client.AskAsync("STRLEN", new Operands(built, key, 0).Key)).Text);
            await container.AssertAliveAsync();
        }
    }
}
