using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Groups.Peers;
using RaftKv.Consensus.Raft;
using RaftKv.Consensus.Raft.Messages;
using RaftKv.Consensus.Transport;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.Io;
using RaftKv.Hosting;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Clients;
using RaftKv.Tests.Jepsenish.Simulation.Machines;
using RaftKv.Tests.Jepsenish.Simulation.Network;
using RaftKv.Tests.Jepsenish.Simulation.Oracles;
using RaftKv.Tests.Jepsenish.Simulation.Remote;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation;

/// <summary>Everything in one run: machines, network, clients and oracles.</summary>
internal sealed class Cluster
{
    private const long RestartPause = 200 * Millisecond;

    // One transfer in progress, one refused transfer and one election after a lost leader, for each of a few nodes.
    private const ulong MostTermsAtStop = 8;

    private readonly Dictionary<uint, ulong> _termsAtStop = [];
    private readonly List<Machine> _machines;
    private bool _hasOversizedRecord, _hasRealFrames;

    public Cluster(SimulationOptions options, Story story)
    {
        (Options, Story) = (options, story);
        Scheduler = new Scheduler();
        Outside = new(Scheduler, new MachineClock(Scheduler, driftPerMillion: 0), Randomness.Fork(options.Seed, "outside"), static work => work());
        story.Clock = () => Scheduler.Now;
        Wire = new Wire(this, Randomness.Fork(options.Seed, "wire"));
        _machines = [.. Enumerable.Range(1, options.Nodes).Select(n => new Machine((ulong)n, Scheduler, options))];
        WallTime = new WallTime(this);
        Chains = new StateChains();
        Oracles = new OracleSet(this);
        History = new ClientHistory(Scheduler);
        Places = new GroupPlaces(this);
        Name = Randomness.Fork(options.Seed, "cluster name").Chance(500) ? "simulated" : null;
    }

    /// <summary>Name of the cluster, if any.</summary>
    public string? Name { get; }

    public SimulationOptions Options { get; }

    public Story Story { get; }

    public Scheduler Scheduler { get; }

    /// <summary>Runs the code outside of all processes: workloads, faults and scripts. It never pauses or ends.</summary>
    public ProcessSimulator Outside { get; }

    public Wire Wire { get; }

    /// <summary>Machines of the founding nodes and of nodes that have joined since.</summary>
    public IReadOnlyList<Machine> Machines => _machines;

    public StateChains Chains { get; }

    public OracleSet Oracles { get; }

    public ClientHistory History { get; }

    public ClientNetwork Remote => field ??= new ClientNetwork(this);

    /// <summary>Machines that hold each group.</summary>
    public GroupPlaces Places { get; }

    /// <summary>Errors of the wall clocks and their effects.</summary>
    public WallTime WallTime { get; }

    /// <summary>Time at which all faults had ended and every group had a permanent leader.</summary>
    public long StandsSince { get; set; } = long.MaxValue;

    /// <summary>Number of processes that stopped because of a failing disk.</summary>
    public int StopsByThemselves { get; private set; }

    /// <summary>Clients do not pause before this time.</summary>
    public long BurstUntil { get; private set; }

    /// <summary>Clients begin nothing new before this time, so that groups become quiescent.</summary>
    public long RestUntil { get; set; }

    /// <summary>No node runs before this time. Clients wait until then.</summary>
    public long StoppedUntil { get; set; }

    /// <summary>Times in which no machine ran.</summary>
    public Standstill Standstill => field ??= new Standstill(Scheduler, Options.ElectionTimeout);

    /// <summary>Node that clients prefer meanwhile; null for any.</summary>
    public ulong? HotSpot { get; private set; }

    /// <summary>Failure of the run, detected where it cannot be thrown.</summary>
    public Exception? Problem { get; set; }

    /// <summary>Number of client connections opened.</summary>
    public int LinksOpened { get; set; }

    /// <summary>Runs the next event, as <see cref="Scheduler.Step"/> does. The caller must have entered <see cref="Outside"/>.</summary>
    public bool Step(long until)
    {
        Outside.PostCapturedTasks();
        return Scheduler.Step(until);
    }

    /// <summary>Lets clients work without pauses for a while, many of them at one machine.</summary>
    public void BeginBurst(long time, Machine? at = null) => (BurstUntil, HotSpot) = (Math.Max(BurstUntil, Scheduler.Now + time), at?.Number);

