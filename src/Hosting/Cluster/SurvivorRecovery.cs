using System.Globalization;
using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Clock;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Groups.Replicas;
using RaftKv.Consensus.Raft;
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

namespace RaftKv.Hosting.Cluster;

/// <summary>Makes a new cluster of one node from the survivor of a lost majority, or from a copy of a data directory. Steps:</summary>
/// <remarks>
/// 1. The data directory gets a new cluster id. From then on, the node refuses the other members.
/// 2. The node runs without a network as the only voter of all groups, applies its whole log, and becomes the only member in the catalogue.
/// 3. All groups continue at the log index that the <see cref="RevisionClock"/> gives, without locks, leases and deliveries.
/// 4. The list of members in the data directory names this node only. The recovery is complete.
/// <para>Invariant: new revisions and fencing tokens are greater than all that the lost majority can have given:
/// <c>SurvivorRecoveryTests</c>.</para>
/// <para>Invariant: the state replaces the log only if the saved state holds every entry of the log: <c>SurvivorRecoveryTests</c>.</para>
/// <para>Invariant: after a crash at any point, the same call completes the recovery: <c>SurvivorRecoveryTests</c>.</para>
/// <para>Invariant: an inspection and a refusal change no file: <c>LaggingSurvivorTests</c>.</para>
/// </remarks>
internal sealed class SurvivorRecovery
{
    /// <summary>Attempts to save a state that holds the whole log. A leader may append an entry of its own after the checkpoint.</summary>
    private const int MaxRuns = 5;

    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(20);
    private static readonly TimeSpan RequestTimeout = TimeSpan.FromSeconds(30);

    private readonly IFileSystem _disk;
    private readonly RetryingFileSystem _files;
    private readonly string _directory;
    private readonly NodeIdentity _identity;
    private readonly RaftKvOptions _keys;

    private SurvivorRecovery(IFileSystem disk, string directory, NodeIdentity identity, RaftKvOptions keys) =>
        (_disk, _files, _directory, _identity, _keys) = (disk, new(disk), directory, identity, keys);

    public string Name => _identity.Name;

    /// <summary>Number above which the new revisions begin. A survivor whose revisions are ahead of the date needs one, which can be 0.</summary>
    public ulong? RevisionFloor { get; set; }

    private bool IsRehearsal => _disk is OverlayFileSystem;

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

    /// <summary>Returns what a recovery would keep and lose. It rehearses step 2 on an overlay, so the directory stays as it is.</summary>
    /// <exception cref="RaftKvStartException">The node runs, or its directory cannot be used.</exception>
    public async Task<SurvivorReport> InspectAsync(CancellationToken cancellationToken)
    {
        // A long log writes more than the memory holds, and the temporary directory can be in memory too.
        using var changes = _disk is PhysicalFileSystem ? WithStartErrors(() => PhysicalFileSystem.CreateUnnamed(_directory)) : null;
        var rehearsal = new SurvivorRecovery(new OverlayFileSystem(_disk, changes?.SafeFileHandle), _directory, _identity, _keys);
        var logs = rehearsal.ReadLogs();
        var (change, replicas) = await rehearsal.RunAloneAsync(CreateOptions(), logs, cancellationToken).ConfigureAwait(false);
        var report = logs with
        {
            Lost = [.. replicas.Select(r => r.Group).Except(logs.Held.Select(h => h.Group)).Order()],
            Missing = change.Plan.Missing,
            Unclaimed = change.Plan.Unclaimed,
            Lives = change.Lives,
            BackupCluster = $"{change.BackupCluster:x16}",
            WallLead = replicas.FirstOrDefault(r => r.Group == logs.Held[^1].Group).WallLead,
            HighestRevision = replicas.Max(r => r.MaxRevision),
        };
        // No group lags on the only member.
        return report with { Inconsistent = logs.Others.Count > 0 || report.HasLoss ? change.Plan.Inconsistent : [] };
    }

