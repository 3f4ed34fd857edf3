using System.Globalization;
using System.Runtime.CompilerServices;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Engine.State;
using RaftKv.Engine.Store;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Histories;
using RaftKv.Tests.Jepsenish.Simulation.Faults;
using RaftKv.Tests.Jepsenish.Simulation.Machines;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Clients;

/// <summary>
/// Restores replace a tenant with several partitions again and again, while clients make transfers, read, and keep an archive.
/// <see cref="RollbackLedger"/> checks their results.
/// </summary>
/// <remarks>Planned faults seldom meet the few milliseconds of a switch, so the workload adds faults when a partition pauses.</remarks>
internal sealed class RollbackWorkload(Cluster cluster, FaultDriver faults) : IWorkload
{
    private const string Name = "ledger";

    private readonly RollbackLedger _ledger = new();
    private readonly ConditionalWeakTable<Process, TenantNode> _nodes = new();
    private readonly SimulatedArchive _archive = new();
    private readonly int _partitions = Randomness.Fork(cluster.Options.Seed, "ledger").Between(3, 8);
    private readonly SeededRandom _delays = Randomness.Fork(cluster.Options.Seed, "late switches");
    private long _restores;
    private bool _isRestoring, _isCutting, _isFinishing, _hasFinished;

    private bool AreGroupsAvailable => cluster.Places.Groups.Prepend(NodeConfiguration.MetaGroup).All(g => Recovery.IsAvailable(cluster, g));

    /// <inheritdoc/>
    public async Task StepAsync(Client client)
    {
        var random = client.Random;
        if (Pick(random) is not { } node)
            return;
        if (!_isRestoring && random.Chance(100))
            await RestoreAsync(node, random);
        else if (!_isCutting && random.Chance(15))
            await CutAsync(random);
        else if (random.Chance(400))
            await TransferAsync(node, random);
        else if (random.Chance(300))
            await IncrementAsync(node, (random.Pick(RollbackLedger.Counters), 1));
        else
            await ReadAsync(node, random.Chance(300) ? RollbackLedger.Keys : [random.Pick(RollbackLedger.Keys)]);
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

        while (!_hasFinished)
            await client.Sleep(10 * Millisecond);
    }

    /// <inheritdoc/>
    public void Check()
    {
        if (!_hasFinished || !AreGroupsAvailable)
            return;
        var keys = 0L;
        foreach (var replica in cluster.Running.SelectMany(p => p.Replicas).GroupBy(r => r.Group).Select(g => g.MaxBy(r => r.Machine.Applied.Index)!))
        {
            if (replica.Machine.IsAnyPaused)
                throw new SimulationViolationException($"rollback: a partition of group {replica.Group} stays paused");
            keys += replica.Machine.State.Partitions.Where(p => p != 0).Sum(p => replica.Machine.State.Count(new Space(p, Keyspace.User)));
        }

        if (keys != RollbackLedger.Keys.Count)
            throw new SimulationViolationException($"rollback: the groups have {keys} keys for a tenant with {RollbackLedger.Keys.Count}");
    }

    private static long NumberOf(ReadOnlySpan<byte> value) => long.Parse(value, CultureInfo.InvariantCulture);

    private async Task FinishAsync(SeededRandom random)
    {
        await UntilAsync("an abandoned restore is not ended", async node =>
        {
            var left = 1;
            await RunAsync(
                node, "list", async () => left = (await node.Tenants.Parts.Catalogue.ListRestoresAsync(ReadConsistency.Linearizable, default)).Count);
            return left == 0;
        });
        // The next restore would end a pause that was left, and hide lost writes.
        if (_ledger.Begin().Restore > 0)
            await UntilAsync("a partition stays paused", node => ReadAsync(node, RollbackLedger.Keys));
        await UntilAsync("no restore succeeds", node => RestoreAsync(node, random));
        await UntilAsync("no transfer succeeds", node => TransferAsync(node, random));
        await UntilAsync("no cut is possible", _ => CutAsync(random));

        async Task UntilAsync(string otherwise, Func<TenantNode, Task<bool>> step)
        {
            for (var until = cluster.Scheduler.Now + (40 * Second); AreGroupsAvailable && !await step(Pick(random)!);)
            {
                if (cluster.Scheduler.Now > until)
                    throw new SimulationViolationException($"rollback: {otherwise} when all is mended");
                await cluster.Scheduler.SleepAsync(100 * Millisecond);
            }
        }
    }

    /// <summary>The first restore that succeeds creates the tenant.</summary>
    private async Task<bool> RestoreAsync(TenantNode node, SeededRandom random)
    {
        _isRestoring = true;
        var (number, backup) = (++_restores, new MemoryBackup());
        var tenant = backup.Add(Name, new TenantRecord
        {
            Id = 1, InitialPartitionCount = _partitions,
            Partitions = [.. Enumerable.Range(1, _partitions).Select(p => new TenantPartition((uint)p, 1))],
        });
        foreach (var key in RollbackLedger.Keys)
            backup.Put(tenant, key, RollbackLedger.StartOf(number).ToString(CultureInfo.InvariantCulture));
        cluster.Story.Tell(node.Process.Machine, $"begins restore {number}");
        if (random.Chance(250))
            DisturbSwitch(number, node, random);
        var bytes = await backup.WriteAsync();
        var outcome = await RunAsync(node, "rollback", async () =>
        {
            // The restore would draw a number that does not depend on the seed.
            await node.Catalogue.PutAsync(CatalogueKeys.BackupCluster, "1"u8.ToArray());
            await node.RestoreAsync(bytes, new RestoreOptions { Replace = true, Tenants = number % 2 == 0 ? [] : [tenant.Name] });
        });
        if (outcome == EventType.Ok)
            _ledger.OnRestored(number);
        else if (outcome == EventType.Fail)
            _ledger.OnFailed(number);
        _isRestoring = false;
        return outcome == EventType.Ok;
    }

