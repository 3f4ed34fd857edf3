using RaftKv.Consensus.Groups;
using RaftKv.Engine;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Clients;
using RaftKv.Tests.Jepsenish.Simulation.Machines;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Faults;

/// <summary>Applies the faults of a plan and ends them.</summary>
internal sealed class FaultDriver(Cluster cluster)
{
    private const int FirstFlood = 1_000_000;

    private readonly SortedDictionary<FaultKind, int> _injected = [];
    private int _floods;
    private bool _isOver;

    /// <summary>Number of faults by kind.</summary>
    public IReadOnlyDictionary<FaultKind, int> Injected => _injected;

    private bool HasWrongState => cluster.Machines.Any(m => m.WrongStates.Count > 0);

    /// <summary>Schedules all faults of the plan.</summary>
    public void Begin(IReadOnlyList<PlannedFault> plan)
    {
        foreach (var fault in plan)
            cluster.Scheduler.After(fault.At, () => Inject(fault));
    }

    /// <summary>Ends all faults except permanent ones.</summary>
    public void Mend(int brokenForGood, SeededRandom random)
    {
        _isOver = true;
        MendAll();
        while (brokenForGood-- > 0 && cluster.Damaged < cluster.MaxDamaged && !HasWrongState)
        {
            var machine = random.Pick(cluster.Machines.Where(m => !m.IsDamaged && !m.IsGivenUp).ToList());
            if (!cluster.IsFoundedWithout(machine))
                continue;
            cluster.End(machine, random.Chance(500) ? Death.Kill : Death.PowerCut);
            machine.IsGivenUp = true;
            cluster.Story.Tell(machine, "stays down for good");
        }

        foreach (var machine in cluster.Machines)
            cluster.StartNode(machine);
        cluster.Story.Tell("everything else is mended");
    }

    private void MendAll()
    {
        cluster.Standstill.End();
        cluster.Wire.Mend();
        foreach (var machine in cluster.Machines)
        {
            machine.PausedUntil = Math.Min(machine.PausedUntil, cluster.Scheduler.Now);
            machine.Process?.Mend();
            FreeDisk(machine);
            machine.IndexBytes = 0;
            machine.Faults.StoreCapacity = null;
            machine.Faults.Answer();
            if (!machine.Faults.HasFailed)
                machine.Faults.Mend();
        }
    }

    private void Inject(PlannedFault fault)
    {
        if (_isOver)
            return;
        var random = new SeededRandom(fault.Seed);
        var machine = Find(fault, random);
        if (HasWrongState && !SparesCorrectStates(fault.Kind, machine))
            return;
        if (!Apply(fault, machine, random))
            return;
        _injected[fault.Kind] = _injected.GetValueOrDefault(fault.Kind) + 1;
        cluster.Scheduler.Note((ulong)fault.Kind);
        cluster.Story.Tell($"fault: {fault.Kind} at {machine.Name} for {SimulatedTime.Show(fault.For)}");
    }

    private Machine Find(PlannedFault fault, SeededRandom random)
    {
        if (fault.Node != 0 && cluster.IsMember(fault.Node)
            && fault.Kind is not (FaultKind.Transfer or FaultKind.Membership or FaultKind.StallTurn or FaultKind.HungDisk
                or FaultKind.IsolatedLeader or FaultKind.ResetLinks))
            return cluster.Machine(fault.Node);
        // The first group always has clients, and these faults only matter with requests.
        var group = fault.Kind is FaultKind.StallTurn or FaultKind.HungDisk && random.Chance(500) ? 1 : fault.Group;
        return cluster.Running.FirstOrDefault(p => p.Leads(group))?.Machine ?? random.Pick(cluster.Machines);
    }

