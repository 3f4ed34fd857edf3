using System.Runtime.InteropServices;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Raft;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Checkers;
using RaftKv.Tests.Jepsenish.Histories;
using RaftKv.Tests.Jepsenish.Simulation.Clients;
using RaftKv.Tests.Jepsenish.Simulation.Faults;
using RaftKv.Tests.Jepsenish.Simulation.Machines;
using RaftKv.Tests.Jepsenish.Workloads;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Scripts;

/// <summary>
/// A cluster for scripted tests: whole nodes in simulated time, with exactly the events of the script. A script runs in the same way every
/// time.
/// </summary>
/// <remarks>
/// Invariant: the oracles check every turn and every sent frame. At the end all faults end, all requests complete, groups have leaders,
/// replicas are equal, and the results of GET, SET and DEL are linearizable. So even a script without assertions is a test.
/// </remarks>
internal sealed class Stage
{
    /// <summary>Election timeout of the nodes.</summary>
    public const long ElectionTimeout = 300 * Millisecond;

    private const int LinesToldOnFailure = 120;

    private readonly Cluster _cluster;
    private readonly Dictionary<string, int> _markers = [];
    private readonly List<Task> _requests = [];
    private readonly HashSet<string> _counters = [];
    private readonly HashSet<string> _awaited = [];
    private int _clients;

    private Stage(SimulationOptions options, TextWriter story) => _cluster = new Cluster(options, new Story(story));

    /// <summary>All machines.</summary>
    public IReadOnlyList<Machine> Machines => _cluster.Machines;

    /// <summary>Nanoseconds since the start of the script.</summary>
    public long Now => _cluster.Scheduler.Now;

    /// <summary>Returns options for a number of nodes with one group, fast disks and links, and no extreme settings.</summary>
    public static SimulationOptions Nodes(int nodes) => new() { Seed = 1, Nodes = nodes, Clients = 0 };

    /// <summary>The same with frequent checkpoints and no retained log, so that a lagging follower needs a snapshot.</summary>
    public static SimulationOptions NodesWithShortLogs(int nodes) =>
        Nodes(nodes) with { CheckpointBytes = 512, RetainedLogBytes = 0, SegmentBytes = 8 << 10, ChunkBytes = 512 };

    /// <summary>Starts the nodes, runs the script after a leader has committed, and checks the end.</summary>
    /// <param name="options">The cluster.</param>
    /// <param name="script">The script.</param>
    /// <param name="prologue">Runs before any process exists. It may start some.</param>
    /// <exception cref="SimulationViolationException">A check or an assertion failed. The message contains the last events; RAFTKV_STORY
    /// names a file for all of them.</exception>
    public static void Play(SimulationOptions options, Action<Stage> script, Action<Stage>? prologue = null) => OwnThread.Run(() =>
    {
        using var story = new StringWriter();
        try
        {
            var stage = new Stage(options, story);
            using var listening = Sometimes.Listen(marker => CollectionsMarshal.GetValueRefOrAddDefault(stage._markers, marker, out _)++);
            stage._cluster.Outside.Enter(() =>
            {
                prologue?.Invoke(stage);
                stage.Open();
                script(stage);
                stage.Close();
            });
        }
#pragma warning disable CA1031 // whatever it is, it is told with the story
        catch (Exception e)
#pragma warning restore CA1031
        {
            var lines = story.ToString().Split('\n');
            throw new SimulationViolationException(
                $"{e}\n\nThe end of the story:\n{string.Join('\n', lines[Math.Max(0, lines.Length - LinesToldOnFailure)..])}");
        }
        finally
        {
            if (Environment.GetEnvironmentVariable("RAFTKV_STORY") is { Length: > 0 } path)
                File.WriteAllText(path, story.ToString());
        }
    });

    // ---- time

    /// <summary>Lets time pass.</summary>
    public void Pass(long time) => RunUntil(Now + time);

    /// <summary>Lets time pass until a condition holds, which is checked after every event.</summary>
    public void Until(Func<bool> condition, string what, long atMost = 10 * Second)
    {
        for (var until = Now + atMost; !condition();)
        {
            if (!Step(until) && !condition())
                throw new SimulationViolationException($"{Show(atMost)} passed, and it is not so that {what}");
        }
    }