    /// <summary>Makes the node the only member of a new cluster. Returns the tenants that lack partitions.</summary>
    /// <param name="acceptsLoss">False to refuse a recovery that <see cref="SurvivorReport.NeedsAcceptance"/>.</param>
    /// <param name="cancellationToken">Interrupts the recovery.</param>
    /// <exception cref="RaftKvStartException">The recovery is refused, the node runs, or its directory cannot be used.</exception>
    public async Task<IReadOnlyList<string>> RunAsync(bool acceptsLoss, CancellationToken cancellationToken = default)
    {
        var report = await InspectAsync(cancellationToken).ConfigureAwait(false);
        await CarryOutAsync(report, acceptsLoss, cancellationToken).ConfigureAwait(false);
        return report.Incomplete;
    }

    /// <summary>Like <see cref="RunAsync"/>, for a caller that has just inspected the directory.</summary>
    public async Task CarryOutAsync(SurvivorReport report, bool acceptsLoss, CancellationToken cancellationToken)
    {
        if (report.NeedsAcceptance && !acceptsLoss)
            throw new RaftKvStartException($"node {Name} lacks {(report.HasLoss ? "whole partitions or their tenants" : "the values of some keys")}, "
                + "so nothing was changed: recover another survivor, restore a backup, or keep a copy of the directory and add --accept-loss");
        if (report.RevisionLead > TimeSpan.Zero && RevisionFloor is null && report.EarlierFloor == 0)
            throw new RaftKvStartException("the revisions are ahead of the date, so nothing was changed: correct the clock if it is "
                + "behind, add a --revision-floor above all fencing tokens that other systems have seen, or add --accept-repeated-tokens");
        // The caller can know higher revisions than the survivor, from backups.
        RevisionFloor = new[] { RevisionFloor ?? 0, report.EarlierFloor, report.RevisionLead > TimeSpan.Zero ? report.HighestRevision : 0 }.Max();
        report = report.HasLoss ? report with { Lives = report.Lives!.WithLoss() } : report;
        var options = WithDirectory(directory =>
        {
            RecoveryMark.Set(directory, RevisionFloor.Value, report.Lives!.Write());
            directory.ChangeCluster(NodeStarter.RandomNumber());
            return CreateOptions();
        });
        for (var run = 1; run <= MaxRuns; run++)
        {
            var (catalogue, replicas) = await RunAloneAsync(options, report, cancellationToken).ConfigureAwait(false);
            if (WithDirectory(directory => TrySkipIndexes(directory, options, replicas) && TryComplete(directory, catalogue.Alone)))
                return;
        }

        throw new RaftKvStartException(
            $"the state of node {Name} could not be saved, perhaps because the disk is full: no data was lost, repeat the command");
    }

    private static bool TryComplete(DataDirectory directory, Membership alone)
    {
        if (!directory.Members.TryReplace(alone))
            return false;
        RecoveryMark.Clear(directory);
        return true;
    }

    private SurvivorReport ReadLogs() => WithDirectory(directory =>
    {
        var options = new WalOptions { CreateIfMissing = false, Keys = directory.Keys };
        using var log = WriteAheadLog.Open(_files, directory.WalPath, options, NodeStarter.WalIdentityOf(directory.Identity));
        var ends = log.Recovery.Groups.Values.Where(g => g.LastIndex > 0).ToDictionary(
            g => g.Group, g => new LogEnd(g.Group, g.Terms.Count > 0 ? g.Terms[^1].Term : g.StartTerm, g.LastIndex));
        if (!ends.TryGetValue(NodeConfiguration.MetaGroup, out var meta))
            throw new RaftKvStartException(
                $"node {Name} has no data of the meta group, which holds the list of tenants: recover another node; nothing was changed");
        var groups = directory.Groups.Current.Groups;
        var held = groups.Where(g => g.HasCopyOn(_identity.Number) && ends.ContainsKey(g.Number)).Select(g => ends[g.Number]).ToList();
        var saved = ReadSavedPositions(directory, held.Prepend(meta).Select(end => log.Recovery.Groups[end.Group]), out var unreadable);
        var mark = RecoveryMark.Read(directory);
        return new SurvivorReport(
            [.. directory.Members.Current.Members.Where(m => m.Number != _identity.Number).Select(m => m.Name)],
            [
                .. held.Prepend(meta).Select(end =>
                    end with { Time = ReplicaRecovery.LastTimestamp(log, log.Recovery.Groups[end.Group], saved.GetValueOrDefault(end.Group)) }),
            ],
            [.. groups.Select(g => g.Number).Except(held.Select(h => h.Group))])
        {
            WasInterrupted = RecoveryMark.IsInterrupted(directory),
            Lives = mark is null ? null : LivesRecord.Read(mark.Value.Lives),
            EarlierFloor = mark?.Floor ?? 0,
            UnreadableKeys = unreadable,
        };
    });