    private bool Apply(PlannedFault fault, Machine machine, SeededRandom random)
    {
        // A wipe of the only final founder creates another cluster, which a client without data rightly refuses.
        var mayFoundAgain = fault.Kind == FaultKind.Wipe && cluster.Remote.Machines.Count == 0;
        if (fault.DamagesForGood
            && ((!machine.IsDamaged && cluster.Damaged >= cluster.MaxDamaged) || (!mayFoundAgain && !cluster.IsFoundedWithout(machine))
                || !cluster.HasQuorumsWithout(machine)))
            return false;
        switch (fault.Kind)
        {
            case FaultKind.Kill or FaultKind.PowerCut:
                return EndOne(machine, fault.Kind == FaultKind.Kill ? Death.Kill : Death.PowerCut, fault.For);
            case FaultKind.PowerCutOfAll:
                foreach (var each in cluster.Machines)
                    EndOne(each, Death.PowerCut, random.Time(0, fault.For));
                return true;
            case FaultKind.KillAtDiskOperation or FaultKind.PowerCutAtDiskOperation:
                if (fault.Kind == FaultKind.PowerCutAtDiskOperation && random.Chance(400))
                    machine.Faults.TearNextBatch();
                else
                    machine.Faults.DieAt(random.Between(1, 40), fault.Kind == FaultKind.PowerCutAtDiskOperation);
                return true;
            case FaultKind.Stop:
                cluster.Stop(machine, fault.For);
                return true;
            case FaultKind.StopOfAll:
                cluster.StopAll(() => random.Time(0, fault.For));
                return true;
            case FaultKind.LongStopOfAll:
                StopForLong(fault.For, random);
                return true;
            case FaultKind.Pause:
                machine.PausedUntil = Math.Max(machine.PausedUntil, cluster.Scheduler.Now + fault.For);
                cluster.BeginBurst(Math.Min(fault.For, Second) + (100 * Millisecond), machine);
                return true;
            case FaultKind.PauseOfAll:
                PauseAll(fault.For, random);
                return true;
            case FaultKind.StallTurn:
                var time = random.Chance(600) ? random.Time(600 * Millisecond, 1800 * Millisecond) : fault.For;
                return StallTurn(machine, time, random.Chance(700), random);
            case FaultKind.ClockJump:
                SetClocks(machine, random);
                return true;
            case FaultKind.DamagedStore or FaultKind.WrongState:
                return SpoilState(fault, machine);
            case FaultKind.Transfer:
                return Transfer(machine, fault.Group, random);
            case FaultKind.Membership:
                // The moment of an election is the most critical one.
                if (random.Chance(400))
                    cluster.Oracles.Elections.OnNext(fault.Group, leader => leader.Keepers.ChangeAtOnce(fault.Group));
                return machine.Process is { IsAlive: true } process && cluster.Places.Move(process, fault.Group, random);
            default:
                return ApplyToNetwork(fault, machine, random) || ApplyToDisk(fault, machine, random);
        }
    }

    private bool ApplyToNetwork(PlannedFault fault, Machine machine, SeededRandom random)
    {
        var wire = cluster.Wire;
        switch (fault.Kind)
        {
            case FaultKind.Partition:
                var side = cluster.Machines.Where(_ => random.Chance(500)).Select(m => m.Number).ToHashSet();
                CutFor(fault.For, (a, b) => side.Contains(a) != side.Contains(b));
                return true;
            case FaultKind.Isolate:
                CutFor(fault.For, (a, b) => a == machine.Number || b == machine.Number);
                return true;
            case FaultKind.ResetLinks:
                ResetLinks(machine, fault.For);
                return true;
            case FaultKind.IsolatedLeader:
                return IsolateLeader(machine, fault.Group, random);
            case FaultKind.Bridge:
                var left = cluster.Machines.Where(_ => random.Chance(500)).Select(m => m.Number).ToHashSet();
                CutFor(fault.For, (a, b) => a != machine.Number && b != machine.Number && left.Contains(a) != left.Contains(b));
                return true;
            case FaultKind.CutOneWay:
                var other = random.Pick(cluster.Machines).Number;
                var inwards = random.Chance(500);
                CutFor(fault.For, (a, b) => inwards
                    ? b == machine.Number && (a == other || other == machine.Number) : a == machine.Number
                    && (b == other || other == machine.Number));
                return true;
            case FaultKind.SlowLink:
                var far = random.Pick(cluster.Machines).Number;
                wire.Slow(machine.Number, far, random.Between(2, 200));
                cluster.BeginBurst(Math.Min(fault.For, Second), machine);
                Later(fault.For, () => wire.Slow(machine.Number, far, 1));
                return true;
            case FaultKind.LossyNetwork:
                (wire.LossPerMille, wire.DuplicatePerMille, wire.ReorderPerMille) = (random.Below(300), random.Below(500), random.Below(300));
                Later(fault.For, () => wire.LossPerMille = wire.DuplicatePerMille = wire.ReorderPerMille = 0);
                return true;
            case FaultKind.CorruptingNetwork:
                wire.CorruptPerMille = random.Between(1, 50);
                Later(fault.For, () => wire.CorruptPerMille = 0);
                return true;
            case FaultKind.SpoiltSnapshots:
                wire.SpoilSnapshotsPerMille = random.Between(100, 500);
                Later(fault.For, () => wire.SpoilSnapshotsPerMille = 0);
                return true;
            case FaultKind.ShortenedAppends:
                wire.ShortenAppendsPerMille = random.Between(100, 700);
                Later(fault.For, () => wire.ShortenAppendsPerMille = 0);
                return true;
            default:
                return false;
        }
    }