    /// <summary>
    /// Runs an action as soon as a condition holds, also while a turn is suspended and the script cannot continue. The condition must hold
    /// before the script ends.
    /// </summary>
    public void When(Func<bool> condition, string what, Action action)
    {
        _awaited.Add(what);
        Look();

        void Look() => _cluster.Scheduler.After(Millisecond / 10, () =>
        {
            if (!condition())
            {
                Look();
                return;
            }

            _awaited.Remove(what);
            action();
        });
    }

    // ---- leaders

    /// <summary>Waits for a leader that has committed in its term, while no running node has a later term.</summary>
    public Machine AwaitLeader(uint group = 1, Machine? otherThan = null)
    {
        Machine? found = null;
        Until(() => (found = Leader(group)) is not null && found != otherThan,
            otherThan is null ? "there is a leader" : $"another node than {otherThan.Name} leads");
        return found!;
    }

    /// <summary>Transfers the leadership of a group to a machine.</summary>
    public void LetLead(Machine machine, uint group = 1)
    {
        for (var attempts = 0; AwaitLeader(group) is { } leader && leader != machine; attempts++)
        {
            Assert(attempts < 20, $"{machine.Name} could not be made to lead");
            InShard(leader, group, replica => replica.Core.TransferLeadership(replica.Core.Configuration.MemberOn(machine.Number), replica.Now));
            Pass(50 * Millisecond);
        }
    }

    /// <summary>Returns the other machines.</summary>
    public IReadOnlyList<Machine> Others(params Machine[] machines) => [.. Machines.Except(machines)];

    /// <summary>Returns the replica of a group on a running machine.</summary>
    public static Consensus.Groups.Replicas.Replica Replica(Machine machine, uint group = 1) => machine.Process!.Replica(group);

    // ---- network

    /// <summary>Cuts the traffic from one machine to another. Bytes in transit wait, as with TCP.</summary>
    public void CutOneWay(Machine from, Machine to)
    {
        _cluster.Story.Tell($"script: {to.Name} hears {from.Name} no more");
        _cluster.Wire.Cut(from.Number, to.Number);
    }

    /// <summary>Ends <see cref="CutOneWay"/>. Waiting bytes arrive unless the connection was closed.</summary>
    public void JoinOneWay(Machine from, Machine to)
    {
        _cluster.Story.Tell($"script: {to.Name} hears {from.Name} again");
        _cluster.Wire.Join(from.Number, to.Number);
    }

    /// <summary>Cuts all traffic from and to a machine.</summary>
    public void Isolate(Machine machine)
    {
        foreach (var other in Others(machine))
        {
            CutOneWay(machine, other);
            CutOneWay(other, machine);
        }
    }

    /// <summary>Waits until a node has closed its connection to another, so that nothing in transit can arrive.</summary>
    public void AwaitLost(Machine machine, Machine other) =>
        Until(() => !machine.Process!.Transport.IsConnected(other.Number), $"{machine.Name} gives up its connection to {other.Name}", Second);

    /// <summary>Duplicates every frame with a delay of up to half a second.</summary>
    public void DoubleFrames()
    {
        _cluster.Story.Tell("script: every frame comes twice");
        _cluster.Wire.DuplicatePerMille = 1000;
    }

    /// <summary>Changes a bit in a share of the snapshot chunks, in thousandths, within valid frames.</summary>
    public void SpoilSnapshots(int perMille)
    {
        _cluster.Story.Tell($"script: {perMille} of 1,000 pieces of snapshots are spoilt");
        _cluster.Wire.SpoilSnapshotsPerMille = perMille;
    }

    /// <summary>Restores the network.</summary>
    public void Heal()
    {
        _cluster.Story.Tell("script: the network heals");
        _cluster.Wire.Mend();
    }

    /// <summary>Breaks the connections to a machine on the other side and cuts its traffic. The machine does not notice.</summary>
    public void ResetLinks(Machine machine)
    {
        _cluster.Story.Tell(machine, "script: the others' connections to it break");
        Isolate(machine);
        foreach (var other in Others(machine))
            other.Process!.Run(() => other.Process!.Transport.Reset(machine.Number));
    }

