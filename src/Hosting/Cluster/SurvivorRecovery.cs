using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Clock;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Groups.Replicas;
using RaftKv.Consensus.Groups.Shards;
using RaftKv.Consensus.Raft;
using RaftKv.Consensus.Tenants;
using RaftKv.Consensus.Transport;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Io;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.State.Partitions;
using RaftKv.Engine.Store;
using RaftKv.Engine.Store.Faster;
using RaftKv.Engine.Store.HybridLog;
using RaftKv.Engine.Wal;
using RaftKv.Engine.Wal.Log;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting.Cluster;

/// <summary>Makes a cluster of one node from a stopped node whose cluster has lost its majority forever. Steps:</summary>
/// <remarks>
/// 1. The data directory gets a new cluster id. From then on, the node refuses the other members.
/// 2. The node runs without a network as the only voter of all groups, applies its whole log, and becomes the only member in the catalogue.
/// 3. All groups continue at the log index that the <see cref="RevisionClock"/> gives, without locks, leases and deliveries.
/// 4. The list of members in the data directory names this node only. The recovery is complete.
/// <para>Invariant: new revisions and fencing tokens are greater than all that the lost majority can have given:
/// <c>SurvivorRecoveryTests</c>.</para>
/// <para>Invariant: the state replaces the log only if the saved state holds every entry of the log: <c>SurvivorRecoveryTests</c>.</para>
/// <para>Invariant: after a crash between two steps, the same call completes the recovery: <c>SurvivorRecoveryTests</c>.</para>
/// </remarks>
internal sealed class SurvivorRecovery
{
    /// <summary>Attempts to save a state that holds the whole log. A leader may append an entry of its own after the checkpoint.</summary>
    private const int MaxRuns = 5;

    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(20);

    private readonly IFileSystem _disk;
    private readonly RetryingFileSystem _files;
    private readonly string _directory;
    private readonly NodeIdentity _identity;
    private readonly RaftKvOptions _keys;

    private SurvivorRecovery(IFileSystem disk, string directory, NodeIdentity identity, RaftKvOptions keys) =>
        (_disk, _files, _directory, _identity, _keys) = (disk, new(disk), directory, identity, keys);

    public string Name => _identity.Name;

    /// <summary>Opens the data directory of a stopped node. Changes nothing.</summary>
    /// <param name="directory">The data directory.</param>
    /// <param name="keys">Options with the master key of an encrypted directory. Others are ignored.</param>
    /// <param name="disk">The file system of the directory; null for the real one.</param>
    /// <exception cref="RaftKvStartException">The directory has no data, or belongs to no cluster yet.</exception>
    public static SurvivorRecovery Open(string directory, RaftKvOptions? keys = null, IFileSystem? disk = null)
    {
        disk ??= new PhysicalFileSystem();
        directory = Path.TrimEndingDirectorySeparator(Path.GetFullPath(directory));
        return WithStartErrors(() => new SurvivorRecovery(disk, directory, DataDirectory.Identify(disk, directory)
            ?? throw new RaftKvStartException($"directory {directory} holds no node of a founded cluster: there is nothing to recover"),
            keys ?? new RaftKvOptions()));
    }

    /// <summary>Describes the data that the node holds, and the groups that will begin empty. Changes no data.</summary>
    /// <exception cref="RaftKvStartException">The node runs, or its directory cannot be used.</exception>
    public SurvivorReport Inspect() => WithDirectory(directory =>
    {
        var options = new WalOptions { CreateIfMissing = false, Keys = directory.Keys };
        using var log = WriteAheadLog.Open(_files, directory.WalPath, options, NodeStarter.WalIdentityOf(directory.Identity));
        var ends = log.Recovery.Groups.Values.Where(g => g.LastIndex > 0).ToDictionary(
            g => g.Group, g => new LogEnd(g.Group, g.Terms.Count > 0 ? g.Terms[^1].Term : g.StartTerm, g.LastIndex));
        if (!ends.TryGetValue(NodeConfiguration.MetaGroup, out var meta))
            throw new RaftKvStartException(
                $"node {Name} has no data of the meta group, which holds the list of tenants: recover another node; nothing was changed");
        var groups = directory.Groups.Current.Groups;
        var held = groups.Where(g => g.IsOn(_identity.Number) && ends.ContainsKey(g.Number)).Select(g => ends[g.Number]).ToList();
        RefuseMissingEntries(directory, held.Prepend(meta).Select(end => log.Recovery.Groups[end.Group]));
        return new SurvivorReport(
            [.. directory.Members.Current.Members.Where(m => m.Number != _identity.Number).Select(m => m.Name)],
            [meta, .. held],
            [.. groups.Select(g => g.Number).Except(held.Select(h => h.Group))]);
    });

