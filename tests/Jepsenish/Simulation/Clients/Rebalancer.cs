using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Partitions;
using RaftKv.Engine.Store;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Harness.State;
using RaftKv.Tests.Jepsenish.Simulation.Machines;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Clients;

/// <summary>
/// Moves and divides the partitions of the clients' tenants, one tenant per group, while they are in use. It uses <see
/// cref="PartitionMover"/> on any node, sometimes on two at once, and restarts moves when a process ends. The catalogue's part, which needs
/// threads in the real node, runs in simulated time.
/// </summary>
internal sealed class Rebalancer(Cluster cluster)
{
    /// <summary>Maximum number of partitions of a tenant.</summary>
    private const int MostPartitions = 5;

    private readonly SeededRandom _random = Randomness.Fork(cluster.Options.Seed, "rebalancer");

    private readonly SeededRandom _flushes = Randomness.Fork(cluster.Options.Seed, "flushes");

    private readonly SeededRandom _clocks = Randomness.Fork(cluster.Options.Seed, "clocks before a new group");

    private readonly SeededRandom _handOvers = Randomness.Fork(cluster.Options.Seed, "hand-overs");

    // Tenants whose partitions are where the catalogue says, or on their way there.
    private readonly HashSet<uint> _created = [];
    private readonly List<PartitionMover> _seconds = [];
    private uint _nextPartition = 1000;

    // The added group, and whether its partitions must leave it again.
    private uint? _added;
    private bool _leaves;

    /// <summary>Number of completed moves.</summary>
    public int Moves { get; private set; }

    /// <summary>True if no move is in progress or will follow.</summary>
    public bool IsAtRest { get; private set; }

    /// <summary>Describes the current action.</summary>
    public string Doing { get; private set; } = "";

    /// <summary>Set to true to start nothing new.</summary>
    public bool Stops { get; set; }

    /// <summary>Returns the tenant whose first partition is created in a group.</summary>
    public static string TenantOf(uint group) => $"t{group}";

    /// <summary>
    /// True if a node must be able to serve a tenant's keys. It may still search for them in any group, and a group without a quorum, or
    /// with a replica that could not leave the node, does not answer.
    /// </summary>
    public bool IsServed(uint tenant, Process process) =>
        _created.Contains(tenant) && cluster.Places.Groups.Prepend(0u).All(g => Recovery.IsAvailable(cluster, g));

    /// <summary>Describes each node's knowledge of a tenant's partition.</summary>
    public string Describe(uint tenant) => string.Join("; ", cluster.Running.Select(process =>
    {
        using var value = new PooledBuffer();
        process.Replica(0).Machine.State.Read(Keyspace.User, TenantRecord.KeyOf(TenantOf(tenant)), value, out _);
        var phases = Enumerable.Range(1, cluster.Options.Groups).Where(g => process.Holds((uint)g)).SelectMany(group =>
        {
            var state = process.Replica((uint)group).Machine.State;
            return state.Partitions.Where(number => number != 0).Select(number =>
            {
                using var partition = new PooledBuffer();
                return state.Read(new Space(number, Keyspace.Partition), [], partition, out _)
                    ? $"group {group} {number} {Partition.Read(number, partition.Span).Transfer}" : null;
            });
        });
        return $"{process.Machine.Name}: {Encoding.UTF8.GetString(value.Span)} {string.Join(", ", phases.OfType<string>())}";
    }));

    /// <summary>Creates the tenants and moves their partitions until stopped.</summary>
    public async Task RunAsync()
    {
        for (uint group = 1; group <= cluster.Options.Groups && !Stops; group++)
            await CreateAsync(group);
        while (!Stops)
        {
            await SleepAsync(_random.Time(Millisecond, 400 * Millisecond));
            // Only this class's tenants leave a group before it is removed, not restored ones.
            if (_random.Chance(50) && (cluster.Options.Workloads & (WorkloadKinds.Restores | WorkloadKinds.Ranges)) == 0)
                await ChangeGroupsAsync();
            else
                await ChangeAsync((uint)_random.Between(1, cluster.Options.Groups));
        }

        IsAtRest = true;
    }