    /// <summary>Breaks the connection between two machines, with everything in transit, and restores the traffic.</summary>
    public void Reconnect(Machine machine, Machine other)
    {
        _cluster.Story.Tell(machine, $"script: its connection to {other.Name} breaks");
        machine.Process!.Run(() => machine.Process!.Transport.Reset(other.Number));
        other.Process!.Run(() => other.Process!.Transport.Reset(machine.Number));
        JoinOneWay(machine, other);
        JoinOneWay(other, machine);
    }

    // ---- machines

    /// <summary>Kills a process, as by kill -9.</summary>
    public void Kill(Machine machine) => _cluster.End(machine, Death.Kill);

    /// <summary>Stops a node in order, as by SIGTERM, and restarts it after a pause.</summary>
    public void Stop(Machine machine, long pause) => _cluster.Stop(machine, pause);

    /// <summary>Stops all nodes at once and restarts them after a pause.</summary>
    public void StopAll(long pause) => _cluster.StopAll(() => pause);

    /// <summary>Suspends one of a node's next turns. Its connections continue.</summary>
    public static void StallTurn(Machine machine, long time, int? shard = null) => machine.Process!.StallTurn(time, shard);

    /// <summary>Leaves the given number of free bytes on a machine's disk.</summary>
    public void FillDisk(Machine machine, long left)
    {
        _cluster.Story.Tell(machine, $"script: its disk has {left} bytes left");
        machine.Disk.Capacity = machine.Disk.Used + left;
    }

    /// <summary>Frees a machine's disk.</summary>
    public void FreeDisk(Machine machine)
    {
        _cluster.Story.Tell(machine, "script: its disk has space");
        machine.Disk.Capacity = long.MaxValue;
    }

    /// <summary>Runs an action on a replica in its shard's next turn.</summary>
    public static void InTurn(Machine machine, Action<Consensus.Groups.Replicas.Replica> action) => InShard(machine, 1, action);

    /// <summary>Adds a node, which joins the cluster and starts without replicas.</summary>
    public Machine Join()
    {
        var machine = _cluster.Join();
        Start(machine);
        Until(() => Others(machine).All(m => m.Process!.Transport.IsConnected(machine.Number)), $"{machine.Name} is connected to the others", Second);
        // The other nodes then learn which groups it knows.
        Pass(Millisecond);
        return machine;
    }

    /// <summary>Removes a node without replicas from the cluster. It stops after the others have disconnected.</summary>
    public void Leave(Machine machine)
    {
        foreach (var other in Others(machine))
        {
            var runtime = other.Process!.Node.Runtime;
            other.Process.Run(() => runtime.SetMembersAsync(runtime.Members.Without(machine.Number)).GetAwaiter().GetResult());
            Assert(!other.Process.Transport.IsConnected(machine.Number), $"{other.Name} is still connected to {machine.Name}, which has left");
        }

        Pass(Second);
        Assert(!Others(machine).Any(m => m.Process!.Transport.IsConnected(machine.Number)), $"{machine.Name} has left, and was let in again");
        machine.IsGivenUp = true;
        Kill(machine);
    }

    /// <summary>Changes the replicas of a group and waits for the result.</summary>
    public ReplicaChangeResult Change(Machine leader, params IReadOnlyList<(ConfigurationStep Step, ulong Node)> steps) => Change(leader, 1, steps);

    /// <summary>The same for another group.</summary>
    public ReplicaChangeResult Change(Machine leader, uint group, IReadOnlyList<(ConfigurationStep Step, ulong Node)> steps)
    {
        Task<ReplicaChangeResult>? change = null;
        leader.Process!.Run(() => change = leader.Process.Node.Runtime.ChangeReplicasAsync(group, steps));
        Until(() => change!.IsCompleted, $"the change {string.Join(", ", steps)} ends");
        return change!.Result;
    }

