using System.Globalization;
using System.Runtime.CompilerServices;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Placement;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Partitions;
using RaftKv.Engine.Store;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Tenants;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Histories;
using RaftKv.Tests.Jepsenish.Simulation.Faults;
using RaftKv.Tests.Jepsenish.Simulation.Machines;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Clients;

/// <summary>
/// Clients back up a cluster, restore the backups as further tenants through nodes that may stop, and drop them again. Others try to create the
/// tenants meanwhile. With a backup of another cluster, they first restore all of its tenants, while others write to databases of the default
/// tenant. <see cref="RestoreHistory"/> compares the restored tenants with the cuts.
/// </summary>
/// <remarks>
/// The archive is kept while partitions move. After each increment, it must equal the cluster at that cut. After the run, a second cluster gets
/// the last backup. That cluster has other numbers of nodes and groups, and faults of its own.
/// </remarks>
/// <param name="cluster">The cluster.</param>
/// <param name="source">A backup of another cluster; null for none.</param>
internal sealed class RestoreWorkload(Cluster cluster, CutContent? source) : IWorkload
{
    /// <summary>Numbers of restored partitions are higher, and those that <see cref="Rebalancer"/> gives are lower.</summary>
    private const uint FirstPartition = 100_000;

    /// <summary>Names of restored tenants begin with this.</summary>
    public const string CopyPrefix = "copy";

    private const int MostPresent = 3, Keys = 20, Databases = 2;

    private readonly RestoreHistory _history = new();
    private readonly ConditionalWeakTable<Process, TenantNode> _nodes = new();
    private readonly SimulatedArchive _archive = new();
    private Process? _archiving;

    // The isolation of a leader can also set the other nodes' clocks ahead.
    private readonly bool _areClocksRight = cluster.Options.ClockErrors.All(e => e == 0)
        && cluster.Options.Faults.All(f => f.Kind is not (FaultKind.ClockJump or FaultKind.IsolatedLeader));

    // Keys that may be left in databases of the default tenant, because a request for them got no answer.
    private readonly HashSet<(string Database, string Key)> _left = [];

    // Tenant of a restore that loads its records; null for none.
    private string? _loading;
    private bool _isSourceRestored = source is null;
    private bool _hasCounter;
    private ulong _revision;
    private int _names;
    private int _keys;
    private bool _isFinishing, _hasFinished;

    /// <summary>The latest cut.</summary>
    public CutContent? Latest { get; private set; }

    /// <inheritdoc/>
    public async Task StepAsync(Client client)
    {
        // All nodes have to look after restores, not only those that clients have used.
        foreach (var process in cluster.Running)
            NodeOf(process);
        if (!_isSourceRestored)
            await (client.Random.Chance(500) ? RestoreBesideWriteAsync(client) : UseDatabaseAsync(client, PickDatabase(client.Random), 0));
        else if (client.Random.Below(8) is var choice && (choice == 0 || (choice < 4 && IsPartitionArriving())))
            await CutAsync(client.Random);
        else if (choice == 1 && Latest is not null && _history.Present.Count(IsTenant) < MostPresent)
            await RestoreCopyAsync(client.Random);
        else if (choice == 2 && client.Random.Chance(300)
            && _history.Present.Where(n => IsTenant(n) && n != TenantRecord.Default).ToList() is [_, ..] present)
            await DropAsync(client.Random, client.Random.Pick(present));
        else if (choice == 3 && _loading is { } name)
            await CreateAsync(client.Random, name);
        else
            await WriteAsync(client.Random, client.Random.Pick([TenantRecord.Default, .. _history.Present]));
    }

    /// <inheritdoc/>
    public async Task FinishAsync(Client client)
    {
        if (!_isFinishing)
        {
            _isFinishing = true;
            await FinishAsync(client.Random);
            _hasFinished = true;
        }

        // Of several continuations of one task, some would run on the thread pool.
        while (!_hasFinished)
            await client.Sleep(10 * Millisecond);
    }

    /// <inheritdoc/>
    public void Check()
    {
        if (Latest is null || !AreGroupsAvailable())
            return;
        var known = Latest.Tenants.Values.SelectMany(t => t.Tenant.Partitions).Select(p => p.Number).ToHashSet();
        var replicas = cluster.Running.SelectMany(p => p.Replicas).ToList();
        foreach (var replica in replicas)
        {
            // A replica that its group has removed gets no further entry.
            var newest = replicas.Where(r => r.Group == replica.Group).MaxBy(r => r.Machine.Applied.Index)!;
            if (newest.Core.Configuration.MemberOn(replica.Node) == 0)
                continue;
            var state = replica.Machine.State;
            if (state.Partitions.FirstOrDefault(n => n > FirstPartition && !known.Contains(n)
                && state.Count(new Space(n, Keyspace.User)) + state.Count(new Space(n, Keyspace.Elements)) > 0) is var left and not 0)
                throw new SimulationViolationException($"group {replica.Group} still has records of partition {left}, which no tenant has");
        }
    }

