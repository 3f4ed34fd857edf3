using RaftKv.Engine;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Clients;
using RaftKv.Tests.Jepsenish.Simulation.Faults;
using RaftKv.Tests.Jepsenish.Simulation.Order;
using RaftKv.Tests.Jepsenish.Simulation.Ranges;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation;

/// <summary>
/// One run: a cluster starts, clients work, and faults happen. Then all faults except those of a minority end, and the cluster must
/// recover: leaders, replies, equal replicas. Finally the histories are checked. The run uses one thread and depends on its seed only.
/// </summary>
internal sealed class Simulation
{
    private const int RestPerMille = 100;

    private readonly Cluster _cluster;
    private readonly FaultDriver _faults;
    private readonly IReadOnlyList<IWorkload> _workloads;
    private readonly List<Client> _clients = [];
    private readonly Rebalancer _rebalancer;
    private bool _clientsStop;
    private int _clientsRunning;

    private Simulation(SimulationOptions options, TextWriter? story, CutContent? backup)
    {
        _cluster = new Cluster(options, new Story(story));
        _faults = new FaultDriver(_cluster);
        _rebalancer = new Rebalancer(_cluster);
        (WorkloadKinds Kind, Func<IWorkload> Make)[] all =
        [
            (WorkloadKinds.Registers, () => new RegisterWorkload(_cluster)), (WorkloadKinds.Bank, () => new BankWorkload(_cluster)),
            (WorkloadKinds.Lists, () => new ListWorkload(_cluster)), (WorkloadKinds.Expiry, () => new ExpiryWorkload(_cluster)),
            (WorkloadKinds.Locks, () => new LockWorkload(_cluster)), (WorkloadKinds.Watches, () => new WatchWorkload(_cluster)),
            (WorkloadKinds.Notifications, () => new NotificationWorkload(_cluster)), (WorkloadKinds.Tenants, () => new TenantWorkload(_cluster)),
            (WorkloadKinds.Cuts, () => new CutWorkload(_cluster)), (WorkloadKinds.Restores, () => new RestoreWorkload(_cluster, backup)),
            (WorkloadKinds.Pipelines, () => new PipelineWorkload()),
            (WorkloadKinds.Hashes, () => new HashWorkload(_cluster)), (WorkloadKinds.Collections, () => new CollectionWorkload(_cluster)),
            (WorkloadKinds.Queues, () => new WorkQueueWorkload(_cluster)), (WorkloadKinds.Rollbacks, () => new RollbackWorkload(_cluster, _faults)),
            (WorkloadKinds.Order, () => new OrderWorkload(_cluster)), (WorkloadKinds.Ranges, () => new RangeWorkload(_cluster)),
        ];
        _workloads = [.. all.Where(w => options.Workloads.HasFlag(w.Kind)).Select(w => w.Make())];
    }

    private bool HasRestores => _workloads.Any(w => w is RestoreWorkload or RollbackWorkload or RangeWorkload);

    /// <summary>Runs to the end or to the first violation.</summary>
    /// <param name="options">Options of the run.</param>
    /// <param name="story">Receives a line for each event; null for none.</param>
    /// <param name="started">Called with the run's scheduler before the first event.</param>
    public static SimulationResult Run(SimulationOptions options, TextWriter? story = null, Action<Scheduler>? started = null)
    {
        SimulationResult? result = null;
        OwnThread.Run(() =>
        {
            var simulation = new Simulation(options, story, null);
            started?.Invoke(simulation._cluster.Scheduler);
            result = simulation.Run();
            simulation.Stop();
            if (result.Failure is not null || simulation._workloads.OfType<RestoreWorkload>().FirstOrDefault()?.Latest is not { } backup)
                return;
            var other = new Simulation(options.ForRestore(), story, backup);
            started?.Invoke(other._cluster.Scheduler);
            result = result.With(other.Run());
            other.Stop();
        });
        return result!;
    }

    private void Stop()
    {
        foreach (var process in _cluster.Running)
            process.StopCommands();
        foreach (var machine in _cluster.Remote.Machines)
            machine.EndProcess();
    }