    /// <summary>Adds a group, which then receives partitions, or empties and removes it.</summary>
    private async Task ChangeGroupsAsync()
    {
        if (_added is not { } added)
        {
            SetClocks();
            var number = cluster.Places.HighestNumber + 1;
            if (await UntilGroupsAsync(map => map.Find(number) is null
                ? map.With(DataGroup.New(number, 1, GroupMap.FirstNodes(cluster.Options.Nodes))) : map))
                _added = number;
            cluster.Story.Tell($"group {_added} is added");
            return;
        }

        _leaves = true;
        for (uint tenant = 1; tenant <= cluster.Options.Groups; tenant++)
        {
            while (!Stops && await ChangeAsync(tenant, added))
            {
            }
        }

        while (!Stops && (await AskAsync(new PartitionRoute(added, 0), OperationKind.Read, ListTransactionsCommand.Encode) is not { } decisions
            || new CommandResult(decisions).Number > 0))
            await SleepAsync(10 * Millisecond);
        if (Stops)
            return;
        // They would search for the group forever.
        _seconds.ForEach(m => m.Stop());
        _seconds.Clear();
        await UntilGroupsAsync(map => map.Find(added) is null ? map : map.Without(added));
        cluster.Story.Tell($"group {added} is removed");
        (_added, _leaves) = (null, false);
    }

    /// <summary>Repeats a change of the groups until it succeeds. Returns false if the meta group is lost.</summary>
    public async Task<bool> UntilGroupsAsync(Func<GroupMap, GroupMap> change)
    {
        while (await AnyAsync() is not { } process || !await cluster.Places.TryChangeAsync(process, change))
        {
            if (IsHopeless(0))
                return false;
            await SleepAsync(10 * Millisecond);
        }

        return true;
    }

    /// <summary>
    /// Sometimes sets all wall clocks. The log time of a new group starts with them, so it differs by seconds from those of the groups with
    /// which it exchanges partitions.
    /// </summary>
    private void SetClocks()
    {
        if (!_clocks.Chance(500))
            return;
        var jump = _clocks.Time(-10_000, 10_000);
        foreach (var machine in cluster.Machines)
            machine.Clock.Jump(jump);
        cluster.WallTime.Note();
        cluster.Story.Tell($"all clocks are set by {jump} ms");
    }

    private async Task CreateAsync(uint group)
    {
        var others = Enumerable.Range(1, _random.Pick([0, 0, 1, 3]))
            .Select(i => new TenantPartition((uint)(100 * (i + 1)) + group, AnyGroup())).ToList();
        var record = new TenantRecord
        {
            Id = 100 + group, InitialPartitionCount = 1 + others.Count,
            Partitions = [new TenantPartition(100 + group, group), .. others]
        };
        foreach (var partition in record.Partitions)
        {
            if (!await UntilOkAsync(partition.Route, into => SetPartitionCommand.Encode(into, default)))
                return;
        }

        if (await UntilOkAsync(PartitionRoute.Catalogue, into => PutCommand.Encode(into, TenantRecord.KeyOf(TenantOf(group)), record.Write())))
            _created.Add(group);
    }

    /// <summary>Moves a partition of a tenant to another group or divides it. Returns false if there was nothing to do.</summary>
    /// <param name="tenant">The tenant.</param>
    /// <param name="leaves">The group that must release the partition; null for any.</param>
    private async Task<bool> ChangeAsync(uint tenant, uint? leaves = null)
    {
        var hasMoved = await MoveAsync(TenantOf(tenant), record => Choose(tenant, record, leaves));
        // The partition stays where it is, which may be unknown.
        if (hasMoved is null)
            _created.Remove(tenant);
        return hasMoved ?? true;
    }