    private RaftKvOptions CreateOptions() => new()
    {
        NodeName = Name, DataDirectory = _directory,
        Members = [.. MemberList.Peek(_files, _directory).Members.Select(m => new RaftKvMember(m.Name, m.Address))],
        KeyFile = _keys.KeyFile, MasterKey = _keys.MasterKey, KeySource = _keys.KeySource,
    };

    /// <summary>
    /// Returns the positions of the saved states of compacted logs. Refuses a node whose log begins behind such a state: only the other nodes
    /// can send it, and they refuse the node when it has a new cluster id.
    /// </summary>
    private Dictionary<uint, AppliedPosition> ReadSavedPositions(
        DataDirectory directory, IEnumerable<WalRecoveredGroup> logs, out long unreadableKeys)
    {
        unreadableKeys = 0;
        Dictionary<uint, AppliedPosition> saved = [];
        // New parities would stay in memory: 3 % of the store.
        var options = FasterStoreOptions.ForTools with { IsSynchronous = true, Keys = directory.Keys, WritesParities = false };
        foreach (var ofStore in logs.GroupBy(g => NodeConfiguration.ShardOf(g.Group, directory.Stores)))
        {
            var forLog = options with { CanReplayFrom = applied => ofStore.All(g => g.StartIndex <= applied.GetValueOrDefault(g.Group)) };
            using var store = OpenReadable(new OverlayFileSystem(_files), directory.StorePath(ofStore.Key), forLog, out var isDamaged);
            unreadableKeys += isDamaged ? UnreadableKeys.Find(store).Sum(keys => keys.Count + keys.OtherRecords) : 0;
            foreach (var log in ofStore.Where(g => g.StartIndex > 0))
                saved[log.Group] = store.Open(log.Group).Applied;
            if (ofStore.FirstOrDefault(g => saved.GetValueOrDefault(g.Group).Index < g.StartIndex) is { } lacking)
                throw new RaftKvStartException($"node {Name} has lost entries of group {lacking.Group} that its store does not contain: "
                    + "recover another node, or restore a backup; nothing was changed");
            if (isDamaged)
                RehearseSkip(store);
        }

        return saved;
    }

    private async Task<(CatalogueChange Catalogue, IReadOnlyList<ReplicaEnd> Replicas)> RunAloneAsync(
        RaftKvOptions options, SurvivorReport logs, CancellationToken cancellationToken)
    {
        try
        {
            var node = await NodeStarter.StartAsync(
                options, _disk is PhysicalFileSystem ? _files : _disk, ProcessMemory.For(options), NullLoggerFactory.Instance, port: null,
                StartChoice.Resume, instruments: null, cancellationToken).ConfigureAwait(false);
            CatalogueChange catalogue;
            try
            {
                catalogue = await ChangeCatalogueAsync(node, logs, cancellationToken).ConfigureAwait(false);
                if (!IsRehearsal)
                {
                    foreach (var shard in node.Runtime.Shards)
                        shard.Inbox.Post(shard.Checkpoints.Request);
                    await node.Runtime.CheckpointAsync(Timeout.InfiniteTimeSpan).WaitAsync(cancellationToken).ConfigureAwait(false);
                }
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
                    .. node.Runtime.Shards.SelectMany(s => s.Context.Replicas.Select(r =>
                        new ReplicaEnd(s.Number, r.Group, r.Core.Self, r.Core.LastIndex, r.Machine.MaxRevision, r.Machine.WallLead))),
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
            CanCreate = false, Stores = 1, FreshIncarnation = 1, MasterKey = _keys.ReadMasterKey(),
            UnixMilliseconds = static () => MonotonicClock.Current.UnixMilliseconds,
        };
        var bound = new BoundFileSystem(_files, NodeStarter.LocksOf(_disk));
        using var directory = DataDirectory.Open(bound, bound, _directory, request);
        return work(directory);
    });

