using RaftKv.Hosting;
using RaftKv.Testing;

namespace RaftKv.Tests.Unit;

/// <summary>Starts a cluster in memory for a test in real time, with deadlines that a busy machine does not reach.</summary>
internal static class PatientCluster
{
    public static Task<TestCluster> StartAsync(int nodes = 1, Action<RaftKvOptions>? configure = null) => TestCluster.StartAsync(nodes, options =>
    {
        Lengthen(options, nodes);
        configure?.Invoke(options);
    });

    /// <summary>Elections still follow the end of a leader at once, because its connections end.</summary>
    public static void Lengthen(RaftKvOptions options, int nodes)
    {
        options.RequestTimeout = TimeSpan.FromMinutes(1);
        if (nodes > 1 && RaftKv.Engine.Ambient.Simulator is null)
            options.ElectionTimeout = TimeSpan.FromSeconds(2);
    }
}