    /// <summary>Makes a cut and restores it when all faults have ended. Both must succeed now.</summary>
    private async Task FinishAsync(SeededRandom random)
    {
        if (!AreGroupsAvailable())
            return;
        await UntilAsync(async () =>
        {
            var left = 1;
            await RunAsync(
                random, async node => left = (await node.Tenants.Parts.Catalogue.ListRestoresAsync(ReadConsistency.Linearizable, default)).Count);
            return left == 0;
        }, "an abandoned restore is not ended");
        await UntilAsync(async () => _isSourceRestored || await RestoreIntoEmptyAsync(random), "the backup cannot be restored");
        await UntilAsync(() => CutAsync(random), "no cut is possible");
        await UntilAsync(() => RestoreCopyAsync(random), "no tenant can be restored");
        await UntilAsync(
            () => RunAsync(random, node => node.Tenants.Parts.Administration.FinishPendingAsync(default)),
            "a change of a tenant cannot be completed");
        await UntilAsync(() => CutAsync(random), "no cut is possible");
    }

    private async Task UntilAsync(Func<Task<bool>> step, string otherwise)
    {
        for (var until = cluster.Scheduler.Now + (40 * Second); !await step();)
        {
            if (cluster.Scheduler.Now > until)
                throw new SimulationViolationException($"{otherwise} when all is mended");
            await cluster.Scheduler.SleepAsync(100 * Millisecond);
        }
    }

    private async Task<bool> CutAsync(SeededRandom random)
    {
        // Only a node that has made the cut before knows the changes since then.
        if (_archiving is not { IsAlive: true } || random.Chance(200))
            _archiving = Pick(random)?.Process;
        if (_archiving is not { } process)
            return false;
        var (start, outcome) = (cluster.Scheduler.Now, EventType.Fail);
        try
        {
            await using var cut = await new SimulatedCutNode(cluster, process, random).OpenAsync();
            var end = cluster.Scheduler.Now;
            var content = await CutContent.ReadAsync(cut);
            _history.Check(content, start, end);
            content = content with { Backup = await _archive.AddAsync(cut, content, start, end) };
            if (_archive.HasChanges)
                cluster.History.Count("increment", EventType.Ok);
            (Latest, outcome) = (content, EventType.Ok);
        }
        catch (RaftKvException e)
        {
            cluster.Story.Tell(process.Machine, $"the backup fails: {e.Message}");
        }

        cluster.History.Count("backup", outcome);
        return outcome == EventType.Ok;
    }

    private async Task<bool> RestoreSourceAsync(SeededRandom random)
    {
        // The default tenant always exists, and the others appear together.
        if (_history.HasUnknown && await CutAsync(random) && Latest!.Tenants.Keys.Any(n => TenantDatabase.TenantOf(n) != TenantRecord.Default))
        {
            _history.Settle(cluster.Scheduler.Now);
            return _isSourceRestored = true;
        }

        if (await RestoreAsync(random, source!.Backup, new RestoreOptions(), [.. source.Tenants.Select(t => (t.Key, t.Value))]))
            _isSourceRestored = true;
        return _isSourceRestored;
    }

    private async Task<bool> RestoreCopyAsync(SeededRandom random)
    {
        var name = string.Create(CultureInfo.InvariantCulture, $"{CopyPrefix}{(source is null ? "" : "-again-")}{++_names}");
        var tenant = random.Pick([.. Latest!.Tenants.Keys.Where(IsTenant)]);
        return await RestoreAsync(random, Latest.Backup, new RestoreOptions { Tenants = [tenant], As = name },
            [.. Latest.Tenants.Where(t => TenantDatabase.TenantOf(t.Key) == tenant).Select(t => (name + t.Key[tenant.Length..], t.Value))]);
    }