    /// <summary>The catalogue names this node as the only member, which holds all groups. Groups that were lost begin empty.</summary>
    private async Task<CatalogueChange> ChangeCatalogueAsync(OpenNode node, SurvivorReport logs, CancellationToken cancellationToken)
    {
        var (runtime, self, held) = (node.Runtime, _identity.Number, logs.Held.Select(h => h.Group).ToHashSet());
        await AwaitAppliedAsync(runtime, cancellationToken).ConfigureAwait(false);
        // No keeper runs, and a group that begins empty waits for its feature level. An upgrade that is half done cannot go on.
        runtime.SetFeatureLevel(runtime.Meta.FeatureLevel);
        runtime.OnUpgradeStalled();
        var catalogue = new Catalogue(runtime, RequestTimeout);
        var record = (await catalogue.ReadAsync(CatalogueKeys.Members, MembersRecord.Read, cancellationToken).ConfigureAwait(false))?.Record
            ?? MembersRecord.Of(runtime.Members);
        record = record.Version >= runtime.Members.Version ? record : MembersRecord.Of(runtime.Members);
        var alone = record with
        {
            Version = record.Version + 1,
            // The log can end with the removal of this node.
            Members = [record.Members.Concat(MembersRecord.Of(runtime.Members).Members).First(m => m.Number == self) with { Drains = false }],
            Left = [.. record.Left.Concat(record.Members).Where(m => m.Number != self)],
        };
        var map = (await catalogue.ReadAsync(CatalogueKeys.Groups, GroupMap.Read, cancellationToken).ConfigureAwait(false))?.Record ?? runtime.Groups;
        map = map.Version >= runtime.Groups.Version ? map : runtime.Groups;
        map = map.With(
        [
            .. map.Groups.Select(g => g with
            {
                Replicas = [self], Former = [], Learner = 0, Leader = 0, IsLost = false,
                FirstVoters = held.Contains(g.Number) ? g.FirstVoters : [self],
            }),
        ]);

        var update = new CatalogueUpdate().Put(CatalogueKeys.Members, alone.Write()).Put(CatalogueKeys.Groups, map.Write());
        var lives = await BeginLifeAsync(catalogue, update, logs, cancellationToken).ConfigureAwait(false);
        await catalogue.TryWriteAsync(update, cancellationToken).ConfigureAwait(false);
        await runtime.SetGroupsAsync(map).ConfigureAwait(false);
        await AwaitAppliedAsync(runtime, cancellationToken).ConfigureAwait(false);
        var repair = new SurvivorRepair(catalogue, new SurvivorGroups(runtime, RequestTimeout, cancellationToken));
        var ofBackups = await catalogue.ReadAsync(CatalogueKeys.BackupCluster, Catalogue.Text, cancellationToken).ConfigureAwait(false);
        return new CatalogueChange(alone.ToMembership(), await repair.RunAsync(held, cancellationToken).ConfigureAwait(false), lives,
            ofBackups is null ? _identity.Cluster : ulong.Parse(ofBackups.Record, CultureInfo.InvariantCulture));
    }

