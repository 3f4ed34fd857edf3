using RaftKv.Consensus.Tenants;
using RaftKv.Engine.State;
using RaftKv.Hosting;
using RaftKv.Hosting.Ports;
using RaftKv.Hosting.Remote;
using RaftKv.Hosting.Tenants;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Clients;
using RaftKv.Tests.Jepsenish.Simulation.Machines;

namespace RaftKv.Tests.Jepsenish.Simulation.Remote;

/// <summary>The machines of a run's clients without data, and the real <see cref="ClientPort"/> of each node that they have reached.</summary>
internal sealed class ClientNetwork(Cluster cluster)
{
    public const string Token = "the-token-of-the-administrator";

    private readonly Dictionary<Process, ClientPort> _ports = [];

    /// <summary>Empty unless the run has <see cref="WorkloadKinds.Remote"/>.</summary>
    public IReadOnlyList<ClientMachine> Machines { get; } =
        cluster.Options.Workloads.HasFlag(WorkloadKinds.Remote) ? [new(cluster, 1), new(cluster, 2)] : [];

    /// <summary>True after the end of all faults.</summary>
    public bool IsMended { get; set; }

    /// <summary>Returns the machine of a workload's client; null for those that stay with their nodes, and use the same keys.</summary>
    public ClientMachine? MachineOf(int client) => Machines.Count == 0 ? null
        : Randomness.Fork(cluster.Options.Seed, "machine", (ulong)client).Pick<ClientMachine?>([null, .. Machines, .. Machines]);

    public ClientPort PortOf(Process process) => _ports.TryGetValue(process, out var port) ? port : _ports[process] = Open(process);

    private ClientPort Open(Process process)
    {
        var executor = new SimulatedExecutor(process);
        var catalogue = new Catalogue(executor, TimeSpan.FromSeconds(2));
        var clients = new TenantClients(catalogue, CommandLimits.Default, null) { Routers = process.Routers };
        var tenants = new TenantParts(catalogue, clients, static () => null, audit: null);
        var tokens = new AdministratorToken(Token);
        return new ClientPort(process.Node.Runtime, tenants)
        {
            Identity = () => process.Node.Own.Current,
            Limiters = new TenantLimiters(process.Clock),
            Tokens = tokens,
            TokenUses = new TokenUses(tenants.Tokens, tokens, logger: new DefectLogger(cluster)),
            Logins = new LoginLimiter(catalogue.Clock),
            Log = new PortLog(new DefectLogger(cluster), executor),
        };
    }
}
