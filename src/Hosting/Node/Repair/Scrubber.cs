using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Raft;
using RaftKv.Engine;
using RaftKv.Engine.Io;
using RaftKv.Engine.Store;
using RaftKv.Engine.Store.Faster;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Node;

/// <summary>
/// Reads all that a start needs again from the disk, slowly and all the time, so that damage is found while other nodes still have the data.
/// </summary>
/// <remarks>
/// A damaged store ends the node as soon as the other nodes can do without it. The next start replaces the store (<see cref="DamagedStores"/>).
/// Damage to the log first leads to a checkpoint, because the log then drops the entries that the state contains. What is still damaged
/// afterwards needs a new node.
/// A store is read up to its last checkpoint, because those blocks never change. Later changes are checked in the log only.
/// Invariant: a node whose data no other node has, or that the others need for a quorum, goes on with its damage (ScrubberTests).
/// </remarks>
internal sealed class Scrubber(IScrubbedNode node, ClientClock clock, long bytesPerSecond, ILogger logger) : IAsyncDisposable
{
    /// <summary>Maximum pause after a pass, and the pause after a pass that has found a problem.</summary>
    private static readonly TimeSpan LongestPause = TimeSpan.FromMinutes(10);

    /// <summary>Minimum pause after a pass.</summary>
    private static readonly TimeSpan ShortestPause = TimeSpan.FromSeconds(5);

    /// <summary>The pause is this many times as long as the pass takes at the rate, so that little data is checked often.</summary>
    private const int PauseShare = 10;

    /// <summary>Time between two attempts to leave the data to the other nodes.</summary>
    private static readonly TimeSpan RetryInterval = TimeSpan.FromSeconds(1);

    /// <summary>Time in which damaged segments leave the log after a checkpoint.</summary>
    private static readonly TimeSpan MaxRepair = TimeSpan.FromSeconds(10);

    private readonly CancellationTokenSource _stopping = new();
    private Task _running = Task.CompletedTask;
    private long _bytes;
    private long _completedAt;
    private readonly HashSet<string> _restored = [];
    private Task _leaving = Task.CompletedTask;
    private int _damagedLog;
    private int _damagedStores;

    /// <summary>The configured rate; 0 if the data is not checked.</summary>
    public long BytesPerSecond => bytesPerSecond;

    /// <summary>Bytes that the current pass has read.</summary>
    public long Bytes => Volatile.Read(ref _bytes);

    /// <summary>End of the last complete pass, in seconds since 1970; 0 before the first one.</summary>
    public long CompletedAt => Volatile.Read(ref _completedAt);

    /// <summary>Damaged parts of the log that the last pass has found.</summary>
    public int DamagedLog => Volatile.Read(ref _damagedLog);

    /// <summary>Damaged parts of the stores that the last pass has found.</summary>
    public int DamagedStores => Volatile.Read(ref _damagedStores);

    /// <summary>Starts the first pass, unless the rate is 0.</summary>
    public void Start()
    {
        if (bytesPerSecond > 0)
            _running = Task.Run(RunAsync);
    }