    private bool ApplyToDisk(PlannedFault fault, Machine machine, SeededRandom random)
    {
        switch (fault.Kind)
        {
            case FaultKind.SlowDisk:
                (machine.Faults.Slowness, machine.Faults.HoldsStoresUp) = (random.Between(2, 100), random.Chance(300));
                Later(fault.For, () => (machine.Faults.Slowness, machine.Faults.HoldsStoresUp) = (1, false));
                return true;
            case FaultKind.HungDisk:
                machine.Faults.HungUntil = Math.Max(machine.Faults.HungUntil,
                    cluster.Scheduler.Now + (random.Chance(700) ? random.Time(2, 4) * Second : fault.For));
                cluster.BeginBurst(Second, machine);
                return true;
            case FaultKind.FullDisk:
                FillDisk(machine, fault.For, random);
                return true;
            case FaultKind.SmallDisk:
                foreach (var each in cluster.Machines.Where(m => m == machine || random.Chance(200)))
                    ShrinkDisk(each.Faults, fault.For, random);
                return true;
            case FaultKind.ShortMemory:
                if (machine.Process?.Node.Runtime.Memory is not { } budget)
                    return false;
                machine.IndexBytes = random.Pick([budget.ShortAt, budget.FullAt]);
                Later(fault.For, () => machine.IndexBytes = 0);
                return true;
            case FaultKind.FailedSync:
                machine.Faults.ArmSync();
                return true;
            case FaultKind.FailedWrite:
                machine.Faults.ArmWrite();
                return true;
            case FaultKind.BitRot:
                return machine.Rot() is not null;
            case FaultKind.UnreadableLog:
                return machine.DamageLogSectors();
            case FaultKind.MisdirectedWrite:
                machine.MisdirectWrite();
                return true;
            case FaultKind.LostLog:
                cluster.End(machine, Death.PowerCut);
                machine.LoseLog();
                Later(fault.For, () => cluster.StartNode(machine));
                return true;
            case FaultKind.Wipe:
                cluster.End(machine, Death.PowerCut);
                machine.Wipe();
                Later(fault.For, () => cluster.StartNode(machine));
                return true;
            default:
                return false;
        }
    }

    /// <summary>
    /// Suspends all machines. If groups become quiescent sooner than locks end, clients rest until then: no heartbeat shows such a group
    /// how long it had a leader.
    /// </summary>
    private void PauseAll(long time, SeededRandom random)
    {
        var rest = cluster.Options.QuiesceAfter is > 0 and < Second ? cluster.Options.QuiesceAfter + (100 * Millisecond) : 0;
        cluster.RestUntil = cluster.Scheduler.Now + rest;
        Later(rest, () =>
        {
            if (HasWrongState)
                return;
            cluster.Standstill.Begin(time);
            // Often the first group's leader continues so late that the others elect another one.
            var late = random.Chance(700) ? cluster.Running.FirstOrDefault(p => p.Leads(1))?.Machine : null;
            foreach (var each in cluster.Machines)
            {
                var delay = each == late ? Second : random.Time(0, late is null ? Second : 20 * Millisecond);
                each.PausedUntil = Math.Max(each.PausedUntil, cluster.Scheduler.Now + time + delay);
            }
        });
    }