    /// <summary>Running processes.</summary>
    public IEnumerable<Process> Running => Machines.Select(m => m.Process).OfType<Process>().Where(p => p.IsAlive);

    /// <summary>Number of nodes that may never return, or return without their promises.</summary>
    public int Damaged => Machines.Count(m => m.IsDamaged || m.IsGivenUp || m.HasBadState);

    /// <summary>Maximum number of such nodes: less than half.</summary>
    public int MaxDamaged => (Machines.Count - 1) / 2;

    /// <summary>Maximum frame size between nodes.</summary>
    public int FrameBytes => _hasRealFrames ? SimulationOptions.RealFrameBytes : Options.FrameBytes;

    /// <summary>Maximum bytes that wait for a connection between nodes. They grow with the frames, because one must fit.</summary>
    public int QueuedBytes => _hasRealFrames ? SimulationOptions.RealFrameBytes : Options.QueuedBytes;

    /// <summary>
    /// True if a machine may stay away permanently: another undamaged node belongs to the founded cluster and can inform the rest.
    /// </summary>
    public bool IsFoundedWithout(Machine machine) => Machines.Any(m => m != machine && m.IsFounded && !m.IsDamaged && !m.IsGivenUp);

    /// <summary>True if each group, as running nodes know it, has a quorum without the machine's replicas.</summary>
    public bool HasQuorumsWithout(Machine machine)
    {
        // A stopped node may be the only one that knows a group's latest configuration.
        if (Places.AreMoved && !Machines.All(m => m.IsGivenUp || m.Process is { IsAlive: true }))
            return false;
        return Places.Groups.Prepend(0u)
            .All(group => Recovery.Newest(this, group) is not { } newest
                || Quorums.HighestReached(newest.Configuration, voter => IsSound(MachineOf(voter)) ? 1 : 0) > 0);

        bool IsSound(Machine other) => other != machine && !other.IsDamaged && !other.IsGivenUp && !other.HasBadState;
    }

    public Machine Machine(ulong number) => Machines[(int)number - 1];

    /// <summary>Returns the machine of a replica.</summary>
    public Machine MachineOf(ulong replica) => Machine(ReplicaId.NodeOf(replica));

    /// <summary>
    /// Adds a machine whose node has joined the cluster and not started yet. Its data directory and the running nodes know the membership.
    /// The node may receive replicas of all groups and has none.
    /// </summary>
    public Machine Join()
    {
        var machine = new Machine((ulong)Machines.Count + 1, Scheduler, Options);
        var (founder, members) = Running.Select(p => (p.Node.Directory, p.Node.Runtime.Members)).MaxBy(p => p.Members.Version);
        var joined = members.With(new Member(machine.Number, machine.Name, $"{machine.Name}:7000"));
        var identity = new NodeIdentity(Running.First().Transport.Rules.Own.Current.Cluster, machine.Number, machine.Name,
            Randomness.Fork(Options.Seed, "joined", machine.Number).Next() | 1)
        {
            ClusterName = founder.Identity.ClusterName,
            Founders = founder.Identity.Founders,
            Groups = founder.Identity.Groups,
        };
        machine.Disk.CreateDirectory("/data");
        machine.Disk.SyncDirectory("/");
        AtomicFile.Replace(machine.Disk, $"/data/{MemberFile.Name}", MemberFile.Encode(joined));
        var map = Running.Select(p => p.Node.Runtime.Groups).MaxBy(g => g.Version)!;
        map = map.With([.. map.Groups.Select(g => g with { Former = [.. g.Former.Union(g.Replicas).Append(machine.Number).Order()] })]);
        AtomicFile.Replace(machine.Disk, $"/data/{GroupFile.Name}", GroupFile.Encode(map));
        AtomicFile.Replace(machine.Disk, $"/data/{IdentityFile.Name}", IdentityFile.Encode(identity, Options.Shards));
        if (machine.Keys is { } keys)
            KeyRing.Create(machine.Disk, "/data", MasterKey.Parse(keys.Text, "the simulation"), identity.Incarnation, static () => 0);
        _machines.Add(machine);
        foreach (var process in Running.ToList())
        {
            process.Run(() => process.Node.Runtime.SetMembersAsync(joined).GetAwaiter().GetResult());
            process.Run(() => process.Learn(map));
        }

        Story.Tell(machine, "has joined the cluster");
        return machine;
    }

