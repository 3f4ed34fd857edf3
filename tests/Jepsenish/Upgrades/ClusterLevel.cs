using System.Text.Json;
using RaftKv.Engine.State;
using RaftKv.Tests.Jepsenish.Nemesis;
using RaftKv.Tests.Jepsenish.Scenarios;

namespace RaftKv.Tests.Jepsenish.Upgrades;

/// <summary>Reads the feature level of a cluster through HTTP.</summary>
internal static class ClusterLevel
{
    public static readonly TimeSpan Patience = TimeSpan.FromMinutes(2);

    /// <summary>True if all nodes report a level within <see cref="Patience"/>.</summary>
    public static Task<bool> AwaitAsync(RealCluster cluster, int level) =>
        RealTime.Until(async () => (await Task.WhenAll(cluster.Nodes.Select(ReadAsync))).All(l => l == level), Patience);

    /// <summary>Waits until each node of a new cluster has the current level and acknowledges a write.</summary>
    public static async Task SettleAsync(RealCluster cluster)
    {
        await Task.WhenAll(cluster.Nodes.Select(Bench.AwaitWritesAsync));
        if (!await AwaitAsync(cluster, FeatureLevel.Current))
            throw new TimeoutException($"the cluster does not have the current feature level after {Patience.TotalSeconds} s");
    }

    public static async Task<int> ReadAsync(RealNode node)
    {
        using var http = new HttpClient { Timeout = Patience };
        using var json = JsonDocument.Parse(await http.GetStringAsync(new Uri($"http://127.0.0.1:{node.HttpPort}/v1/cluster")));
        return json.RootElement.GetProperty("featureLevel").GetInt32();
    }
}