    private SimulationResult Run()
    {
        string? failure = null;
        var started = System.Diagnostics.Stopwatch.GetTimestamp();
        var markers = new Dictionary<string, long>();
        using var listening = Sometimes.Listen(marker =>
        {
            System.Runtime.InteropServices.CollectionsMarshal.GetValueRefOrAddDefault(markers, marker, out _)++;
            _cluster.WallTime.OnMarker(marker);
        });
        try
        {
            _cluster.Outside.Enter(Drive);
            if (markers.ContainsKey(Sometimes.ScriptStarved))
                failure = Sometimes.ScriptStarved;
        }
        catch (SimulationViolationException e)
        {
            failure = e.Message;
        }
#pragma warning disable CA1031 // whatever it is, it is a finding, and the seed that shows it must be told
        catch (Exception e)
#pragma warning restore CA1031
        {
            failure = $"an exception that nobody expects: {e}";
        }

        return new SimulationResult
        {
            Options = _cluster.Options,
            Failure = failure,
            Hash = _cluster.Scheduler.Hash,
            Events = _cluster.Scheduler.Events,
            Time = _cluster.Scheduler.Now,
            Elapsed = System.Diagnostics.Stopwatch.GetElapsedTime(started),
            Operations = _cluster.History.Done,
            Outcomes = _cluster.History.Outcomes,
            Faults = _faults.Injected,
            Markers = markers,
            Elections = _cluster.Oracles.Elections.Elections,
            LeaseChecks = _cluster.Oracles.Leases.Checks,
        };
    }

    private void Drive()
    {
        var options = _cluster.Options;
        foreach (var machine in _cluster.Machines)
            _cluster.StartLater(machine, (long)machine.Number * Millisecond);
        if (options.IsOrderScenario)
        {
            DriveOrder();
            return;
        }

        _faults.Begin(options.Faults);
        StartClients();
        if (options.MovesPartitions)
            _cluster.Scheduler.After(Millisecond, () => Guard(_rebalancer.RunAsync()));
        RunUntil(options.Duration);
        _cluster.Remote.IsMended = true;
        _faults.Mend(options.BrokenForGood, Randomness.Fork(options.Seed, "mend"));
        new Recovery(_cluster, RunUntil).AwaitLeaders();
        new Recovery(_cluster, RunUntil).AwaitPlacement();
        _cluster.StandsSince = _cluster.Scheduler.Now;
        // Clients continue for a moment: waiting requests must end, and new ones must succeed.
        RunUntil(_cluster.Scheduler.Now + Second);
        _rebalancer.Stops = true;
        // A split is dozens of commits in a row. With delays of 100 ms they can take 30 s.
        var moveTime = Math.Max(30 * Second, 600 * options.MaxDelay);
        if (options.MovesPartitions)
            Await(() => _rebalancer.IsAtRest, moveTime, () => $"a partition does not arrive when all is mended: {_rebalancer.Doing}");
        _clientsStop = true;
        // Some clients hold a lock for a while and write again after its expected end.
        // A restore of many tenants is hundreds of requests in a row.
        var patience = (10 * options.ElectionTimeout) + ((HasRestores ? 60 : 15) * Second);
        Await(() => _clientsRunning == 0, patience, () => $"{_clientsRunning} clients still wait for an answer");
        // Short-lived keys have expired by now, whatever the nodes' clocks showed.
        RunUntil(_cluster.StandsSince + ExpiryWorkload.LongestShortLife + (2 * Second));
        if (options.Workloads.HasFlag(WorkloadKinds.Order))
            new Recovery(_cluster, RunUntil).AwaitBacklog();
        ReadEverything();
        new Recovery(_cluster, RunUntil).AwaitNoGarbage();
        new Recovery(_cluster, RunUntil).AwaitEqualReplicas();
        Await(() => Unready().FirstOrDefault() is null, 10 * Second, () => $"{Unready().First()} when all is mended");
        foreach (var workload in _workloads)
            workload.Check();
        _cluster.WallTime.Check();
    }

