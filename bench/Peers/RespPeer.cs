using RaftKv.Bench.Load;

namespace RaftKv.Bench.Peers;

/// <summary>A peer that speaks RESP.</summary>
/// <param name="name">Name in the table and on the command line.</param>
internal abstract class RespPeer(string name) : Peer(name)
{
    /// <summary>Returns the load with the address of the leader, and with the number of replicas for which a write must wait.</summary>
    public abstract Task<LoadOptions> AtLeaderAsync(LoadOptions load, CancellationToken cancellation);

    /// <inheritdoc/>
    public override async Task FillAsync(LoadOptions load, CancellationToken cancellation) =>
        await LoadRun.PreloadAsync(await AtLeaderAsync(load, cancellation), cancellation);

    /// <inheritdoc/>
    public override async Task<LoadResult> MeasureAsync(LoadOptions load, CancellationToken cancellation) =>
        await LoadRun.RunClosedAsync(await AtLeaderAsync(load, cancellation), cancellation);
}