    /// <summary>Writes a tenant's record again and returns it. Its revision orders the next move, and must be above that of a restore.</summary>
    public async Task<TenantRecord> RenewRecordAsync(string tenant)
    {
        var key = TenantRecord.KeyOf(tenant);
        while (true)
        {
            if (await AskAsync(PartitionRoute.Catalogue, OperationKind.Read, into => GetCommand.Encode(into, key)) is not { } read)
                continue;
            var written = await AskAsync(PartitionRoute.Catalogue, OperationKind.Write, into =>
                CompareAndSetCommand.Encode(into, key, Expectation.OfRevision(new CommandResult(read).Revision), new CommandResult(read).Value));
            if (written is not null && new CommandResult(written).Status == ResultStatus.Ok)
                return TenantRecord.Read(new CommandResult(read).Value);
        }
    }

    /// <summary>Moves or splits a partition. Returns false if none was chosen, and null if one of the groups is lost.</summary>
    /// <param name="tenant">Name of the tenant.</param>
    /// <param name="choose">Chooses the move.</param>
    /// <param name="onHandOver">Called with the new record, right before it is written.</param>
    public async Task<bool?> MoveAsync(string tenant, Func<TenantRecord, PartitionMoveRecord?> choose, Action<TenantRecord>? onHandOver = null)
    {
        var key = TenantRecord.KeyOf(tenant);
        PartitionMoveRecord? move = null;
        while (!IsHopeless([0, .. move?.Targets.Select(t => t.Group).Append(move.From) ?? []]))
        {
            Doing = $"a partition of {tenant} is to go: {move}";
            var result = await AskAsync(PartitionRoute.Catalogue, OperationKind.Read, into => GetCommand.Encode(into, key));
            if (result is null)
                continue;
            var (revision, record) = (new CommandResult(result).Revision, TenantRecord.Read(new CommandResult(result).Value));
            move ??= choose(record);
            if (move is null)
                return false;
            if (record.Partitions.All(p => p.Route != move.Source))
            {
                cluster.Story.Tell($"partition {move.Partition} of {tenant} has gone from group {move.From} to "
                    + $"{string.Join(" and ", move.Targets)}");
                Moves++;
                return true;
            }

            // One part of a slow hand-over passes before the new groups serve the keys, and the rest before the record says so.
            var handOver = cluster.Options.Workloads.HasFlag(WorkloadKinds.Order)
                ? _handOvers.Time(0, _handOvers.Pick([1, 30, 300, 300]) * Millisecond) : 0;
            var beforeActivation = handOver * _handOvers.Between(0, 2) / 2;
            if (await SendAsync(move, revision, beforeActivation / move.Targets.Count()) is not { } mover)
                continue;
            if (handOver > 0)
                await SleepAsync(handOver - beforeActivation);
            var index = record.IndexOf(move.Partition);
            var moved = record.With(index, move.Halves.Count > 0 ? [.. move.Halves] : [record.Partitions[index] with { Group = mover.To }]);
            onHandOver?.Invoke(moved);
            var shown = await AskAsync(PartitionRoute.Catalogue, OperationKind.Write,
                into => CompareAndSetCommand.Encode(into, key, Expectation.OfRevision(revision), moved.Write()));
            if (shown is not null && new CommandResult(shown).Status == ResultStatus.Ok && _random.Chance(800))
                await UntilOkAsync(move.Source, into => DropPartitionCommand.Encode(into, revision));
        }

        return null;
    }

    private PartitionMoveRecord? Choose(uint tenant, TenantRecord record, uint? leaves)
    {
        var all = record.Partitions.Where(p => leaves is null || p.Group == leaves).ToList();
        if (all.Count == 0)
            return null;
        var partition = _random.Pick(all);
        var to = AnyGroup();
        var move = new PartitionMoveRecord(TenantOf(tenant), record.Id, partition.Number, 0, partition.Group, to);
        if (record.Partitions.Count < MostPartitions && _random.Chance(200))
            return move with
            {
                Halves = [new TenantPartition(_nextPartition++, to, partition.Divisions + 1),
                new TenantPartition(_nextPartition++, AnyGroup(), partition.Divisions + 1)]
            };
        return to == partition.Group ? null : move;
    }

