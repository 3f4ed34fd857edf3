using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Placement;
using RaftKv.Engine;
using RaftKv.Engine.State;
using RaftKv.Hosting;
using RaftKv.Hosting.Audit;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Tenants;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Clients;

namespace RaftKv.Tests.Jepsenish.Simulation.Machines;

/// <summary>Connects the real keepers of groups, members and placement to a process, as <see cref="RunningNode"/> does.</summary>
#pragma warning disable CA1001 // the timer ends with the process
internal sealed class ProcessKeepers : INodeOwner
#pragma warning restore CA1001
{
    private readonly Process _process;
    private readonly KeeperLoop _loop;
    private readonly RoundTimer _timer;

    public ProcessKeepers(Process process)
    {
        _process = process;
        var (node, cluster) = (process.Node, process.Cluster);
        var options = new RaftKvOptions { Members = cluster.AddressBook(process.Machine) };
        var logger = NodeLog.Create(cluster.Story.LoggersOf(process.Machine));
        var link = new NodeLink(process.Simulator);
        link.Connect(node);
        var catalogue = new Catalogue(new SimulatedExecutor(process), TimeSpan.FromSeconds(2));
        var audit = new AuditTrail(catalogue, process.Name, CancellationToken.None);
        var tenants = new TenantParts(catalogue, new TenantClients(catalogue, CommandLimits.Default, limiters: null), link.FindRing, audit);
        Members = new MemberDirectory(catalogue, link, options, audit, new ClientContext(process.Simulator));
        Groups = new GroupCatalogue(catalogue, link, Members, tenants, options.ReplicationFactor, audit);
        List<IKeeper> keepers = [new LateKeeper(process, new GroupKeeper(Groups, node, process.Routers, logger))];
        // Scripts change members and replicas themselves, and these keepers would undo that.
        if (cluster.Places.AreMoved)
        {
            var membership = new MembershipKeeper(Members, node, options, logger);
            var absences = new AbsenceKeeper(node.Runtime);
            var placement = new PlacementKeeper(Groups, membership, absences, node, options.ReplaceLostNodesAfter, logger) { ShouldPlan = false };
            keepers.AddRange(membership, absences, placement);
        }

        _loop = new KeeperLoop(keepers, static () => [], Task.Run, OnDefect, CancellationToken.None);
        _timer = new RoundTimer(process.Simulator, RunRound);
    }

    public MemberDirectory Members { get; }

    public GroupCatalogue Groups { get; }

    public void Start()
    {
        _process.Node.Runtime.Owner = this;
        OnCatalogueChanged();
        _timer.Start();
    }

    /// <summary>Starts the keepers that are due. Call it in an event of the process.</summary>
    public void RunRound()
    {
        var (runtime, cluster) = (_process.Node.Runtime, _process.Cluster);
        var isMissed = _loop.RunRound(runtime.Now, runtime.Meta.AppliedIndex, runtime.Meta.Leader == _process.Number);
        // The faults last for seconds only. So a failed step is repeated soon, as on a node whose readiness is not stable.
        if (isMissed || cluster.Places.AreMoved || cluster.Options.MovesPartitions)
            _timer.RunSoon();
    }

    /// <summary>Proposes a group's next change twice, beside the keeper. That waits for each change, so its own never overlap.</summary>
    public void ChangeAtOnce(uint group)
    {
        RunRound();
        var runtime = _process.Node.Runtime;
        if (runtime.Meta.IsLeaderReachable && runtime.Groups.Find(group) is { } planned && _process.Replica(group)?.View is { } view
            && !ReplicaPlacement.IsHeldBy(view.Configuration, planned.Replicas)
            && ReplicaPlacement.NextChange(view.Configuration, planned.Replicas, _process.Number, runtime.IsConnected, runtime.Groups.Layout)
                is [_, ..] steps)
            _ = Task.WhenAll(runtime.ChangeReplicasAsync(group, steps), runtime.ChangeReplicasAsync(group, steps));
    }

    public void OnCatalogueChanged()
    {
        _timer.RunSoon();
        _process.After(0, () => _process.Cluster.Places.Observe(_process));
    }

    public void OnHealthChanged() => _timer.RunSoon();

    private void OnDefect(Exception defect)
    {
        if (defect is not SimulatedCrashException)
            _process.Cluster.Problem ??= new SimulationViolationException($"a keeper of node {_process.Number} fails: {defect}");
    }

    /// <summary>Delays some runs of a keeper during the faults, and all runs while its machine is <see cref="GroupPlaces.Uninformed"/>.</summary>
    private sealed class LateKeeper(Process process, IKeeper keeper) : IKeeper
    {
        private readonly SeededRandom _random =
            Randomness.Fork(process.Cluster.Options.Seed, "groups", (process.Number << 32) | (uint)process.Machine.Starts);

        public bool IsDue(KeeperRound round) => keeper.IsDue(round);

        public async Task ReconcileAsync(KeeperRound round, CancellationToken cancellationToken)
        {
            if (!process.Cluster.Remote.IsMended && _random.Chance(200))
                await DelayAsync(400);
            while (process.Machine == process.Cluster.Places.Uninformed)
                await DelayAsync(50);
            await keeper.ReconcileAsync(round, cancellationToken);

            Task DelayAsync(int atMost) => process.Simulator.DelayAsync(TimeSpan.FromMilliseconds(_random.Between(1, atMost)), cancellationToken);
        }
    }
}