    /// <summary>Tells a node the cluster's groups, as from its catalogue replica. It creates and drops replicas in later turns.</summary>
    public static void Tell(Machine machine, GroupMap groups) => machine.Process!.Run(() => machine.Process.Learn(groups));

    /// <summary>True if a running node has a replica of the group.</summary>
    public static bool Holds(Machine machine, uint group) => machine.Process is { IsAlive: true } process && process.Holds(group);

    /// <summary>Cuts a machine's power. Unsynced data is lost.</summary>
    public void CutPower(Machine machine) => _cluster.End(machine, Death.PowerCut);

    /// <summary>Starts a node.</summary>
    public void Start(Machine machine) => _cluster.StartNode(machine);

    /// <summary>Suspends a process.</summary>
    public void Pause(Machine machine, long time)
    {
        _cluster.Story.Tell(machine, $"script: stands still for {Show(time)}");
        machine.PausedUntil = Now + time;
    }

    /// <summary>Blocks syncs of the log's disk for a while.</summary>
    public void HangDisk(Machine machine, long time)
    {
        _cluster.Story.Tell(machine, $"script: its disk hangs for {Show(time)}");
        machine.Faults.HungUntil = Now + time;
    }

    /// <summary>Makes everything unreadable that the log of a machine contains now.</summary>
    public void LoseLogSectors(Machine machine)
    {
        Assert(machine.LoseLogSectors(1000), $"{machine.Name} has no log");
        _cluster.Story.Tell(machine, "script: its log has unreadable sectors");
    }

    /// <summary>Replaces the disk of a stopped machine by an empty one.</summary>
    public void Wipe(Machine machine)
    {
        CutPower(machine);
        machine.Wipe();
    }

    /// <summary>Damages all checkpoints of a stopped machine. Its log stays intact.</summary>
    public void DamageStores(Machine machine)
    {
        Assert(machine.DamageStores(_cluster.Places.Groups.Prepend(0u)), $"{machine.Name} has no checkpoint");
        _cluster.Story.Tell(machine, "script: its checkpoints are damaged");
    }

    /// <summary>Changes the state of group 1 on one machine, and its hash, as a defect or a memory error would.</summary>
    public void ChangeState(Machine machine)
    {
        _cluster.Story.Tell(machine, "script: its state changes");
        machine.Process!.ChangeState(1);
    }

    /// <summary>Simulates a defect on these machines: using this key throws.</summary>
    public void Poison(string? key, params IReadOnlyList<Machine> machines)
    {
        foreach (var machine in machines)
            machine.Poison = key is null ? null : System.Text.Encoding.UTF8.GetBytes(key);
    }

    /// <summary>Requests to skip an entry, like an operator. Returns the result; null if the leader did not accept the request.</summary>
    public ResultStatus? Skip(Machine machine, ulong index, uint group = 1)
    {
        var operation = new SkipOperation
        {
            Route = new PartitionRoute(group, 0), Kind = OperationKind.Write,
            Deadline = machine.Clock.Now + (5 * Second)
        };
        SkipEntryCommand.Encode(operation.Command, index);
        machine.Process!.Run(() => machine.Process.Node.Runtime.Submit(operation));
        Until(() => operation.Status != OperationStatus.Pending, "the skip ends");
        return operation.Status == OperationStatus.Completed ? new CommandResult(operation.Result.Span).Status : null;
    }

    /// <summary>Repeats a command through a node until it is applied.</summary>
    public void Execute(Machine machine, PartitionRoute route, Action<Engine.Buffers.PooledBuffer> encode)
    {
        for (var until = Now + (10 * Second); ; Pass(10 * Millisecond))
        {
            var request = SimulatedOperation.AskAsync(_cluster, machine.Process!, route, OperationKind.Write, encode);
            Until(() => request.IsCompleted, "a command ends");
            if (request.Result is { } result && new CommandResult(result).Status == ResultStatus.Ok)
                return;
            Assert(Now < until, $"a command is not done by {machine.Name}");
        }
    }

    /// <summary>Moves a partition, and waits until its tenant's record says so.</summary>
    public void Move(PartitionMoveRecord move)
    {
        var moved = new Rebalancer(_cluster).MoveAsync(move.Tenant, _ => move);
        Until(() => moved.IsCompleted, "the move ends");
        Assert(moved.Result is true, "the partition has not moved");
    }

