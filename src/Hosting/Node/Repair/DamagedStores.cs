using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Engine;
using RaftKv.Engine.Io;
using RaftKv.Engine.Store;
using RaftKv.Engine.Store.Checkpoints;
using RaftKv.Engine.Wal.Log;

namespace RaftKv.Hosting.Node;

/// <summary>
/// Lets a node start with a damaged store: an empty one takes its place, and the leaders send the states. Deletes the damaged one when this
/// node has all states again. A store that no other node has is opened with its damage, if key files tell what the damaged pages contain.
/// </summary>
/// <remarks>
/// A group without a state needs no mark on disk: the log's start and the store's position show it, also to earlier versions, which refuse the
/// directory.
/// Invariant: a store is replaced only if the log was opened, and other nodes can repair each of its groups (DamagedStoreTests).
/// </remarks>
internal sealed class DamagedStores(OpenNode open, IFileSystem files, ILogger logger) : IKeeper
{
    private readonly List<string> _directories = [.. Enumerable.Range(0, open.Directory.Stores).Select(open.Directory.StorePath)
        .Where(path => DamagedStore.Exists(files, path))];

    /// <summary>Opens the store that replaces a damaged one, or else what is readable of it.</summary>
    /// <exception cref="StoreDamagedException">Neither is possible; nothing was changed.</exception>
    public static Task<IStateStore> Replace(
        NodeEnvironment environment, DataDirectory directory, WriteAheadLog log, int store, StoreDamagedException damage, ILogger logger)
    {
        var (map, members, self) = (directory.Groups.Current, directory.Members.Current, directory.Identity.Number);
        var intactLog = log.Recovery.LeftOutDamage is null ? log.Recovery.Groups : null;
        var path = directory.StorePath(store);
        var onlyCopy = map.FindUnrepairable(store, directory.Stores, self, members, intactLog);
        if (environment.IsAlone || onlyCopy is not null)
        {
            var readable = TryOpenReadable(environment, path, directory) ?? throw new StoreDamagedException(
                environment.IsAlone || map.DependsOn(self, members)
                    ? $"{damage.Message}. No other node has this data, so nothing was changed: {Advice.Restore}"
                    : $"{damage.Message}. Nothing was changed, because {Advice.RejoinOrRestore}",
                damage);
            if (onlyCopy is { } group)
                NodeLog.OnlyCopyDamaged(logger, damage.Message, group);
            return Task.FromResult(readable);
        }

        Sometimes.Reached(Sometimes.StoreSetAside);
        NodeLog.StoreSetAside(logger, damage.Message, path);
        DamagedStore.SetAside(environment.Files, path);
        return environment.OpenStore(path, directory.Keys);
    }

    public bool IsDue(KeeperRound round) =>
        _directories.Count > 0
        && !open.Runtime.Views.Any(v => v.HasReplica && !open.Runtime.IsGivenUp(v.Group) && (v.HaltedAt != 0 || v.IsNew || !v.HasCaughtUp));

    /// <summary>Makes the sound states of all replicas durable, and deletes the damaged stores.</summary>
    public async Task ReconcileAsync(KeeperRound round, CancellationToken cancellationToken)
    {
        // On a full disk, the new states are in memory only. The next run tries again.
        if (!await open.Runtime.CheckpointAsync(Timeout.InfiniteTimeSpan).ConfigureAwait(false))
            return;
        foreach (var directory in _directories)
        {
            try
            {
                DamagedStore.Delete(files, directory);
                NodeLog.DamagedStoreDeleted(logger, directory);
            }
            catch (IOException e)
            {
                // The next start tries again.
                NodeLog.DamagedStoreKept(logger, directory, e.Message);
            }
        }

        _directories.Clear();
    }

    private static IStateStore? TryOpenReadable(NodeEnvironment environment, string path, DataDirectory directory)
    {
        try
        {
            return environment.OpenDamagedStore?.Invoke(path, directory.Keys).ForBlocking().GetAwaiter().GetResult();
        }
        catch (StoreDamagedException)
        {
            return null;
        }
    }
}