    /// <summary>
    /// Makes the node the only member of its cluster. Returns the tenants of which a partition was lost with its group, and begins empty.
    /// </summary>
    /// <exception cref="RaftKvStartException">The node runs, or its directory cannot be used.</exception>
    public async Task<IReadOnlyList<string>> RunAsync(CancellationToken cancellationToken)
    {
        var lost = Inspect().Lost.ToHashSet();
        var members = WithDirectory(directory =>
        {
            RecoveryMark.Set(_files, _directory);
            directory.ChangeCluster(NodeStarter.RandomNumber());
            return directory.Members.Current;
        });
        var options = new RaftKvOptions
        {
            NodeName = Name, DataDirectory = _directory,
            Members = [.. members.Members.Select(m => new RaftKvMember(m.Name, m.Address))],
            KeyFile = _keys.KeyFile, MasterKey = _keys.MasterKey, KeySource = _keys.KeySource,
        };
        for (var run = 1; run <= MaxRuns; run++)
        {
            var (catalogue, replicas) = await RunAloneAsync(options, lost, cancellationToken).ConfigureAwait(false);
            if (WithDirectory(directory => TrySkipIndexes(directory, options, catalogue, replicas) && directory.Members.TryReplace(catalogue.Alone)))
                return [.. catalogue.Partitions.Where(p => lost.Contains(p.Route.Group)).Select(p => p.Tenant).Distinct()];
        }

        throw new RaftKvStartException(
            $"the state of node {Name} could not be saved, perhaps because the disk is full: no data was lost, repeat the command");
    }

    /// <summary>
    /// Refuses a node whose log begins behind the saved state of a group. Only the other nodes can send that state, and they refuse the node
    /// when it has a new cluster id.
    /// </summary>
    private void RefuseMissingEntries(DataDirectory directory, IEnumerable<WalRecoveredGroup> logs)
    {
        // New parities would stay in memory: 3 % of the store.
        var options = FasterStoreOptions.ForTools with { IsSynchronous = true, Keys = directory.Keys, WritesParities = false };
        foreach (var ofStore in logs.Where(g => g.StartIndex > 0).GroupBy(g => NodeConfiguration.ShardOf(g.Group, directory.Stores)))
        {
            using var store = FasterStateStore.Open(new OverlayFileSystem(_files), directory.StorePath(ofStore.Key), options);
            if (ofStore.FirstOrDefault(g => store.Open(g.Group).Applied.Index < g.StartIndex) is { } lacking)
                throw new RaftKvStartException($"node {Name} has lost entries of group {lacking.Group} that its store does not contain: "
                    + "recover another node, or restore a backup; nothing was changed");
        }
    }

    private async Task<(CatalogueChange Catalogue, IReadOnlyList<ReplicaEnd> Replicas)> RunAloneAsync(
        RaftKvOptions options, HashSet<uint> lost, CancellationToken cancellationToken)
    {
        try
        {
            var node = await NodeStarter.StartAsync(
                options, _disk is IFileLocks ? _disk : _files, ProcessMemory.For(options), NullLoggerFactory.Instance, isAlone: true, canMove: false,
                instruments: null, discovery: null, cancellationToken).ConfigureAwait(false);
            CatalogueChange catalogue;
            try
            {
                catalogue = await ChangeCatalogueAsync(node, lost, options.RequestTimeout, cancellationToken).ConfigureAwait(false);
                foreach (var shard in node.Runtime.Shards)
                    shard.Inbox.Post(shard.Checkpoints.Request);
                await node.Runtime.CheckpointAsync(Timeout.InfiniteTimeSpan).WaitAsync(cancellationToken).ConfigureAwait(false);
            }
            finally
            {
                await node.Runtime.DisposeAsync().ConfigureAwait(false);
                node.Directory.Dispose();
            }

            // The node has stopped, so these are the last entries of the logs.
            return (
                catalogue,
                [
                    .. node.Runtime.Shards.SelectMany(s =>
                        s.Context.Replicas.Select(r => new ReplicaEnd(s.Number, r.Group, r.Core.Self, r.Core.LastIndex))),
                ]);
        }
        catch (Exception e) when (
            e is DataDirectoryException or IOException or InvalidDataException or UnauthorizedAccessException or RaftKvException)
        {
            throw new RaftKvStartException(e.Message, e);
        }
    }

