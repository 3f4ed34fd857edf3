using RaftKv.Bench.Load;
using RaftKv.Bench.Processes;

namespace RaftKv.Bench.Peers.Embedded;

/// <summary>Three processes, each with an embedded node and a third of the callers, like the instances of a service.</summary>
internal sealed class InstancesPeer() : Peer("raftkv-instances")
{
    private EmbeddedPeer[] _instances = [];

    /// <inheritdoc/>
    public override string Description =>
        "three processes with an embedded node each, which share the callers; a single caller is at a follower; the same promises as raftkv";

    /// <inheritdoc/>
    public override Task StartAsync(string directory, CancellationToken cancellation)
    {
        var ports = string.Join(' ', LoopbackPorts.Free(3));
        _instances = [.. Enumerable.Range(1, 3).Select(number => new EmbeddedPeer(Name, Description, $"--node n{number} --ports {ports}"))];
        return Task.WhenAll(_instances.Select(instance => instance.StartAsync(directory, cancellation)));
    }

    /// <inheritdoc/>
    public override Task FillAsync(LoadOptions load, CancellationToken cancellation) => _instances[0].FillAsync(load, cancellation);

    /// <summary>Runs a load. The result has the sum of the instances' rates, and the latencies of the slowest instance.</summary>
    public override async Task<LoadResult> MeasureAsync(LoadOptions load, CancellationToken cancellation)
    {
        var results = await Task.WhenAll(_instances.Select(instance => instance.MeasureAsync(load, cancellation)));
        if (results.Sum(result => result.Clients) != load.Clients)
            throw new InvalidOperationException("the instances did not agree on their leader");
        return results.MaxBy(result => result.P50)! with
        {
            Clients = load.Clients,
            Operations = results.Sum(result => result.Operations),
            OperationsPerSecond = results.Sum(result => result.OperationsPerSecond),
        };
    }

    /// <inheritdoc/>
    public override void Dispose()
    {
        Array.ForEach(_instances, instance => instance.Dispose());
        base.Dispose();
    }
}
