using System.Net;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting.Server;
using Microsoft.AspNetCore.Hosting.Server.Features;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.AspNetCore.Routing;
using Microsoft.Extensions.DependencyInjection;
using RaftKv.AspNetCore;
using RaftKv.AspNetCore.Http;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Ports;
using RaftKv.Hosting.Settings;
using RaftKv.Server.Cli;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Server.Cli;
using RaftKv.Tests.Unit.Server.Mapping;
using RaftKv.Tests.Unit.Transport;
using Spectre.Console;
using Xunit;

namespace RaftKv.Tests.Unit.Ports;

/// <summary>Ports that serve the network without tokens. No test listens on such an address.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class OpenPortTests
{
    [Theory]
    [InlineData("0.0.0.0", true)]
    [InlineData("::", true)]
    [InlineData("*", true)]
    [InlineData("192.0.2.1", true)]
    [InlineData("kv.example.com", true)]
    [InlineData("127.0.0.1", false)]
    [InlineData("127.1.2.3", false)]
    [InlineData("::1", false)]
    [InlineData("::ffff:127.0.0.1", false)]
    [InlineData("LocalHost", false)]
    public void A_port_is_open_if_the_network_reaches_it_and_it_requires_no_token(string host, bool isOpen)
    {
        Assert.Equal(isOpen, OpenPort.Find(isHttp: true, new HostPort(host, 80), requiresToken: false, "") is not null);
        Assert.Null(OpenPort.Find(isHttp: true, new HostPort(host, 80), requiresToken: true, ""));
    }

    [SkippableTheory]
    [InlineData("""  "resp": "0.0.0.0:1", "http": "*:2"  """, "0.0.0.0:1 can read and change the keys of the default", "*:2 can read and change")]
    [InlineData("""  "httpTls": "[::]:3", "tlsCert": "c", "tlsKey": "k"  """, "[::]:3 can read and change the keys of all tenants")]
    [InlineData("""  "resp": "0.0.0.0:1", "http": "*:2", "requireToken": true  """)]
    [InlineData("""  "resp": "none"  """)]
    public async Task Config_check_names_each_open_port_and_succeeds(string fields, params string[] expected)
    {
        var (exitCode, text) = await BuiltProgram.RunAsync($"echo '{{{fields}}}' | \"$0\" config check -");
        var warnings = text.Split('\n').Where(line => line.StartsWith("raftkv: warning: every machine", StringComparison.Ordinal)).ToList();
        Assert.Equal((ExitCode.Ok, expected.Length), (exitCode, warnings.Count));
        Assert.All(expected.Zip(warnings), pair => Assert.Contains(pair.First, pair.Second, StringComparison.Ordinal));
    }

    [Fact]
    public async Task An_open_port_is_in_the_log_the_status_and_the_console_until_it_closes()
    {
        await using var cluster = await PatientCluster.StartAsync();
        var (node, log, address) = (cluster.Nodes[0].Node, new LineLogger(), OpenPort.AddressOf(new IPEndPoint(IPAddress.Any, 6379)));
        for (var i = 0; i < 2; i++)
            node.Parts.OpenPorts.Add(OpenPort.Find(isHttp: false, address, requiresToken: false, "set RequireToken"), log);
        var described = ClusterJson.Deserialize<ClusterDescription>(ClusterJson.Serialize(node.Describe()));
        var warning = Assert.Single(described.OpenPorts!);
        Assert.Equal([$"Warning: {warning}"], log.Lines);
        Assert.Single(ClusterSummary.Of(described, node.DescribeReadiness()).Problems, p => p.Text.Contains(warning, StringComparison.Ordinal));
        using var status = new StringWriter();
        StatusCommand.Show(described, AnsiConsole.Create(new() { Out = new AnsiConsoleOutput(status), Ansi = AnsiSupport.No }));
        Assert.Contains("0.0.0.0:6379", status.ToString(), StringComparison.Ordinal);
        node.Parts.OpenPorts.Remove(address);
        Assert.Null(node.Describe().OpenPorts);
    }

    [Theory]
    [InlineData("http://[::]:8080", true, "[::]:8080")]
    [InlineData("https://+:443", true, "+:443")]
    [InlineData("http://[::]:8080", false, null)]
    [InlineData("http://[::1]:8080", true, null)]
    [InlineData("http://unix:/socket", true, null)]
    [InlineData("no address", true, null)]
    public async Task Anonymous_routes_make_the_address_of_an_application_an_open_port(string url, bool isAnonymous, string? expected)
    {
        await using var cluster = await PatientCluster.StartAsync();
        using var server = new ServerWithoutSocket(url);
        await using (var app = await MappedApplication.StartAsync(cluster.Nodes[0], Map, builder => builder.Services.AddSingleton<IServer>(server)))
        {
            // As the first request would.
            Assert.NotEmpty(app.App.Services.GetRequiredService<EndpointDataSource>().Endpoints);
            Assert.Equal(expected, cluster.Nodes[0].Node.Describe().OpenPorts?.Single().Split(' ')[4]);
        }

        Assert.Null(cluster.Nodes[0].Node.Describe().OpenPorts);

        void Map(WebApplication web)
        {
            var routes = web.MapRaftKv("/raftkv").AllowAnonymous();
            if (!isAnonymous)
                routes.AllowTokens();
        }
    }

    private sealed class ServerWithoutSocket : IServer
    {
        public ServerWithoutSocket(string url) => Features.Set<IServerAddressesFeature>(new ServerAddressesFeature { Addresses = { url } });

        public IFeatureCollection Features { get; } = new FeatureCollection();

        public Task StartAsync<TContext>(IHttpApplication<TContext> application, CancellationToken cancellationToken)
            where TContext : notnull => Task.CompletedTask;

        public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;

        public void Dispose()
        {
        }
    }
}