    /// <summary>
    /// Returns the addresses for the start of a node. Until a majority belongs to the cluster, all nodes get the same ones. Later the
    /// addresses change with each start, so running nodes disagree about them, and a node that starts for the first time joins a cluster
    /// founded with other addresses.
    /// </summary>
    public IList<RaftKvMember> AddressBook(Machine machine)
    {
        var random = Randomness.Fork(Options.Seed, "addresses", (machine.Number << 32) | (uint)machine.Starts);
        var isFounded = Machines.Count(m => m.IsFounded) > Machines.Count / 2;
        return [.. Machines.Take(Options.Nodes).Select(m => new RaftKvMember(m.Name, $"{m.Name}:{(isFounded ? random.Between(7000, 7003) : 7000)}"))];
    }

    public bool IsMember(ulong number) => number >= 1 && number <= (ulong)Machines.Count;

    /// <summary>Starts a stopped node. Checks a refusal against the faults of its machine.</summary>
    public void StartNode(Machine machine)
    {
        if (machine.Process is { IsAlive: true } || machine.IsGivenUp)
            return;
        // Returning nodes may be elected while others are still stopping.
        _termsAtStop.Clear();
        if (machine.Faults.HasFailed)
        {
            // Usually only the process restarts. It must not trust the page cache after a failed disk.
            if (machine.IsRestartedAfterFailure())
                machine.CutPower();
            machine.Faults.Mend();
        }

        try
        {
            if (Options.EncryptedPerMille > 0 && machine.IsFounded && !machine.IsDamaged)
                CheckWrongKey(machine);
            machine.Keys?.Change(machine.Disk);
            var process = new Process(this, machine, machine.Keys?.Text);
            machine.Process = process;
            if (!machine.IsDamaged)
                OracleSet.AfterRecovery(process);
            Story.Tell(machine, "started");
            process.Start();
        }
        catch (SimulatedCrashException e)
        {
            Story.Tell(machine, $"{e.Message} while it started");
            TakeDeath(machine);
            StartLater(machine);
        }
        catch (Exception e) when (e is not SimulationViolationException)
        {
            OnRefusedToStart(machine, e);
        }
    }

    /// <summary>
    /// Sometimes starts a node first with a wrong key, without its key, or with a key for plain data. It must refuse and change nothing.
    /// </summary>
    private void CheckWrongKey(Machine machine)
    {
        var random = Randomness.Fork(Options.Seed, "wrong keys", (machine.Number << 32) | (uint)machine.Starts);
        if (!random.Chance(200))
            return;
        var before = machine.ComputeChecksum();
        var isMissing = machine.Keys is not null && random.Chance(300);
        try
        {
            _ = new Process(this, machine, isMissing ? null : MachineKeys.Create(random));
        }
        catch (DataDirectoryException e)
        {
            Story.Tell(machine, $"refuses a wrong key: {e.Message}");
            if (machine.ComputeChecksum() != before)
                throw new SimulationViolationException($"node {machine.Number} has changed its data, although it was started with a wrong key");
            return;
        }

        throw new SimulationViolationException($"node {machine.Number} starts with a wrong key");
    }

    /// <summary>Starts a node after a pause.</summary>
    public void StartLater(Machine machine, long pause = RestartPause) => Scheduler.After(pause, () => StartNode(machine));

    /// <summary>Ends a process as by kill -9, or together with its machine's power.</summary>
    public void End(Machine machine, Death death)
    {
        if (machine.Process is { IsAlive: true } process)
        {
            Story.Tell(machine, death == Death.Kill ? "killed" : "loses power");
            process.End(silently: death == Death.PowerCut);
        }

        machine.Process = null;
        machine.PausedUntil = 0;
        Standstill.End();
        if (death == Death.PowerCut)
            machine.CutPower();
        else
            machine.KeepPageCache();
        if (machine.Faults.HasUnnoticedMisdirection)
        {
            // A misdirected last write cannot be distinguished from a torn one on a single disk.
            Story.Tell(machine, "its last write went astray; it is given up");
            machine.IsGivenUp = true;
        }
    }

    /// <summary>
    /// Notes a chunk of a snapshot that one record has made too long for a frame. The limits of sessions are part of the format and do not shrink
    /// with the frames, so their records can do that. The clients' values fill at most a third of a frame.
    /// </summary>
    /// <param name="bytes">Length of the chunk.</param>
    /// <param name="requestedBytes">Length after which the chunk takes no further record. The bytes beyond it are of its last record.</param>
    public void OnSnapshotChunk(int bytes, int requestedBytes) =>
        _hasOversizedRecord |= bytes > PeerOutbox.LargestCommandIn(FrameBytes) && bytes - requestedBytes > FrameBytes / 2;

