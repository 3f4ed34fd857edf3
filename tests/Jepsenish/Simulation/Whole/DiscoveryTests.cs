using System.Net;
using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Hosting;
using RaftKv.Tests.Harness.Scheduling;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Simulation.Whole;

/// <summary>Whole nodes that share one <see cref="RaftKvOptions.Join"/> find each other in simulated time.</summary>
public sealed class DiscoveryTests
{
    [Theory]
    [InlineData("192.0.2.1:7001,192.0.2.2:7001,192.0.2.3:7001")]
    [InlineData("dns:nodes:7001")]
    public Task Three_empty_nodes_create_one_cluster(string join)
    {
        var simulator = new Simulator(seed: 1);
        return simulator.RunAsync(async () =>
        {
            string[] hosts = ["192.0.2.1", "192.0.2.2", "192.0.2.3"];
            simulator.Network.Names["nodes"] = [.. hosts.Select(IPAddress.Parse)];
            var nodes = hosts.Select((host, i) => new SimulatedNode(simulator, Options($"n{i}", host), NullLoggerFactory.Instance)).ToList();

            await Task.WhenAll(nodes.Select(node => node.StartAsync()));
            await Task.WhenAll(nodes.Select(node => node.Node.FirstReady));

            Assert.Single(nodes.Select(node => node.Node.Running.Open.Own.Current.Cluster).Distinct());
            Assert.All(nodes, node => Assert.Equal("n0,n1,n2", node.Node.Running.Open.Own.Current.Founders));
            await Task.WhenAll(nodes.Select(node => node.Node.StopAsync()));
        });

        RaftKvOptions Options(string name, string host) =>
            new() { NodeName = name, DataDirectory = "/data", Members = [new(name, $"{host}:7001")], Join = join, Groups = 2, Shards = 1 };
    }
}
