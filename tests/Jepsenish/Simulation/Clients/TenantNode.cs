using System.Globalization;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.State;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Tenants;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Simulation.Machines;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Clients;

/// <summary>
/// The real <see cref="TenantDirectory"/> and <see cref="ClusterRestore"/> of a simulated process, and the keepers that the leader of the meta
/// group has for them.
/// </summary>
internal sealed class TenantNode
{
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(2);

    private readonly Process _process;
    private readonly SimulatedExecutor _executor;
    private readonly KeeperLoop _keepers;

    public TenantNode(Process process, Func<Operation, long>? delayOf = null)
    {
        (_process, _executor) = (process, new SimulatedExecutor(process) { DelayOf = delayOf });
        Tenants = new TenantDirectory(_executor, () => GroupRing.Of(process.Node.Runtime.Groups), new CommandLimits(), Timeout);
        Catalogue = new Tenant(_executor, new FixedRoute(PartitionRoute.Catalogue), CommandLimits.Default, Timeout);
        _keepers = new KeeperLoop(
            [],
            () =>
            [
                new RestoreKeeper(Tenants.Parts.Catalogue, Tenants.Restores().Records),
                new CatalogueKeeper(Tenants.Parts.Administration) { Interval = Second },
            ],
            start: run => run(),
            onDefect: defect => process.Cluster.Problem ??= defect,
            CancellationToken.None);
        process.After(Second, RunKeepers);
    }

    public Process Process => _process;

    public TenantDirectory Tenants { get; }

    public Tenant Catalogue { get; }

    /// <summary>Runs an action on the node. Returns false if its process has ended before.</summary>
    public Task<bool> RunAsync(Func<Task> action) => _executor.RunAsync(action);

    /// <summary>Opens a tenant, or a database of one: <see cref="CutContent.NameOf"/>. The first request creates a database.</summary>
    /// <exception cref="UnknownTenantException">The tenant does not exist, as far as this node knows.</exception>
    public async Task<Tenant> OpenAsync(string name)
    {
        if (name.Split(':') is not [var tenant, var database])
            return Tenants.Open(name);
        var id = tenant == TenantRecord.Default ? 0
            : (await Tenants.ReadLocalRecordAsync(tenant, default))?.Id ?? throw new UnknownTenantException(tenant);
        return new Tenant(
            _executor, Tenants.RoutesOfDatabase(tenant, id, int.Parse(database, CultureInfo.InvariantCulture)), CommandLimits.Default, Timeout);
    }

    /// <summary>Restores a backup. Returns false if the process has ended before.</summary>
    public Task<bool> RestoreAsync(byte[] backup, RestoreOptions options) => RunAsync(() =>
        new ClusterRestore(_executor, Tenants.Parts, Timeout) { Patience = TimeSpan.FromSeconds(4) }
            .RunAsync(new MemoryStream(backup), options, CancellationToken.None));

    private void RunKeepers()
    {
        _keepers.RunRound(_executor.Now, _process.Node.Runtime.Meta.AppliedIndex, _process.Leads(NodeConfiguration.MetaGroup));
        _process.After(Second, RunKeepers);
    }
}
