using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Histories;
using RaftKv.Tests.Jepsenish.Simulation.Clients;
using RaftKv.Tests.Jepsenish.Simulation.Faults;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Order;

/// <summary>
/// A short run for the order of writes. A tenant is created or restored, and then goes through a few moves, splits and rollbacks, while an
/// <see cref="OrderCaller"/> on each node, or in each client without data, sends a steady stream of writes.
/// </summary>
internal sealed class OrderScenario
{
    /// <summary>Number of a stream that gives clients without data to none of the seeds that were kept for callers in nodes.</summary>
    private const ulong RemoteStream = 8;

    // LossyNetwork is absent: it reorders frames within a connection, which ITransport excludes. Corrupted bytes break the connection.
    private static readonly FaultKind[] FaultKinds =
    [
        FaultKind.Kill, FaultKind.PowerCut, FaultKind.Stop, FaultKind.Pause, FaultKind.Partition, FaultKind.Isolate, FaultKind.CutOneWay,
        FaultKind.SlowLink, FaultKind.CorruptingNetwork, FaultKind.ResetLinks, FaultKind.SlowDisk, FaultKind.Transfer,
    ];

    private readonly Cluster _cluster;
    private readonly SeededRandom _random;
    private readonly Transition _origin;
    private bool _isSending;
    private bool _hasEnded;

    public OrderScenario(Cluster cluster)
    {
        _cluster = cluster;
        _random = Randomness.Fork(cluster.Options.Seed, "order");
        _origin = _random.Pick([Transition.Creation, Transition.Creation, Transition.Creation, Transition.RestoreOfNew, Transition.RestoreOfDefault]);
        Tenant = _origin == Transition.RestoreOfDefault ? TenantRecord.Default : "counters";
        Callers = cluster.Remote.Machines is [_, ..] remote
            ? [.. remote.Select(m => new OrderCaller(cluster, m.Home, Tenant, (int)m.Number) { Remote = m })]
            : [.. cluster.Machines.Select(m => new OrderCaller(cluster, m, Tenant, (int)m.Number))];
    }

    public string Tenant { get; }

    public IReadOnlyList<OrderCaller> Callers { get; }

    /// <summary>The steps that have begun.</summary>
    public List<Transition> Steps { get; } = [];

    /// <summary>Derives the options of a seed. Even seeds have faults, whose times count from the first elections.</summary>
    public static SimulationOptions Draw(ulong seed)
    {
        var random = Randomness.Fork(seed, "order options");
        var nodes = random.Pick([3, 3, 3, 4]);
        var faults = Enumerable.Range(0, seed % 2 == 0 ? random.Between(1, 5) : 0).Select(_ => new PlannedFault(
            random.Time(0, Second), random.Pick(FaultKinds), (ulong)random.Between(0, nodes), (uint)random.Between(0, 3),
            random.Time(Millisecond, 600 * Millisecond), random.Next()));
        return new SimulationOptions
        {
            Seed = seed,
            IsOrderScenario = true,
            Workloads = WorkloadKinds.Order | (Randomness.Fork(seed, "remote", RemoteStream).Chance(300) ? WorkloadKinds.Remote : 0),
            MovesPartitions = true,
            UpgradedAt = 0,
            Nodes = nodes,
            Groups = 3,
            Shards = random.Pick([1, 1, 2]),
            MaxDelay = random.Pick([300 * Microsecond, 2 * Millisecond, 4 * Millisecond]),
            SyncTime = random.Pick([500 * Microsecond, 3 * Millisecond]),
            Duration = 2 * Second,
            Faults = [.. faults.OrderBy(f => f.At)],
        };
    }

    /// <summary>Returns the transitions that no write has met in any of the runs.</summary>
    public static IReadOnlyList<Transition> FindUnreached(SimulationTally tally) =>
        [.. Enum.GetValues<Transition>().Where(t => !tally.HasOutcome($"met {t} {EventType.Ok}".ToLowerInvariant()))];

    /// <summary>Runs the steps, and then stops the callers.</summary>
    public async Task RunAsync()
    {
        var restores = new OrderTenant(_cluster, this);
        var moves = new OrderMoves(_cluster, this);
        Begin(_origin);
        var isSettled = await (_origin == Transition.Creation ? restores.CreateAsync() : restores.RestoreAsync(_origin));
        // After a failed restore, the cluster may still work on it, and would begin no move.
        for (var left = _origin == Transition.RestoreOfDefault ? 1 : _random.Between(1, 3); left > 0 && isSettled; left--)
        {
            await _cluster.Scheduler.SleepAsync(_random.Time(0, 30 * Millisecond));
            var step = _origin == Transition.RestoreOfDefault ? Transition.Rollback : _random.Pick([
                Transition.Split, Transition.Split, Transition.MoveBack, Transition.MoveBack, Transition.SecondMove, Transition.UnknownGroup,
                Transition.RemoteGroup, Transition.Rollback]);
            Begin(step);
            if (step == Transition.Rollback)
                isSettled = await restores.RestoreAsync(step);
            else
                await moves.RunAsync(step);
        }

        await _cluster.Scheduler.SleepAsync(50 * Millisecond);
        _hasEnded = true;
    }

    /// <summary>Starts the streams of writes, once.</summary>
    public void StartCallers()
    {
        if (_isSending)
            return;
        _isSending = true;
        var busiest = _random.Pick(Callers);
        foreach (var caller in Callers)
            SendAgain(caller, (caller == busiest ? 8 : _random.Pick([20, 60, 200])) * Millisecond);
    }

    /// <summary>Counts a transition if writes have met it.</summary>
    public void Count(Transition transition, bool isMet)
    {
        if (!isMet)
            return;
        _cluster.History.Count($"met {transition}", EventType.Ok);
        _cluster.Story.Tell($"order: writes meet {transition}");
    }

    private void Begin(Transition step)
    {
        Steps.Add(step);
        _cluster.Story.Tell($"order: step {step} begins");
    }

    private void SendAgain(OrderCaller caller, long longestPause) => _cluster.Scheduler.After(_random.Time(1, longestPause), () =>
    {
        if (_hasEnded)
            return;
        caller.Send();
        SendAgain(caller, longestPause);
    });
}