    /// <summary>Submits a write of a tenant without waiting for earlier ones. Returns it when it has ended.</summary>
    /// <param name="keys">The tenant's routes; null for the default tenant.</param>
    public Task<Operation?> Write(Machine machine, string key, string value, IKeyRouter? keys = null)
    {
        var (name, router) = (System.Text.Encoding.UTF8.GetBytes(key), keys ?? machine.Process!.RouterOf(TenantRecord.Default));
        return SimulatedOperation.RunAsync(_cluster, machine.Process!, operation => operation.Address(router, router.HashOf(name)),
            OperationKind.Write, into => PutCommand.Encode(into, name, System.Text.Encoding.UTF8.GetBytes(value)), timeout: 5 * Second);
    }

    /// <summary>Returns the value that <see cref="Write"/> has left, or an empty text. Neither is part of the clients' history.</summary>
    public string Read(Machine machine, uint group, string key)
    {
        var read = SimulatedOperation.AskAsync(_cluster, machine.Process!, new PartitionRoute(group, 0), OperationKind.Read,
            into => GetCommand.Encode(into, System.Text.Encoding.UTF8.GetBytes(key)));
        Until(() => read.IsCompleted, "the read ends");
        Assert(read.Result is not null, "the read has failed");
        return System.Text.Encoding.UTF8.GetString(new CommandResult(read.Result).Value);
    }

    private sealed class SkipOperation : Operation
    {
        protected internal override void OnCompleted()
        {
        }
    }

    // ---- clients

    /// <summary>Connects a client to a node.</summary>
    public Client Connect(Machine machine, uint group = 1)
    {
        var client = new Client(_cluster, ++_clients, group) { Home = machine.Number };
        var connected = client.ConnectAsync();
        Until(() => connected.IsCompleted, $"{machine.Name} takes a connection");
        Assert(connected.Result, $"{machine.Name} takes no connection");
        return client;
    }

    /// <summary>Sends a request. The reply follows later; null for none.</summary>
    public Task<RespReply?> Begin(Client client, params string[] words)
    {
        var request = AskAsync(client, words);
        _requests.Add(request);
        return request;
    }

    /// <summary>Sends a request on a new connection. The reply is also null if the node refuses the connection.</summary>
    public Task<RespReply?> Begin(Machine machine, params string[] words) => Begin(machine, 1, words);

    private Task<RespReply?> Begin(Machine machine, uint group, string[] words)
    {
        var request = ConnectAndAskAsync(new Client(_cluster, ++_clients, group) { Home = machine.Number }, words);
        _requests.Add(request);
        return request;
    }

    /// <summary>Sends a request and waits for the reply; null for none.</summary>
    public RespReply? Ask(Client client, params string[] words) => Await(Begin(client, words));

    /// <summary>Sends a request to a node and waits for the reply; null for none.</summary>
    public RespReply? Ask(Machine machine, params string[] words) => Await(Begin(machine, words));

    /// <summary>Repeats an idempotent request until it succeeds.</summary>
    public RespReply AskUntilDone(Machine machine, params string[] words) => AskUntilDone(machine, 1, words);

    /// <summary>The same for keys of another group.</summary>
    public RespReply AskUntilDone(Machine machine, uint group, params string[] words)
    {
        for (var until = Now + (10 * Second); ; Pass(10 * Millisecond))
        {
            if (Await(Begin(machine, group, words)) is { IsError: false } reply)
                return reply;
            Assert(Now < until, $"{string.Join(' ', words)} is not done by {machine.Name}");
        }
    }

    /// <summary>Waits for a reply.</summary>
    public RespReply? Await(Task<RespReply?> request)
    {
        Until(() => request.IsCompleted, "a request ends");
        return request.Result;
    }

    /// <summary>Writes until the leader's log starts after the end of another node's log.</summary>
    public void FillBeyond(Machine leader, Machine away)
    {
        for (var i = 0; Replica(leader).Core.FirstIndex <= Replica(away).Core.LastIndex + 1; i++)
        {
            Assert(i < 500, "the leader's log is not cut");
            Assert(Ask(leader, "SET", $"fill {i % 20}", $"{i}") is { IsError: false }, "a write was refused");
        }
    }