    /// <summary>Returns a random group that accepts partitions: one of the first groups or the added one.</summary>
    private uint AnyGroup() =>
        (uint)_random.Between(1, cluster.Options.Groups + (_added is null || _leaves ? 0 : 1)) is var group && group > cluster.Options.Groups
        ? _added!.Value : group;

    /// <summary>Moves a partition. Returns null if it did not move or the outcome is unknown.</summary>
    private async Task<PartitionMover?> SendAsync(PartitionMoveRecord move, ulong order, long activationDelay)
    {
        if (await AnyAsync() is not { } process)
            return null;
        // Two nodes that both believe to lead the meta group move the partition at once. One of them fails.
        if (_random.Chance(150) && await AnyAsync() is { } other)
        {
            var second = new PartitionMover(other.Node.Runtime, move, order, other.Node.Runtime.LongestCommand, static (_, _) => { });
            other.Run(second.Start);
            _seconds.Add(second);
        }

        Doing += $", sent by {process.Machine.Name}";
        var ended = new TaskCompletionSource<MoveOutcome>();
        var executor = new SimulatedExecutor(process)
        {
            DelayOf = step => CommandEnvelope.Kind(step.Command.Span) == CommandKind.Activate ? activationDelay : 0,
        };
        var mover = new PartitionMover(executor, move, order, process.Node.Runtime.LongestCommand,
            (_, outcome) => ended.TrySetResult(outcome));
        process.Run(mover.Start);
        // Removes all keys at once. Neither clients nor the receiving group may see an intermediate state.
        if (_flushes.Chance(300))
            await AskAsync(move.Source, OperationKind.Write, static into => FailingTransaction.Encode(into, ClearCommand.Encode));
        var patience = _random.Chance(200) ? _random.Time(Millisecond, 50 * Millisecond) : long.MaxValue;
        for (var waited = 0L; !ended.Task.IsCompleted; waited += Millisecond)
        {
            if (!process.IsAlive || IsHopeless([move.From, .. move.Targets.Select(t => t.Group)]))
                return null;
            if (waited > patience)
                mover.Stop();
            await SleepAsync(Millisecond);
        }

        return await ended.Task == MoveOutcome.Moved ? mover : null;
    }

    private async Task<bool> UntilOkAsync(PartitionRoute route, Action<PooledBuffer> encode)
    {
        while (await AskAsync(route, OperationKind.Write, encode) is not { } result || new CommandResult(result).Status != ResultStatus.Ok)
        {
            if (IsHopeless(0, route.Group))
                return false;
            await SleepAsync(10 * Millisecond);
        }

        return true;
    }

    /// <summary>True if all faults have ended and some node permanently fails to serve one of these groups.</summary>
    private bool IsHopeless(params uint[] groups) => Stops && groups.Any(g => !Recovery.IsAvailable(cluster, g));

    private async Task<byte[]?> AskAsync(PartitionRoute route, OperationKind kind, Action<PooledBuffer> encode)
    {
        var result = await AnyAsync() is { } process ? await SimulatedOperation.AskAsync(cluster, process, route, kind, encode) : null;
        if (result is null)
            await SleepAsync(10 * Millisecond);
        return result;
    }

    private async Task<Process?> AnyAsync()
    {
        // A move is to go on while such a node does not know of it.
        var running = cluster.Running.Where(p => p.Machine != cluster.Wire.CatalogueLag.Machine && p.Machine != cluster.Places.Uninformed).ToList();
        if (running.Count > 0)
            return _random.Pick(running);
        await SleepAsync(50 * Millisecond);
        return null;
    }

    private Task SleepAsync(long time)
    {
        var done = new TaskCompletionSource();
        cluster.Scheduler.After(time, done.SetResult);
        return done.Task;
    }
}
