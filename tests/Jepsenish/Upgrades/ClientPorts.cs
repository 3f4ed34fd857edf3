using RaftKv.Hosting;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Nemesis;

namespace RaftKv.Tests.Jepsenish.Upgrades;

/// <summary>An address for clients for each node of a cluster, and the administrator's access token.</summary>
internal sealed class ClientPorts
{
    private const string Token = "0123456789abcdef0123456789abcdef";

    private readonly Dictionary<string, string> _addresses;
    private readonly string _tokenFile;

    public ClientPorts(RealCluster cluster)
    {
        _addresses = cluster.Nodes.ToDictionary(n => n.Name, _ => $"127.0.0.1:{FreePorts.Take()}");
        _tokenFile = Path.Combine(cluster.Directory, "client-token");
        File.WriteAllText(_tokenFile, Token);
    }

    public string Addresses => string.Join(',', _addresses.Values);

    public static RaftKvClient Connect(string addresses) =>
        new(new() { Addresses = addresses, Token = Token, RequestTimeout = TimeSpan.FromSeconds(60) });

    /// <summary>Returns the flags that open a node's port.</summary>
    public string[] ArgumentsOf(RealNode node) => ["--client-address", _addresses[node.Name], "--client-token-file", _tokenFile];
}