    private static T WithStartErrors<T>(Func<T> work)
    {
        try
        {
            return work();
        }
        catch (Exception e) when (e is DataDirectoryException or IOException or InvalidDataException or UnauthorizedAccessException)
        {
            throw new RaftKvStartException(e.Message, e);
        }
    }

    /// <summary>Runs an action on the data directory while no node can open it.</summary>
    private T WithDirectory<T>(Func<DataDirectory, T> work) => WithStartErrors(() =>
    {
        // The directory belongs to a founded node: the request creates nothing and changes no address.
        var request = new DataDirectoryRequest
        {
            Name = Name, Members = MemberList.Peek(_files, _directory), Cluster = _identity.Cluster,
            Stores = 1, FreshIncarnation = 1, MasterKey = _keys.ReadMasterKey(),
            UnixMilliseconds = static () => MonotonicClock.Current.UnixMilliseconds,
        };
        using var directory = DataDirectory.Open(_files, NodeStarter.LocksOf(_disk), _directory, request);
        return work(directory);
    });

    /// <summary>The catalogue names this node as the only member, which holds all groups. Groups that were lost begin empty.</summary>
    private async Task<CatalogueChange> ChangeCatalogueAsync(OpenNode node, HashSet<uint> lost, TimeSpan timeout, CancellationToken cancellationToken)
    {
        var (runtime, self) = (node.Runtime, _identity.Number);
        await AwaitAppliedAsync(runtime, cancellationToken).ConfigureAwait(false);
        var catalogue = new Catalogue(runtime, timeout);
        var record = (await catalogue.ReadAsync(CatalogueKeys.Members, MembersRecord.Read, cancellationToken).ConfigureAwait(false))?.Record
            ?? MembersRecord.Of(runtime.Members);
        record = record.Version >= runtime.Members.Version ? record : MembersRecord.Of(runtime.Members);
        var alone = record with
        {
            Version = record.Version + 1,
            Members = [.. record.Members.Where(m => m.Number == self).Select(m => m with { Drains = false })],
            Left = [.. record.Left, .. record.Members.Where(m => m.Number != self)],
        };
        var map = (await catalogue.ReadAsync(CatalogueKeys.Groups, GroupMap.Read, cancellationToken).ConfigureAwait(false))?.Record ?? runtime.Groups;
        map = map.Version >= runtime.Groups.Version ? map : runtime.Groups;
        map = map.With(
        [
            .. map.Groups.Select(g => g with
            {
                Replicas = [self], Former = [], Leader = 0, IsLost = false, FirstVoters = lost.Contains(g.Number) ? [self] : g.FirstVoters,
            }),
        ]);

        // A group can lack partitions that the catalogue assigns to it: a lost group has none, and a replica can have
        // been behind. Notes in the catalogue create them when the node runs again.
        var partitions = new List<(string Tenant, PartitionRoute Route)> { (TenantRecord.Default, map.DefaultRoute) };
        await foreach (var entry in catalogue.ListTenantsAsync(cancellationToken).ConfigureAwait(false))
        {
            var note = TenantChange.Of(entry.Name, entry.Record);
            await catalogue.PutAsync(note.Key, note.Write(), WriteCondition.None, cancellationToken).ConfigureAwait(false);
            partitions.AddRange(entry.Record.Partitions.Select(p => (entry.Name, p.Route)));
        }

        var update = new CatalogueUpdate().Put(CatalogueKeys.Members, alone.Write()).Put(CatalogueKeys.Groups, map.Write());
        await catalogue.TryWriteAsync(update, cancellationToken).ConfigureAwait(false);
        await runtime.SetGroupsAsync(map).ConfigureAwait(false);
        await AwaitAppliedAsync(runtime, cancellationToken).ConfigureAwait(false);
        return new CatalogueChange(alone.ToMembership(), partitions);
    }