    /// <summary>Fills a disk. Sometimes a little space becomes free now and then, and is used up at once.</summary>
    private void FillDisk(Machine machine, long time, SeededRandom random)
    {
        machine.Disk.Capacity = machine.Disk.Used + random.Below(64 << 10);
        var (isFreedInSteps, fillsStores) = (random.Chance(500), random.Chance(500));
        machine.Faults.IsFullForStores |= fillsStores;
        for (var i = 1; i < 8 && isFreedInSteps; i++)
        {
            Later(time / 8 * i, () =>
            {
                machine.Disk.Capacity = Math.Max(machine.Disk.Capacity, machine.Disk.Used + (4 << 10));
                if (!machine.Faults.IsFullForStores)
                    return;
                (machine.Faults.IsFullForStores, machine.Faults.IsStoreMemoryUsedUp) = (false, true);
                Later(time / 32, () => machine.Faults.IsFullForStores = machine.Faults.IsStoreMemoryUsedUp);
            });
        }

        Later(time, () => FreeDisk(machine));
    }

    private void ShrinkDisk(DiskFaults disk, long time, SeededRandom random)
    {
        disk.StoreCapacity = random.Below(1 << random.Between(9, 14));
        disk.IsCompacting = random.Chance(300);
        Later(random.Time(0, time), () => disk.IsCompacting = false);
        Later(time, () => disk.StoreCapacity = null);
    }

    private static void FreeDisk(Machine machine)
    {
        machine.Disk.Capacity = long.MaxValue;
        machine.Faults.FreeStores();
    }

    /// <summary>Stops or kills all nodes, or cuts their power, and restarts them within half a second of each other.</summary>
    private void StopForLong(long time, SeededRandom random)
    {
        cluster.StoppedUntil = cluster.Scheduler.Now + time;
        long Pause() => time + random.Time(0, 500 * Millisecond);
        var way = random.Below(3);
        if (way == 0)
            cluster.StopAll(Pause);
        foreach (var each in way == 0 ? [] : cluster.Machines)
            EndOne(each, way == 1 ? Death.Kill : Death.PowerCut, Pause());
    }

    private bool EndOne(Machine machine, Death death, long pause)
    {
        if (machine.Process is not { IsAlive: true })
            return false;
        cluster.End(machine, death);
        cluster.StartLater(machine, pause);
        return true;
    }

    private void CutFor(long time, Func<ulong, ulong, bool> cuts)
    {
        var cut = new List<(ulong, ulong)>();
        foreach (var from in cluster.Machines)
        {
            foreach (var to in cluster.Machines)
            {
                if (from != to && cuts(from.Number, to.Number) && cluster.Wire.Passes(from.Number, to.Number))
                    cut.Add((from.Number, to.Number));
            }
        }

        foreach (var (from, to) in cut)
            cluster.Wire.Cut(from, to);
        Later(time, () =>
        {
            foreach (var (from, to) in cut)
                cluster.Wire.Join(from, to);
        });
    }

    private bool IsolateLeader(Machine machine, uint group, SeededRandom random)
    {
        if (machine.Process is not { IsAlive: true } process || !process.Leads(group))
            return false;
        Flood(machine, group, random);
        return true;
    }