    private async Task<bool> RestoreAsync(
        SeededRandom random, byte[] backup, RestoreOptions options, IReadOnlyList<(string Name, TenantContent Content)> tenants)
    {
        if (!_hasCounter && !await ReserveNumbersAsync(random))
            return false;
        if (Pick(random) is not { } node)
            return false;
        var attempts = tenants.Select(t => _history.Begin(t.Name, t.Content, _revision, cluster.Scheduler.Now, _areClocksRight)).ToList();
        var (outcome, isLoading) = (EventType.Info, false);
        options = new RestoreOptions { Tenants = options.Tenants, As = options.As, Progress = new Progress(OnProgress) };
        cluster.Story.Tell(node.Process.Machine, $"restores {string.Join(", ", tenants.Select(t => t.Name))}");
        try
        {
            if (await node.RestoreAsync(backup, options))
                outcome = EventType.Ok;
        }
        catch (OutcomeUnknownException e)
        {
            cluster.Story.Tell(node.Process.Machine, $"does not know the outcome of the restore: {e.Message}");
        }
        catch (TenantExistsException e) when (isLoading)
        {
            throw new SimulationViolationException($"a tenant was created while it was restored: {e.Message}");
        }
        catch (RaftKvException e)
        {
            cluster.Story.Tell(node.Process.Machine, $"the restore fails: {e.Message}");
            outcome = EventType.Fail;
        }

        _loading = null;
        attempts.ForEach(a => (a.Outcome, a.End) = (outcome, cluster.Scheduler.Now));
        cluster.History.Count("restore", outcome);
        if (outcome != EventType.Ok)
            return false;
        foreach (var (name, _) in tenants.Where(t => IsTenant(t.Name)))
            await LockAsync(random, name);
        return true;

        void OnProgress(RestoreProgress report)
        {
            if (report is { Step: RestoreStep.Loading, Obstacle: null })
                (isLoading, _loading) = (true, tenants[0].Name);
        }
    }

    private async Task DropAsync(SeededRandom random, string name)
    {
        foreach (var dropped in _history.Present.Where(n => TenantDatabase.TenantOf(n) == name))
            _history.Find(dropped)!.DroppingAt = cluster.Scheduler.Now;
        await RunAsync(random, node => node.Tenants.DropAsync(name));
    }

    /// <summary>Tries to create a tenant that is being restored. That is possible if the restore has ended.</summary>
    private async Task CreateAsync(SeededRandom random, string name)
    {
        // The default tenant always exists.
        if (name != TenantRecord.Default && await RunAsync(random, node => node.Tenants.CreateAsync(name)))
            _history.Forget(name);
    }

    /// <summary>Writes to an empty database during the first steps of a restore, between which the restore finds it empty and drops it.</summary>
    private async Task RestoreBesideWriteAsync(Client client)
    {
        var database = PickDatabase(client.Random);
        await UseDatabaseAsync(client, database, 0);
        if (_isSourceRestored)
            return;
        var write = UseDatabaseAsync(client, database, client.Random.Time(0, 20 * (cluster.Options.MaxDelay + cluster.Options.SyncTime)));
        await RestoreIntoEmptyAsync(client.Random);
        await write;
    }

    private static string PickDatabase(SeededRandom random) => $"{TenantRecord.Default}:{random.Between(1, Databases)}";

    /// <summary>
    /// Writes a key to a database of the default tenant, reads it and removes it. A restore may refuse each of the requests, but it never removes
    /// a key.
    /// </summary>
    private async Task UseDatabaseAsync(Client client, string database, long delay)
    {
        var random = client.Random;
        await client.Sleep(delay);
        // Each key is written once, because an earlier request without an answer can still take effect.
        var key = string.Create(CultureInfo.InvariantCulture, $"{RestoreHistory.LaterPrefix}{_keys++}");
        if (!await RunAsync(random, async node => await (await node.OpenAsync(database)).PutAsync(key, "v")))
        {
            _left.Add((database, key));
            return;
        }

        // If a restore has dropped the database, reads are refused until the restore has ended.
        var (found, isRead) = (default(Entry?), false);
        for (var until = cluster.Scheduler.Now + (3 * Second); !isRead && cluster.Scheduler.Now < until;)
        {
            await client.Sleep(random.Time(0, 50 * Millisecond) + (10 * (cluster.Options.MaxDelay + cluster.Options.SyncTime)));
            isRead = await RunAsync(random, async node => found = await (await node.OpenAsync(database)).GetAsync(key));
        }

        if (isRead && found is null)
            throw new SimulationViolationException($"{database} has lost \"{key}\" during a restore");
        if (!await RunAsync(random, async node => await (await node.OpenAsync(database)).DeleteAsync(key)))
            _left.Add((database, key));
    }

    /// <summary>Restores the backup of the other cluster after it has removed what <see cref="UseDatabaseAsync"/> has left.</summary>
    private async Task<bool> RestoreIntoEmptyAsync(SeededRandom random)
    {
        foreach (var (database, key) in _left.ToList())
        {
            if (!await RunAsync(random, async node => await (await node.OpenAsync(database)).DeleteAsync(key)))
                return false;
        }

        return await RestoreSourceAsync(random);
    }

