using RaftKv.Engine;
using RaftKv.Engine.Io;

namespace RaftKv.Hosting.Node;

/// <summary>Connects <see cref="Scrubber"/> to a real node.</summary>
internal sealed class ScrubbedNode(OpenNode open) : IScrubbedNode
{
    public ulong Number => open.Directory.Identity.Number;

    public RepairingFileSystem? Files => open.Files;

    public int Stores => open.Directory.Stores;

    public bool IsLogDamaged => open.Runtime.IsLogDamaged;

    public IEnumerable<ScrubbedGroup> Groups =>
        open.Runtime.Views.Select(v => new ScrubbedGroup(v.HasReplica, open.Runtime.IsGivenUp(v.Group), v.Leader, v.Configuration));

    public string StorePath(int store) => open.Directory.StorePath(store);

    public bool IsConnected(ulong node) => open.Runtime.IsConnected(node);

    public IEnumerable<RereadPart> RereadLog() => open.Runtime.RereadLog();

    public IEnumerable<RereadPart> RereadStore(int store) => open.Runtime.RereadStore(store);

    public uint? FindGroupWithoutOtherReplica() => open.Directory.FindGroupWithoutOtherReplica();

    public uint? FindGroupWithoutOtherReplica(int store) => open.Directory.FindGroupWithoutOtherReplica(store);

    public void RequestCheckpoint(int store)
    {
        var shard = open.Runtime.Shards[store];
        shard.Inbox.Post(shard.Checkpoints.Request);
    }

    public Task CheckpointAsync() => open.Runtime.CheckpointAsync(Timeout.InfiniteTimeSpan);

    public Task TransferLeadershipsAsync(TimeSpan atMost, CancellationToken cancellationToken) =>
        open.Runtime.Shutdown.TransferLeadershipsAsync(atMost, cancellationToken);

    public void Fail(Exception reason) => open.Runtime.Fail(reason);
}