    /// <summary>Called when a read has met damage, also if the data is not checked. Only the first call has an effect. From any thread.</summary>
    public void OnDamagedRead(uint group, string damage)
    {
        if (Interlocked.CompareExchange(ref _damagedStores, 1, 0) == 0)
            _leaving = Task.Run(() => LeaveToOthersAsync(NodeConfiguration.ShardOf(group, node.Stores), damage));
    }

    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync().ConfigureAwait(false);
        await _running.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await _leaving.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        _stopping.Dispose();
    }

    private async Task RunAsync()
    {
        while (true)
        {
            var pause = LongestPause;
            try
            {
                Volatile.Write(ref _bytes, 0);
                if (node.Files is { } files)
                {
                    RepairSmallFiles(files);
                    CheckManifests(files);
                }

                await CheckLogAsync().ConfigureAwait(false);
                await CheckStoresAsync().ConfigureAwait(false);
                Volatile.Write(ref _completedAt, clock.GetUtcNow().ToUnixTimeSeconds());
                if (DamagedLog + DamagedStores == 0)
                    pause = PauseAfter(TimeSpan.FromSeconds((double)Bytes / bytesPerSecond));
            }
            catch (Exception e) when (e is IOException or OutOfMemoryException)
            {
                // The next pass tries again. If the disk has failed, the next write or read of the node notices it.
                NodeLog.ScrubFailed(logger, e.Message);
            }

            await clock.DelayAsync(pause, _stopping.Token).ConfigureAwait(false);
        }
    }

    /// <summary>Returns the pause after a pass without a problem.</summary>
    private static TimeSpan PauseAfter(TimeSpan pass) =>
        TimeSpan.FromTicks(Math.Clamp(pass.Ticks * PauseShare, ShortestPause.Ticks, LongestPause.Ticks));

    private void RepairSmallFiles(RepairingFileSystem files)
    {
        try
        {
            foreach (var path in files.Repair())
                NodeLog.DamageRestored(logger, $"{path} is damaged");
        }
        catch (DiskFullException e)
        {
            NodeLog.ScrubFailed(logger, e.Message);
        }
        catch (IOException e)
        {
            // A later sync of the directory would not report this failure again.
            node.Fail(e);
        }
    }

    /// <summary>Requests a checkpoint of each store with a damaged manifest. It writes a new manifest from memory.</summary>
    private void CheckManifests(RepairingFileSystem files)
    {
        for (var i = 0; i < node.Stores; i++)
        {
            var store = node.StorePath(i);
            var manifests = files.List(store).Where(FasterStateStore.Format.IsOf).Select(name => Path.Combine(store, name));
            foreach (var path in manifests.Where(path => files.IsDamaged(path)))
            {
                node.RequestCheckpoint(i);
                if (_restored.Add(path))
                    NodeLog.DamageRestored(logger, $"{path} is damaged");
            }
        }
    }

    private async Task CheckLogAsync()
    {
        var damage = await FindDamageAsync(node.RereadLog()).ConfigureAwait(false);
        if (damage is [var first, ..])
        {
            await node.CheckpointAsync().WaitAsync(_stopping.Token).ConfigureAwait(false);
            for (var began = clock.GetTimestamp(); node.IsLogDamaged && clock.GetElapsedTime(began) < MaxRepair;)
                await clock.DelayAsync(RetryInterval / 10, _stopping.Token).ConfigureAwait(false);
            damage = await FindDamageAsync(node.RereadLog()).ConfigureAwait(false);
            if (damage.Count == 0)
                NodeLog.DamageRestored(logger, first);
        }

        Volatile.Write(ref _damagedLog, damage.Count);
        if (damage.Count == 0)
            return;
        if (node.FindGroupWithoutOtherReplica() is { } group)
            NodeLog.OnlyCopyDamaged(logger, damage[0], group);
        else
            NodeLog.LogDamaged(logger, damage[0]);
    }

    private async Task CheckStoresAsync()
    {
        var damaged = 0;
        // A node that restarts before the end of its first pass must not always verify the same store.
        var first = CompletedAt == 0 ? clock.GetUtcNow().Millisecond : 0;
        foreach (var i in Enumerable.Range(first, node.Stores).Select(number => number % node.Stores))
        {
            var damage = await FindDamageAsync(node.RereadStore(i)).ConfigureAwait(false);
            damaged += damage.Count;
            // Known damage may be in a later store, so only a complete pass lowers the number.
            if (damaged > DamagedStores)
                Volatile.Write(ref _damagedStores, damaged);
            if (damage.Count > 0 && await LeaveToOthersAsync(i, damage[0]).ConfigureAwait(false))
                return;
        }

        Volatile.Write(ref _damagedStores, damaged);
    }

    /// <summary>
    /// Ends the node as soon as the other nodes can do without it, so that the next start gets the store from them. Returns false if no other
    /// node has the data.
    /// </summary>
    private async Task<bool> LeaveToOthersAsync(int store, string damage)
    {
        if (node.FindGroupWithoutOtherReplica(store) is { } group)
        {
            NodeLog.OnlyCopyDamaged(logger, damage, group);
            return false;
        }

        NodeLog.StoreDamaged(logger, damage);
        while (!CanDoWithoutThisNode())
            await clock.DelayAsync(RetryInterval, _stopping.Token).ConfigureAwait(false);
        await node.TransferLeadershipsAsync(TimeSpan.FromSeconds(2), _stopping.Token).ConfigureAwait(false);
        node.Fail(new StoreDamagedException($"{damage}; the next start gets this data from the other nodes"));
        return true;
    }

    /// <summary>Reads the parts at the configured rate. Returns descriptions of the damaged ones.</summary>
    private async Task<List<string>> FindDamageAsync(IEnumerable<RereadPart> parts)
    {
        var damage = new List<string>();
        foreach (var part in parts)
        {
            Volatile.Write(ref _bytes, _bytes + part.Bytes);
            if (part is { Damage: { } restored, IsRestored: true } && _restored.Add(restored))
                NodeLog.DamageRestored(logger, restored);
            else if (part is { Damage: { } lost, IsRestored: false })
                damage.Add(lost);
            await clock.DelayAsync(TimeSpan.FromSeconds((double)part.Bytes / bytesPerSecond), _stopping.Token).ConfigureAwait(false);
        }

        return damage;
    }

    /// <summary>True if each group has a leader, and a quorum of voters that are connected to this node and not this node.</summary>
    private bool CanDoWithoutThisNode() =>
        node.Groups.Where(g => g.HasReplica && !g.IsGivenUp).All(g => g.Leader != 0 && Quorums.HighestReached(
            g.Configuration, voter => ReplicaId.NodeOf(voter) is var other && other != node.Number && node.IsConnected(other) ? 1 : 0) == 1);
}