    // ---- observations

    /// <summary>Returns how often a marker was reached.</summary>
    public int Saw(string marker) => _markers.GetValueOrDefault(marker);

    /// <summary>Fails the test unless a condition holds.</summary>
    public static void Assert(bool condition, string otherwise)
    {
        if (!condition)
            throw new SimulationViolationException($"the script: {otherwise}");
    }

    private Machine? Leader(uint group)
    {
        var holders = _cluster.Running.Where(p => p.Holds(group)).ToList();
        var leader = holders.Where(p => p.Leads(group)).MaxBy(p => p.Replica(group).Core.Term);
        if (leader is null || holders.Exists(p => p.Replica(group).Core.Term > leader.Replica(group).Core.Term))
            return null;
        var core = leader.Replica(group).Core;
        return core.CommitIndex >= core.State.Leadership!.FirstIndex ? leader.Machine : null;
    }

    private static void InShard(Machine machine, uint group, Action<Consensus.Groups.Replicas.Replica> action) => machine.Process!.Run(() =>
    {
        var shards = machine.Process!.Node.Runtime.Shards;
        var shard = shards[NodeConfiguration.ShardOf(group, shards.Count)];
        shard.Inbox.Post(() =>
        {
            var replica = shard.Context.Replicas.Find(group)!;
            action(replica);
            replica.Schedule();
        });
    });

    private async Task<RespReply?> ConnectAndAskAsync(Client client, string[] words) =>
        await client.ConnectAsync() ? await AskAsync(client, words) : null;

    private async Task<RespReply?> AskAsync(Client client, string[] words)
    {
        var invoked = _cluster.History.Invoke();
        var reply = await client.AskAsync(words);
        var outcome = Client.Judge(reply);
        switch (words)
        {
            case ["GET", var key]:
                _cluster.History.Add(client.Identity, key, Function.Read, reply?.Text, null, invoked, outcome);
                break;
            case ["SET", var key, var value]:
                _cluster.History.Add(client.Identity, key, Function.Write, value, null, invoked, outcome);
                break;
            case ["DEL", var key]:
                _cluster.History.Add(client.Identity, key, Function.Write, null, null, invoked, outcome);
                break;
            case [_, var key, ..]:
                // Registers are checked at the end. Scripts check other keys themselves.
                _counters.Add(key);
                break;
        }

        if (outcome == EventType.Info)
            client.BecomeAnother();
        return reply;
    }

    private void Open()
    {
        foreach (var machine in Machines)
            _cluster.StartLater(machine, (long)machine.Number * Millisecond);
        new Recovery(_cluster, RunUntil).AwaitLeaders();
    }

    private void Close()
    {
        Assert(_awaited.Count == 0, $"it never came about that {string.Join(", nor that ", _awaited)}");
        new FaultDriver(_cluster).Mend(0, Randomness.Fork(_cluster.Options.Seed, "mend"));
        Until(() => _requests.TrueForAll(r => r.IsCompleted), "all requests end");
        new Recovery(_cluster, RunUntil).AwaitLeaders();
        new Recovery(_cluster, RunUntil).AwaitEqualReplicas();
        var registers = _cluster.History.Operations.Where(o => !_counters.Contains(o.Key)).ToList();
        foreach (var (key, verdict) in LinearizabilityChecker.Check(registers, o => new RegisterModel(o), SearchLimits.Deterministic()).Keys)
            Assert(verdict.Result == Linearizability.Linearizable,
                $"key {key} is not linearizable: {(verdict.Violation is { } violation ? Explanation.Of(key, violation) : verdict.Result)}");
    }

    private void RunUntil(long time)
    {
        while (Step(time))
        {
        }
    }

    private bool Step(long until)
    {
        var happened = _cluster.Step(until);
        if (_cluster.Problem is { } problem)
            throw new SimulationViolationException($"a client failed: {problem}");
        return happened;
    }
}