    private void DriveOrder()
    {
        new Recovery(_cluster, RunUntil).AwaitLeaders();
        _faults.Begin(_cluster.Options.Faults);
        var scenario = new OrderScenario(_cluster);
        var faultsEnd = _cluster.Scheduler.Now + _cluster.Options.Duration;
        var steps = scenario.RunAsync();
        Guard(steps);
        try
        {
            while (!steps.IsCompleted && _cluster.Scheduler.Now < faultsEnd)
                RunUntil(_cluster.Scheduler.Now + (10 * Millisecond));
            _cluster.Remote.IsMended = true;
            _faults.Mend(0, Randomness.Fork(_cluster.Options.Seed, "mend"));
            Await(() => steps.IsCompleted, 30 * Second, () => "order: the last step does not end when all is mended");
            // An abandoned restore ends after 15 s.
            var finished = scenario.Callers.Select(caller => caller.FinishAsync(40 * Second)).ToList();
            finished.ForEach(Guard);
            Await(() => finished.TrueForAll(task => task.IsCompleted), 60 * Second, () => "order: the callers do not end");
            OrderCaller.Check(scenario.Callers);
        }
        catch (SimulationViolationException e)
        {
            throw new SimulationViolationException($"{e.Message}\nsteps: {string.Join(", ", scenario.Steps)}");
        }
    }

    /// <summary>Describes replicas that keep their nodes from being ready although their groups serve requests.</summary>
    private IEnumerable<string> Unready() =>
        from process in _cluster.Running
        from replica in process.Replicas
        where !replica.View.IsNew && !replica.View.HasCaughtUp && replica.View.BehindSince != long.MaxValue && replica.Leader != 0
        && replica.Halt is null && Recovery.IsAvailable(_cluster, replica.Group)
        select $"node {process.Machine.Number} still applies what group {replica.Group} held when it started";

    private void StartClients()
    {
        for (var i = 1; i <= _cluster.Options.Clients; i++)
        {
            // Place two clients of each kind in a group before using the next one.
            var group = (uint)(((i - 1) / (2 * _workloads.Count) % _cluster.Options.Groups) + 1);
            var client = new Client(_cluster, i, group, _cluster.Remote.MachineOf(i));
            _clients.Add(client);
            _clientsRunning++;
            var workload = _workloads[(i - 1) % _workloads.Count];
            _cluster.Scheduler.After(i * Millisecond, () => Guard(WorkAsync(client, workload)));
        }
    }

    private async Task WorkAsync(Client client, IWorkload workload)
    {
        try
        {
            var burst = 0L;
            while (!_clientsStop)
            {
                if (_cluster.RestUntil > _cluster.Scheduler.Now)
                    await client.Sleep(_cluster.RestUntil - _cluster.Scheduler.Now);
                if (JoinsBurst(client, ref burst))
                    await client.Sleep(client.Random.Time(1, _cluster.BurstUntil - _cluster.Scheduler.Now));
                if (await client.ConnectAsync())
                    await workload.StepAsync(client);
                else
                    await client.Sleep(Math.Max(50 * Millisecond, _cluster.StoppedUntil - _cluster.Scheduler.Now));
                await client.Sleep(client.Random.Time(1, _cluster.Options.ThinkTime));
                if (_cluster.Options.IdleTime > 0 && client.Random.Chance(RestPerMille))
                    await RestAsync(client);
                if (client.Random.Chance(_cluster.Options.RoamPerMille))
                    client.Disconnect();
            }
        }
        finally
        {
            _clientsRunning--;
        }
    }

    /// <summary>
    /// Sends half of the clients to the place of an event until it ends. Clients that only read see more, because writes may wait there.
    /// Some arrive late (true): early ones may be blocked, with requests sent before other clients could write.
    /// </summary>
    private bool JoinsBurst(Client client, ref long known)
    {
        var isNew = known != _cluster.BurstUntil;
        known = _cluster.BurstUntil;
        if (_cluster.Scheduler.Now >= known)
        {
            (client.Home, client.OnlyReads) = (null, false);
            return false;
        }

        if (!isNew || _cluster.HotSpot is null || !client.Random.Chance(500))
            return false;
        (client.Home, client.OnlyReads) = (_cluster.HotSpot, client.Random.Chance(700));
        client.Disconnect();
        return client.OnlyReads && client.Random.Chance(500);
    }