    /// <summary>Called after an event in a process, which may have ended the process.</summary>
    public void AfterEvent(Process process)
    {
        var machine = process.Machine;
        // A replica that still needs a snapshot after the faults gets frames of the real size, but only if a record cannot pass the small ones.
        _hasRealFrames |= _hasOversizedRecord && Scheduler.Now > Options.Duration && process.IsAlive
            && process.Replicas.Any(r => r.Halt is { StateRequest: StateRequest.Lost }
                || r.Core.Configuration.Members().Any(peer => r.Core.StatusOf(peer).IsWaitingForSnapshot));
        if (machine.Death is not null)
        {
            TakeDeath(machine);
            StartLater(machine);
        }
        else if (process.IsAlive && process.Node.Runtime.Failure is { IsCompleted: true } failure)
        {
            OnStoppedByItself(process, failure.Result);
        }
        else if (process.IsAlive && machine.NeedsNewDirectory)
        {
            Story.Tell(machine, "cannot continue behind the damage of its log; it is given up");
            End(machine, Death.Kill);
            machine.IsGivenUp = true;
        }
    }

    /// <summary>Stops a process in order, after it had time to transfer its leaderships.</summary>
    public void Stop(Machine machine, long pause)
    {
        if (machine.Process is not { IsAlive: true } process)
            return;
        Story.Tell(machine, "is asked to stop");
        process.Run(process.Node.Runtime.Shutdown.PrepareStop);
        StopWhenReady(machine, process, pause, Scheduler.Now + (2 * Second));
    }

    /// <summary>Stops all processes at once. They do not elect new leaders, so the terms hardly change.</summary>
    public void StopAll(Func<long> pause)
    {
        _termsAtStop.Clear();
        for (uint group = 1; group <= Options.Groups; group++)
            _termsAtStop[group] = Running.Where(p => p.Holds(group)).Select(p => p.Replica(group).Core.Term)
                .Concat(Machines.Select(m => m.Ledger.Group(group).Term)).Max(); // a node that is away may know of more
        foreach (var machine in Machines)
            Stop(machine, pause());
    }

    private void CheckTermsAtStop()
    {
        if (Running.Any())
            return;
        foreach (var (group, term) in _termsAtStop)
        {
            var last = Machines.Max(m => m.Ledger.Group(group).Term);
            if (last > term + MostTermsAtStop)
                throw new SimulationViolationException($"group {group} went from term {term} to {last} while all nodes stopped");
        }

        _termsAtStop.Clear();
    }

    private void StopWhenReady(Machine machine, Process process, long pause, long atLatest) => process.After(10 * Millisecond, () =>
    {
        // Like the real node, transfer leaderships while another node accepts them, and wait for the threads.
        if (process.IsInTurn || (process.Node.Runtime.Shutdown.HasToTransfer && Scheduler.Now < atLatest))
        {
            StopWhenReady(machine, process, pause, atLatest);
            return;
        }

        process.StopInOrder();
        process.End(silently: false);
        machine.Process = null;
        Story.Tell(machine, "stopped");
        CheckTermsAtStop();
        StartLater(machine, pause);
    });

    private void TakeDeath(Machine machine)
    {
        var death = machine.Death ?? Death.Kill;
        machine.Death = null;
        End(machine, death);
    }

    private void OnStoppedByItself(Process process, string reason)
    {
        var machine = process.Machine;
        StopsByThemselves++;
        Story.Tell(machine, $"stopped by itself: {reason}");
        if (!machine.Faults.HasFailed && !machine.IsDamaged)
            throw new SimulationViolationException($"node {machine.Number} stopped by itself although its disk is well: {reason}");
        process.End(silently: false);
        machine.Process = null;
        // Its peers know that it has lost its promises, which is permanent.
        if (machine.WasWiped)
            machine.IsGivenUp = true;
        else
            StartLater(machine);
    }

    private void OnRefusedToStart(Machine machine, Exception refusal)
    {
        Story.Tell(machine, $"refuses to start: {refusal.Message}");
        if (refusal is DiskFullException || machine.Faults.HasFailed)
        {
            StartLater(machine);
            return;
        }

        if (!machine.IsDamaged)
            throw new SimulationViolationException($"node {machine.Number} refuses to start although nothing happened to its disk: {refusal}");
        machine.IsGivenUp = true;
    }
}
