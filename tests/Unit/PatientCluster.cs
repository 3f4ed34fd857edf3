using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Testing;
using RaftKv.Tests.Harness;

namespace RaftKv.Tests.Unit;

/// <summary>Starts a cluster in memory for a test in real time, with deadlines that a busy machine does not reach.</summary>
internal static class PatientCluster
{
    public static async Task<TestCluster> StartAsync(int nodes = 1, Action<RaftKvOptions>? configure = null)
    {
        var cluster = await TestCluster.StartAsync(nodes, options =>
        {
            Configure(options, nodes);
            configure?.Invoke(options);
        });
        await Wait.UntilAsync(() => Settling.IsSettled([.. cluster.Nodes.Select(node => node.Node)]));
        return cluster;
    }

    /// <summary>Elections still follow the end of a leader at once, because its connections end.</summary>
    public static void Configure(RaftKvOptions options, int nodes)
    {
        (options.RequestTimeout, options.HasOwnMemory) = (TimeSpan.FromMinutes(1), true);
        if (nodes > 1 && Ambient.Simulator is null)
            options.ElectionTimeout = TimeSpan.FromSeconds(2);
    }
}