    /// <summary>Pauses a client, except during events that only show with requests.</summary>
    private async Task RestAsync(Client client)
    {
        var scheduler = _cluster.Scheduler;
        for (var until = scheduler.Now + client.Random.Time(1, _cluster.Options.IdleTime);
            scheduler.Now < until && scheduler.Now >= _cluster.BurstUntil;)
            await client.Sleep(Math.Min(50 * Millisecond, until - scheduler.Now));
    }

    /// <summary>
    /// Reads every client's keys once more on every running node, and writes through every node, so that leaders must accept its forwarded
    /// writes.
    /// </summary>
    private void ReadEverything()
    {
        var done = 0;
        var readers = 0;
        foreach (var process in _cluster.Running)
        {
            for (uint group = 1; group <= _cluster.Options.Groups && _clients.Exists(c => c.Group == group); group++)
            {
                if (_cluster.Options.MovesPartitions ? !_rebalancer.IsServed(group, process) : !Recovery.IsAvailable(_cluster, group))
                    continue;
                var reader = new Client(_cluster, 10_000 + readers++, group) { Home = process.Machine.Number };
                Guard(ReadAsync(reader, () => done++));
            }
        }

        // An abandoned restore ends after 15 s.
        var patience = (HasRestores ? 300 : 30) * Second;
        Await(() => done == readers, patience, () => $"{readers - done} of {readers} readers did not come to an end when all was mended");
    }

    private async Task ReadAsync(Client reader, Action onDone)
    {
        if (!await reader.ConnectAsync())
            throw new SimulationViolationException($"node {reader.Home} takes no connection when all is mended");
        foreach (var workload in _workloads)
            await workload.FinishAsync(reader);
        await WriteAsync(reader);
        foreach (var machine in _cluster.Remote.Machines.Where(m => m.Home.Number == reader.Home))
        {
            var remote = new Client(_cluster, reader.Number, reader.Group, machine) { Home = reader.Home };
            await remote.InsistAsync("a .NET client's write", async () => await remote.AskAsync("DEL", "healed") is { IsError: false });
        }

        onDone();
    }

    /// <summary>
    /// Writes through a node. A sync that failed in the background or damaged data may stop a node only now. This is the only accepted
    /// reason for a failure, and the node must restart unless it is damaged permanently.
    /// </summary>
    private async Task WriteAsync(Client writer)
    {
        for (var stops = _cluster.StopsByThemselves; ; stops = _cluster.StopsByThemselves)
        {
            if (await writer.ConnectAsync() && await writer.AskAsync("SET", $"healed {writer.Home}", "1") is { IsError: false })
                return;
            if (_cluster.Machine(writer.Home!.Value).IsGivenUp)
                return;
            if (_cluster.StopsByThemselves == stops && _cluster.Machine(writer.Home!.Value).Process is { IsAlive: true })
                throw new SimulationViolationException(
                    $"a write through node {writer.Home} to group {writer.Group} fails when all is "
                    + $"mended{(_cluster.Options.MovesPartitions ? $": {_rebalancer.Describe(writer.Group)}" : "")}");
            await writer.Sleep(Second);
        }
    }

    private void Guard(Task task)
    {
        if (task.IsCompleted)
            Note(task);
        else
            task.GetAwaiter().UnsafeOnCompleted(() => Note(task));
    }

    private void Note(Task task)
    {
        if (task.Exception is { } e)
            _cluster.Problem ??= e.InnerException;
    }

    private void Await(Func<bool> condition, long atMost, Func<string> otherwise)
    {
        for (var until = _cluster.Scheduler.Now + atMost; !condition();)
        {
            if (_cluster.Scheduler.Now >= until)
                throw new SimulationViolationException(otherwise());
            RunUntil(Math.Min(until, _cluster.Scheduler.Now + (10 * Millisecond)));
        }
    }

    private void RunUntil(long time)
    {
        while (_cluster.Step(time))
        {
            if (_cluster.Problem is { } problem)
                throw problem is SimulationViolationException ? problem : new SimulationViolationException($"a client failed: {problem}");
        }
    }
}