    /// <summary>Opens a session at the leader with one write, then isolates the leader and sends many writes without waiting.</summary>
    private async void Flood(Machine machine, uint group, SeededRandom random)
    {
        try
        {
            var client = new Client(cluster, FirstFlood + ++_floods, group) { Home = machine.Number };
            if (!await client.ConnectAsync() || await client.AskAsync("SET", "flood", "begins") is not { IsError: false } || _isOver)
                return;
            CutOff(machine, random.Time(400 * Millisecond, 1500 * Millisecond), random);
            await client.AskAllAsync([.. Enumerable.Range(0, random.Between(1, 60)).Select(i => new[] { "SET", $"flood {i % 10}", $"{i}" })]);
        }
#pragma warning disable CA1031 // it ends the run
        catch (Exception e)
#pragma warning restore CA1031
        {
            cluster.Problem ??= e;
        }
    }

    private void CutOff(Machine machine, long time, SeededRandom random)
    {
        CutFor(time, (a, b) => a == machine.Number || b == machine.Number);
        if (random.Chance(400))
        {
            // While a node with the log time runs, time continues. Only nodes that start without it use wall clocks, those of a majority.
            var jump = random.Time(3_700_000, 8_000_000);
            foreach (var other in cluster.Machines.Where(m => m != machine))
            {
                other.Clock.Jump(jump);
                EndOne(other, Death.Kill, random.Time(1, 50 * Millisecond));
            }

            cluster.WallTime.Note();
        }

        if (random.Chance(500))
        {
            // The order of writes relies on ITransport, which loses no frame unnoticed while its connection stays open.
            var shortens = random.Chance(600) || (cluster.Options.Workloads & (WorkloadKinds.Order | WorkloadKinds.Pipelines)) != 0;
            Later(time - (10 * Millisecond), () => (cluster.Wire.LossPerMille, cluster.Wire.ShortenAppendsPerMille) = shortens ? (0, 800) : (300, 0));
            Later(time + (200 * Millisecond), () => cluster.Wire.LossPerMille = cluster.Wire.ShortenAppendsPerMille = 0);
        }
    }

    private void SetClocks(Machine machine, SeededRandom random)
    {
        // Sessions are evicted after an unused hour.
        long Draw() => random.Chance(500) ? random.Time(-10_000, 10_000) : random.Time(-1_000_000, 10_000_000);
        // Before long stops usually all clocks are set, so that they differ from the log times.
        var (jump, kind) = (Draw(), random.Below(cluster.Options.HasLongStops ? 4 : 10));
        foreach (var each in cluster.Machines)
        {
            if (kind == 0)
                each.Clock.Jump(jump);
            else if (kind == 1)
                each.Clock.Jump(Draw());
            else if (kind == 2)
                each.Clock.Jump(-each.Clock.Error);
            else if (each == machine)
                each.Clock.Jump(jump);
        }

        cluster.WallTime.Note();
        // A clock that is wrong for a moment has had its effect by then.
        if (random.Chance(300))
        {
            Later(random.Time(Millisecond, 300 * Millisecond), () =>
            {
                machine.Clock.Jump(-machine.Clock.Error);
                cluster.WallTime.Note();
            });
        }
    }

    private void ResetLinks(Machine machine, long time)
    {
        CutFor(time, (a, b) => a == machine.Number || b == machine.Number);
        foreach (var other in cluster.Running.Where(p => p.Machine != machine))
            other.Run(() => other.Transport.Reset(machine.Number));
    }

    /// <summary>
    /// Only a quorum of correct states shows which one is wrong. So until a wrong state is replaced, the other nodes keep running, connected
    /// and up to date.
    /// </summary>
    private static bool SparesCorrectStates(FaultKind kind, Machine machine) =>
        kind is FaultKind.Transfer or FaultKind.Membership or FaultKind.ClockJump or FaultKind.SpoiltSnapshots
        || (machine.WrongStates.Count > 0 && kind is FaultKind.Kill or FaultKind.PowerCut or FaultKind.Stop or FaultKind.Pause or FaultKind.Isolate);