    private async Task WriteAsync(SeededRandom random, string name)
    {
        if (_hasCounter && IsTenant(name) && random.Chance(200))
            name = $"{name}:{random.Between(1, 2)}";
        // Copies of a copy have its keys, which must stay.
        var key = name == TenantRecord.Default && source is null ? $"r{random.Below(Keys)}"
            : $"{RestoreHistory.LaterPrefix}{cluster.Options.Seed} {name} {random.Below(Keys)}";
        var value = new string((char)random.Between('a', 'z'), random.Between(0, cluster.Options.ValueBytes));
        var options = new WriteOptions { ExpiresAfter = random.Chance(500) ? TimeSpan.FromMilliseconds(random.Between(200, 100_000)) : null };
        var written = default(PutResult);
        if (await RunAsync(random, async node => written = await (await node.OpenAsync(name)).PutAsync(key, value, options)))
            OnRevision(name, written.Revision);
    }

    /// <summary>Acquires a lock of a restored tenant, whose fencing token must be above all earlier ones.</summary>
    private async Task LockAsync(SeededRandom random, string name)
    {
        if (Pick(random) is not { } node)
            return;
        TenantRecord? record = null;
        await RunAsync(random, async n => record = await n.Tenants.ReadLocalRecordAsync(name, default));
        var route = record is null ? PartitionRoute.Default : new TenantMap(record).RouteOf(KeyPartitioner.HashOf("later lock"u8));
        // This node has not heard of the tenant yet.
        if (record is null && name != TenantRecord.Default)
            return;
        var result = await SimulatedOperation.AskAsync(cluster, node.Process, route, OperationKind.Write,
            into => AcquireLockCommand.Encode(into, "later lock"u8, "owner"u8, 1_000, wait: false));
        if (result is not null && new CommandResult(result).Status == ResultStatus.Ok)
            OnRevision(name, LockClaimResult.Read(new CommandResult(result)).Token);
    }

    /// <summary>Checks a revision or fencing token that a tenant has given.</summary>
    private void OnRevision(string name, ulong revision)
    {
        if (_history.Find(name) is { Outcome: EventType.Ok } restored
            && Math.Max(restored.Expected.Revision, restored.EarlierRevision) is var earlier && revision <= earlier)
            throw new SimulationViolationException($"{restored} gives revision {revision}, and {earlier} was given before");
        _revision = Math.Max(_revision, revision);
    }

    private async Task<bool> ReserveNumbersAsync(SeededRandom random)
    {
        if (await RunAsync(random, async node =>
            await node.Catalogue.CompareAndSetAsync("last-partition", 0, FirstPartition.ToString(CultureInfo.InvariantCulture))))
            _hasCounter = true;
        return _hasCounter;
    }

    /// <summary>True if a group receives a partition. A backup at this time is rare, and the next one must not continue its records.</summary>
    private bool IsPartitionArriving()
    {
        using var value = new PooledBuffer();
        foreach (var state in cluster.Running.SelectMany(p => p.Replicas).Select(r => r.Machine.State))
        {
            foreach (var number in state.Partitions.Where(n => n != 0))
            {
                value.Clear();
                if (state.Read(new Space(number, Keyspace.Partition), [], value, out _)
                    && Partition.Read(number, value.Span).Transfer.Phase == PartitionPhase.Importing)
                    return true;
            }
        }

        return false;
    }

    /// <summary>False for the name of a database.</summary>
    private static bool IsTenant(string name) => !TenantDatabase.IsName(name);

    /// <summary>Runs an action on any node. Returns false if it has failed or its process has ended.</summary>
    private async Task<bool> RunAsync(SeededRandom random, Func<TenantNode, Task> action)
    {
        try
        {
            return Pick(random) is { } node && await node.RunAsync(() => action(node));
        }
        catch (RaftKvException)
        {
            return false;
        }
    }

    private bool AreGroupsAvailable() => cluster.Places.Groups.Prepend(NodeConfiguration.MetaGroup).All(g => Recovery.IsAvailable(cluster, g));

    private TenantNode? Pick(SeededRandom random) => cluster.Running.ToList() is { Count: > 0 } running ? NodeOf(random.Pick(running)) : null;

    private TenantNode NodeOf(Process process) => _nodes.GetValue(process, static p => new TenantNode(p));

    private sealed class Progress(Action<RestoreProgress> report) : IProgress<RestoreProgress>
    {
        public void Report(RestoreProgress value) => report(value);
    }
}