    /// <summary>Records the parent of the new life. The lost majority has the same id in backups, and can return to the same archive.</summary>
    private async Task<LivesRecord> BeginLifeAsync(
        Catalogue catalogue, CatalogueUpdate update, SurvivorReport logs, CancellationToken cancellationToken)
    {
        var recovered = await catalogue.ReadAsync(CatalogueKeys.RecoveredAt, Catalogue.Text, cancellationToken).ConfigureAwait(false);
        var earlier = await catalogue.ReadAsync(LivesRecord.Key, LivesRecord.Read, cancellationToken).ConfigureAwait(false);
        var (previous, now) = (long.Parse(recovered?.Record ?? "0", CultureInfo.InvariantCulture), MonotonicClock.Current.UnixMilliseconds);
        // A recovery by version 0.6 has left only its date.
        var lives = earlier?.Record
            ?? (previous > 0 && previous <= now ? new([new(DateTimeOffset.FromUnixTimeMilliseconds(previous), ulong.MaxValue)]) : LivesRecord.Empty);
        var (end, id) = (logs.Held[0], recovered is null ? null : $"{_identity.Cluster:x16}");
        // Each backup has left entries in every group, so a group that ends long before the meta group has missed the later ones.
        var until = logs.Held.Where(held => held.Time > 0).Select(held => held.Time + LogEnd.ClockTolerance).Append(end.Time).Min();
        lives = logs.Lives ?? lives.With(new(DateTimeOffset.FromUnixTimeMilliseconds(until), end.Index, id));
        update.Put(LivesRecord.Key, lives.Write());
        update.Put(CatalogueKeys.RecoveredAt, (ulong)Math.Max(previous + 1, now));
        return lives;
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
    private bool TrySkipIndexes(DataDirectory directory, RaftKvOptions options, IReadOnlyList<ReplicaEnd> replicas)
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
                stores.Add(OpenReadable(_files, directory.StorePath(i), storeOptions, out _));
            var machines = replicas.Select(r => (Replica: r, Machine: new StateMachine(stores[r.Store].Open(r.Group)))).ToList();
            if (machines.Exists(m => m.Machine.Applied.Index != m.Replica.LastIndex))
                return false;

            var known = Math.Max(machines.Max(m => m.Machine.MaxRevision), RevisionFloor ?? 0);
            var next = RevisionClock.Above(known, MonotonicClock.Current.UnixMilliseconds);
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

    /// <summary>Step 3 reads locks and queues. It must not fail when the directory has already left its cluster.</summary>
    private void RehearseSkip(FasterStateStore store)
    {
        try
        {
            foreach (var group in store.Groups.ToList())
            {
                using var machine = new StateMachine(store.Open(group));
                machine.SkipTo(RevisionClock.Above(machine.MaxRevision, MonotonicClock.Current.UnixMilliseconds));
            }
        }
        catch (UnreadableRecordException e)
        {
            throw new RaftKvStartException(
                $"node {Name} cannot read a lock or a queue, because {e.Message}: recover another node, or restore a backup; nothing was changed");
        }
    }

    /// <summary>Verifies every block, and takes the keys of damaged pages from their key files.</summary>
    private static FasterStateStore OpenReadable(IFileSystem files, string path, FasterStoreOptions options, out bool isDamaged)
    {
        try
        {
            isDamaged = false;
            return FasterStateStore.Open(files, path, options);
        }
        catch (StoreDamagedException)
        {
            isDamaged = true;
            return FasterStateStore.Open(files, path, options with { KeepsDamage = true });
        }
    }

    /// <summary>The new members, the new places of all partitions, and the identity of the cluster in backups.</summary>
    private sealed record CatalogueChange(Membership Alone, SurvivorPlan Plan, LivesRecord Lives, ulong BackupCluster);

    /// <summary>A replica, and the last entry of its log.</summary>
    private readonly record struct ReplicaEnd(int Store, uint Group, ulong Id, ulong LastIndex, ulong MaxRevision, long WallLead);
}