    /// <summary>Damages a machine's state if a majority of the nodes has a correct one. The node keeps its log and its promises.</summary>
    private bool SpoilState(PlannedFault fault, Machine machine)
    {
        if (machine.IsDamaged || machine.HasBadState || machine.Process is not { IsAlive: true } process
            || cluster.Damaged >= cluster.MaxDamaged || !cluster.HasQuorumsWithout(machine))
            return false;
        if (fault.Kind == FaultKind.WrongState)
        {
            // Only groups of feature level 1 compare their states, and some records of a snapshot exceed small frames.
            if (cluster.Options.MovesPartitions || cluster.Options.FrameBytes < SimulationOptions.RealFrameBytes
                || !process.Holds(fault.Group) || cluster.Places.EndsWithOneReplica(fault.Group)
                || process.Replica(fault.Group).Machine.Level == 0 || !AllKeepTheirStates(fault.Group))
                return false;
            MendAll();
            process.ChangeState(fault.Group);
            return true;
        }

        // A node that may be the only voter of a moving group refuses to start with a damaged store.
        if (process.Node.Directory.FindGroupWithoutOtherReplica() is not null)
            return false;
        cluster.End(machine, Death.Kill);
        Later(fault.For, () => cluster.StartNode(machine));
        return machine.DamageStores(cluster.Places.Groups.Prepend(0u));
    }

    /// <summary>True if all nodes run, and all replicas of a group have a state and can get the following entries from the log.</summary>
    private bool AllKeepTheirStates(uint group)
    {
        if (cluster.Options.RetainedLogBytes / (cluster.Options.FollowsData ? 16 : 1) < 16 << 10
            || cluster.Machines.Any(m => m.IsDamaged || m.HasBadState || m.Faults.HasFailed || m.Process is not { IsAlive: true }))
            return false;
        var replicas = cluster.Running.Where(p => p.Holds(group)).Select(p => p.Replica(group)).ToList();
        var first = replicas.Max(r => r.Core.FirstIndex);
        return replicas.TrueForAll(r => r.Halt is null && r.Machine.Applied.Index + 1 >= first);
    }

    private bool StallTurn(Machine machine, long time, bool alone, SeededRandom random)
    {
        if (machine.Process is not { IsAlive: true } process)
            return false;
        process.StallTurn(time);
        cluster.BeginBurst(time + (200 * Millisecond), machine);
        // Like an overloaded machine: no other machine reaches it, but its own clients do.
        if (alone)
            CutFor(time + (20 * Millisecond), (a, b) => a == machine.Number || b == machine.Number);
        else if (random.Chance(500))
            Later(random.Time(0, time / 2), () => Reconnect(machine));
        return true;
    }

    /// <summary>Breaks a machine's connections with everything in transit. They return at once.</summary>
    private void Reconnect(Machine machine)
    {
        CutFor(20 * Millisecond, (a, b) => a == machine.Number || b == machine.Number);
        Later(19 * Millisecond, () =>
        {
            foreach (var other in cluster.Running.Where(p => p.Machine != machine).ToList())
            {
                machine.Process?.Run(() => machine.Process.Transport.Reset(other.Machine.Number));
                other.Run(() => other.Transport.Reset(machine.Number));
            }
        });
    }

    private bool Transfer(Machine machine, uint group, SeededRandom random)
    {
        if (machine.Process is not { IsAlive: true } process || !process.Leads(group))
            return false;
        var target = random.Pick(cluster.Machines.Where(m => m != machine || cluster.Machines.Count == 1).ToList()).Number;
        process.Run(() => InShard(process, group,
            replica => replica.Core.TransferLeadership(replica.Core.Configuration.MemberOn(target), replica.Now)));
        cluster.BeginBurst(500 * Millisecond);
        return true;
    }

    private static void InShard(Process process, uint group, Action<Consensus.Groups.Replicas.Replica> action)
    {
        var shard = process.Node.Runtime.Shards[NodeConfiguration.ShardOf(group, process.Node.Runtime.Shards.Count)];
        shard.Inbox.Post(() =>
        {
            if (shard.Context.Replicas.Find(group) is not { } replica)
                return;
            action(replica);
            replica.Schedule();
        });
    }

    private void Later(long time, Action undo) => cluster.Scheduler.After(time, () =>
    {
        if (!_isOver)
            undo();
    });
}
