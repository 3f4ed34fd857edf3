using System.Net;
using System.Net.Sockets;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using RaftKv.Hosting;
using RaftKv.Hosting.Node;
using RaftKv.Redis;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Harness.Wait;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>An application with settings or a Redis port, whose new node searches a cluster that appears later or never.</summary>
[Collection(nameof(FailureExit))]
[Trait(Tier.Name, Tier.Gate)]
public sealed class SearchingApplicationTests : IDisposable
{
    private const string AnyPort = "127.0.0.1:0";

    private readonly string _home = Directory.CreateTempSubdirectory("raftkv-searching-").FullName;
    private readonly int _clusterPort = FreePorts.Take();

    public void Dispose() => Directory.Delete(_home, recursive: true);

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task The_application_starts_and_stops_during_the_search(bool hasPort)
    {
        using var host = hasPort ? Build(redis: AnyPort) : Build(settingsWait: TimeSpan.Zero);
        await StartAsync(host);
        await host.StopAsync().WaitAsync(Patience);
        Assert.False(FailureExit.TryUndo());
    }

    [Fact]
    public async Task The_port_and_the_settings_come_when_the_cluster_appears_and_a_later_instance_has_them_at_its_start()
    {
        using var early = Build(AnyPort, settingsWait: TimeSpan.Zero);
        await StartAsync(early);
        Assert.Null(PortOf(early).EndPoint);
        await using var cluster = await StartClusterAsync();
        await TestCluster.PutAsync(cluster, "settings:Limit", "7");
        await PortOf(early).OpenAsync().WaitAsync(Patience);
        await Wait.UntilAsync(() => LimitOf(early) == "7");

        using var late = Build(AnyPort, settingsWait: Patience, name: "n3");
        await StartAsync(late);
        Assert.NotNull(PortOf(late).EndPoint);
        // An election can fail the first read.
        await Wait.UntilAsync(() => LimitOf(late) == "7");
    }

    [Fact]
    public async Task The_application_of_a_removed_node_runs_on_and_disconnects_its_Redis_clients()
    {
        await using var cluster = await StartClusterAsync();
        using var host = Build(AnyPort);
        await StartAsync(host);
        await PortOf(host).OpenAsync().WaitAsync(Patience);
        var node = host.Services.GetRequiredService<RaftKvNode>();
        await node.FirstReady.WaitAsync(Patience);
        using var client = new TcpClient();
        await client.ConnectAsync(PortOf(host).EndPoint!);
        using var replies = new StreamReader(client.GetStream());
        await client.GetStream().WriteAsync("PING\r\n"u8.ToArray());
        Assert.Equal("+PONG", await replies.ReadLineAsync());

        await cluster.Members.RemoveAsync("n2").WaitAsync(Patience);
        Assert.Null(await replies.ReadLineAsync().WaitAsync(Patience));
        var refusal = await Assert.ThrowsAsync<UnavailableException>(async () => await node.DefaultTenant.PutAsync("k", "v"));
        Assert.Contains("was removed from the cluster", refusal.Message, StringComparison.Ordinal);
        Assert.False(host.Services.GetRequiredService<IHostApplicationLifetime>().ApplicationStopping.IsCancellationRequested);
    }

    [Fact]
    public async Task An_application_whose_directory_records_its_removal_opens_no_port_and_ends_with_a_failure()
    {
        await using var cluster = await StartClusterAsync();
        using (var first = Build(AnyPort))
        {
            await StartAsync(first);
            await PortOf(first).OpenAsync().WaitAsync(Patience);
            DirectoryMark.Removed.Set(first.Services.GetRequiredService<RaftKvNode>().Running.Open.Directory);
            await first.StopAsync().WaitAsync(Patience);
        }

        using var host = Build(AnyPort);
        // On an overloaded machine, the stop can cancel the start.
        Assert.True(await Record.ExceptionAsync(() => StartAsync(host)) is null or OperationCanceledException);
        await host.WaitForShutdownAsync().WaitAsync(Patience);
        Assert.Null(PortOf(host).EndPoint);
        Assert.True(FailureExit.TryUndo());
    }

    [Fact]
    public async Task A_port_that_cannot_open_after_the_search_stops_the_application()
    {
        using var other = new TcpListener(IPAddress.Loopback, 0);
        other.Start();
        using var host = Build(redis: $"{other.LocalEndpoint}");
        await StartAsync(host);
        await using var cluster = await StartClusterAsync();
        await host.WaitForShutdownAsync().WaitAsync(Patience);
        Assert.True(FailureExit.TryUndo());
    }

    [Fact]
    public async Task A_later_caller_waits_for_the_port_with_its_own_token_and_disposal_cancels_the_opening()
    {
        using var host = Build(redis: AnyPort);
        var opening = PortOf(host).OpenAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => PortOf(host).OpenAsync(new(canceled: true)).WaitAsync(Patience));
        await host.Services.GetRequiredService<RaftKvNode>().Lifecycle.Searching.WaitAsync(Patience);
        Assert.False(opening.IsCompleted);
        await ((IAsyncDisposable)host).DisposeAsync().AsTask().WaitAsync(Patience);
        Assert.True(opening.IsCanceled);
    }

    [Fact]
    public async Task A_wrong_option_of_the_port_fails_the_start_during_the_search()
    {
        using var host = Build(redis: "6379");
        await Assert.ThrowsAsync<ArgumentException>(() => StartAsync(host));
    }

    /// <summary>The wait for the settings blocks the thread that starts the host.</summary>
    private static Task StartAsync(IHost host) => Task.Run(() => host.StartAsync()).WaitAsync(3 * Patience);

    private static RaftKvRedisPort PortOf(IHost host) => host.Services.GetRequiredService<RaftKvRedisPort>();

    private static string? LimitOf(IHost host) => host.Services.GetRequiredService<IConfiguration>()["Limit"];

    private Task<RaftKvNode> StartClusterAsync()
    {
        var options = new RaftKvOptions();
        SmallNode.Configure(options, _home, _clusterPort);
        return RaftKvNode.StartAsync(options);
    }

    private IHost Build(string? redis = null, TimeSpan? settingsWait = null, string name = "n2")
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);
        var address = $"127.0.0.1:{FreePorts.Take()}";
        builder.Services.AddRaftKv(o =>
        {
            SmallNode.Configure(o, _home, _clusterPort);
            (o.NodeName, o.DataDirectory, o.Members) = (name, Path.Combine(_home, name), [new(name, address)]);
            o.Join = $"127.0.0.1:{_clusterPort},{address}";
        });
        if (redis is not null)
            builder.Services.AddRaftKvRedisPort(redis);
        if (settingsWait is { } wait)
        {
            builder.Configuration.AddRaftKv("settings:");
            builder.Services.AddSingleton(new FirstReadTimes(Patience, Patience) { Search = wait });
        }

        return builder.Build();
    }
}