    /// <summary>Waits until this node leads every group that it holds, and has applied all of its log.</summary>
    private async Task AwaitAppliedAsync(NodeRuntime runtime, CancellationToken cancellationToken)
    {
        while (!runtime.Shards.SelectMany(s => s.Context.Replicas).All(r =>
            r.View.Leader == _identity.Number && r.Core.LastIndex > 0 && r.Machine.Applied.Index >= r.Core.LastIndex))
        {
            if (runtime.Failure.IsCompleted)
                throw new RaftKvStartException(await runtime.Failure.ConfigureAwait(false));
            if (runtime.Views.FirstOrDefault(v => v.HaltedAt != 0) is { } halted)
                throw new RaftKvStartException($"group {halted.Group} halted at entry {halted.HaltedAt}: {halted.HaltReason}");
            await ClientClock.Of(runtime).DelayAsync(PollInterval, cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>
    /// Continues all groups at a later log index, with this node's replica as the only voter. Returns false and changes
    /// nothing if a saved state lacks entries of its log.
    /// </summary>
    /// <remarks>
    /// The next start finds a store that is ahead of its log, takes it for an installed snapshot, and starts the log
    /// there.
    /// </remarks>
    private bool TrySkipIndexes(DataDirectory directory, RaftKvOptions options, CatalogueChange catalogue, IReadOnlyList<ReplicaEnd> replicas)
    {
        var storeOptions = FasterStoreOptions.ForTools with
        {
            MemoryBytes = NodeStarter.PowerOfTwo(options.StoreMemoryBytes),
            Keys = directory.Keys,
            IsSynchronous = Ambient.Simulator is not null,
        };
        var stores = new List<FasterStateStore>();
        try
        {
            for (var i = 0; i < directory.Stores; i++)
                stores.Add(FasterStateStore.Open(_files, directory.StorePath(i), storeOptions));
            var machines = replicas.Select(r => (Replica: r, Machine: new StateMachine(stores[r.Store].Open(r.Group)))).ToList();
            if (machines.Exists(m => m.Machine.Applied.Index != m.Replica.LastIndex))
                return false;
            foreach (var (tenant, route) in catalogue.Partitions)
            {
                if (!machines.Exists(m => m.Replica.Group == route.Group && m.Machine.IsServed(route.Partition))
                    && machines.Find(m =>
                        m.Replica.Group != route.Group
                            && m.Machine.State.Count(new Space(route.Partition, Keyspace.User)) > 0) is { Machine: not null } other)
                    throw new RaftKvStartException(
                        $"a partition of tenant {tenant} was moving from group {other.Replica.Group} to group {route.Group}, and node {Name} "
                        + "has its keys in the first one only. They would be lost: recover another survivor, or keep this data directory");
            }

            var next = RevisionClock.Above(machines.Max(m => m.Machine.MaxRevision), MonotonicClock.Current.UnixMilliseconds);
            foreach (var (replica, machine) in machines)
            {
                using var configuration = new PooledBuffer();
                ConfigurationCodec.Write(configuration, new Configuration { Voters = [replica.Id] });
                GroupConfigurationRecord.Write(machine.State, next, configuration.Span);
                machine.SkipTo(next);
                // Sessions and the state hash are kept with the index at which they were saved.
                machine.Save();
                machine.Dispose();
            }

            stores.ForEach(StoreDivision.Checkpoint);
            return true;
        }
        finally
        {
            stores.ForEach(store => store.Dispose());
        }
    }

    /// <summary>The new members, and the partitions of all tenants in the catalogue.</summary>
    private sealed record CatalogueChange(Membership Alone, IReadOnlyList<(string Tenant, PartitionRoute Route)> Partitions);

    /// <summary>A replica, and the last entry of its log.</summary>
    private readonly record struct ReplicaEnd(int Store, uint Group, ulong Id, ulong LastIndex);
}

/// <summary>Data of a node that can become the only member of its cluster.</summary>
/// <param name="Others">Names of the other members.</param>
/// <param name="Held">Last log entries of the groups that the node holds, starting with group 0.</param>
/// <param name="Lost">Data groups that the node does not hold.</param>
internal sealed record SurvivorReport(IReadOnlyList<string> Others, IReadOnlyList<LogEnd> Held, IReadOnlyList<uint> Lost);

/// <summary>
/// Last entry of a group's log. The more complete of two replicas has the greater term, or the greater index in the same
/// term.
/// </summary>
internal readonly record struct LogEnd(uint Group, ulong Term, ulong Index);