    /// <summary>Waits for the first paused partition of a restore, and then gives a fault to the restoring node or to a leader.</summary>
    private void DisturbSwitch(long restore, TenantNode node, SeededRandom random)
    {
        if (!_isRestoring || _restores != restore)
            return;
        var options = cluster.Options;
        var write = options.MaxDelay + options.SyncTime;
        if (!cluster.Running.SelectMany(p => p.Replicas).Any(r => r.Machine.IsAnyPaused))
        {
            cluster.Scheduler.After(Math.Max(write, 500 * Microsecond), () => DisturbSwitch(restore, node, random));
            return;
        }

        var kind = random.Pick([FaultKind.Kill, FaultKind.PowerCut, FaultKind.Pause, options.Nodes > 1 ? FaultKind.Isolate : FaultKind.Stop]);
        faults.Begin([new PlannedFault(random.Time(0, 2 * write), kind, random.Chance(300) ? node.Process.Machine.Number : 0,
            (uint)random.Between(1, options.Groups), random.Time(Millisecond, Second), random.Next())]);
    }

    /// <summary>Lets partitions pause and resume at different times. After a long delay, the keeper may have completed the restore.</summary>
    private long DelayOf(Operation operation) =>
        operation.Command.Span is [(byte)CommandKind.Pause or (byte)CommandKind.Replace, ..] && _delays.Chance(120)
            ? _delays.Time(1, _delays.Chance(50) ? 2 * Second : 100 * Millisecond) : 0;

    private Task<bool> TransferAsync(TenantNode node, SeededRandom random)
    {
        var (from, amount) = (random.Pick(RollbackLedger.Accounts), random.Between(1, 9));
        var to = random.Pick([.. RollbackLedger.Accounts.Where(account => account != from)]);
        return IncrementAsync(node, (from, -amount), (to, amount), (random.Pick(RollbackLedger.Counters), 1));
    }

    private async Task<bool> IncrementAsync(TenantNode node, params (string Key, int Amount)[] changes) =>
        await RunAsync(node, changes.Length > 1 ? "transfer" : "increment", async () =>
        {
            var (known, tenant) = (_ledger.Begin(), node.Tenants.Open(Name));
            using var batch = tenant.CreateBatch();
            foreach (var (key, amount) in changes)
                batch.Increment(key, amount);
            var items = (await tenant.TransactAsync(batch)).Items;
            _ledger.Check(known, [.. changes.Zip(items, (change, item) => (change.Key, item.Number))], isIncrement: true);
        }) == EventType.Ok;

    private async Task<bool> ReadAsync(TenantNode node, IReadOnlyList<string> keys) => await RunAsync(node, "look", async () =>
    {
        var (known, tenant) = (_ledger.Begin(), node.Tenants.Open(Name));
        using var batch = tenant.CreateBatch();
        foreach (var key in keys)
            batch.Get(key);
        var entries = keys is [var only] ? [await tenant.GetAsync(only)] : (await tenant.TransactAsync(batch)).Items.Select(item => item.Entry);
        _ledger.Check(known, [.. keys.Zip(entries.Select(entry => entry is { } found ? NumberOf(found.Value.Span) : 0))], isIncrement: false);
    }) == EventType.Ok;

    /// <summary>Adds a cut to the archive. The same node makes the cuts while it runs, so most of them are increments.</summary>
    private async Task<bool> CutAsync(SeededRandom random)
    {
        _isCutting = true;
        var (process, known, start, outcome) = (cluster.Running.First(), _ledger.Begin(), cluster.Scheduler.Now, EventType.Fail);
        try
        {
            await using var cut = await new SimulatedCutNode(cluster, process, random).OpenAsync();
            var end = cluster.Scheduler.Now;
            var content = await CutContent.ReadAsync(cut);
            var records = content.Tenants.GetValueOrDefault(Name)?.Records;
            var values = RollbackLedger.Keys.Select(k => records?.GetValueOrDefault(k) is { } r ? NumberOf(Convert.FromBase64String(r.Value)) : 0);
            _ledger.Check(known, [.. RollbackLedger.Keys.Zip(values)], isIncrement: false);
            await _archive.AddAsync(cut, content, start, end);
            outcome = EventType.Ok;
        }
        catch (RaftKvException e)
        {
            cluster.Story.Tell(process.Machine, $"the backup fails: {e.Message}");
        }

        cluster.History.Count("backup", outcome);
        _isCutting = false;
        return outcome == EventType.Ok;
    }

    /// <summary>Runs an action on a node, and counts its outcome. The outcome is unknown if the process ends.</summary>
    private async Task<EventType> RunAsync(TenantNode node, string kind, Func<Task> action)
    {
        EventType outcome;
        try
        {
            outcome = await node.RunAsync(action) && node.Process.IsAlive ? EventType.Ok : EventType.Info;
        }
        catch (RaftKvException e)
        {
            cluster.Story.Tell(node.Process.Machine, $"{kind}: {e.Message}");
            outcome = e is OutcomeUnknownException ? EventType.Info : EventType.Fail;
        }

        cluster.History.Count(kind, outcome);
        return outcome;
    }

    /// <summary>Returns any running node. All nodes get their keepers here, because any of them can come to lead the meta group.</summary>
    private TenantNode? Pick(SeededRandom random) =>
        cluster.Running.Select(process => _nodes.GetValue(process, p => new TenantNode(p, DelayOf))).ToList() is [_, ..] nodes
            ? random.Pick(nodes) : null;
}
