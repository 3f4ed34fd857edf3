using RaftKv.Consensus.Groups;
using RaftKv.Hosting;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Machines;

namespace RaftKv.Tests.Jepsenish.Simulation.Remote;

/// <summary>One process with a real <see cref="RaftKvClient"/>.</summary>
internal sealed class ClientProcess : IProcess
{
    private readonly int _thread = Environment.CurrentManagedThreadId;
    private readonly ClientMachine _machine;
    private readonly ProcessSimulator _simulator;
    private readonly TaskCompletionSource _ended = new();

    // The tenants are kept, because the collection of their routers would make a run depend on the garbage collector.
    private readonly Dictionary<string, Tenant> _tenants = [];

    public ClientProcess(ClientMachine machine)
    {
        _machine = machine;
        _simulator = new(Cluster.Scheduler, Clock, Randomness.Fork(Cluster.Options.Seed, Name, (ulong)Cluster.Scheduler.Now), Run);
        var options = new RaftKvClientOptions { Name = Name, Token = ClientNetwork.Token, RequestTimeout = TimeSpan.FromSeconds(2) };
        Client = new RaftKvClient(options, new DefectLogger(Cluster), machine, Clock, _simulator);
    }

    public RaftKvClient Client { get; }

    public Cluster Cluster => _machine.Cluster;

    public string Name => $"w{Number}";

    public ulong Number => _machine.Number;

    public MachineClock Clock => _machine.Clock;

    public bool IsAlive { get; private set; } = true;

    public long PausedUntil { get; set; }

    public bool IsPaused => PausedUntil > Cluster.Scheduler.Now;

    public IOperationExecutor Executor => Client.Executor;

    public Tenant Open(string name) => _tenants.TryGetValue(name, out var tenant) ? tenant : _tenants[name] = Client.Tenants.Open(name);

    public IKeyRouter RouterOf(string tenant) => Open(tenant).Client.Keys;

    public void Run(Action action)
    {
        if (Environment.CurrentManagedThreadId != _thread)
            Cluster.Problem ??= new SimulationViolationException($"a client runs on the thread pool: {Environment.StackTrace}");
        else if (IsPaused)
            Cluster.Scheduler.After(PausedUntil - Cluster.Scheduler.Now, () => Run(action));
        else if (IsAlive)
            _simulator.Enter(action);
    }

    /// <summary>Runs a call in the process. Returns null if the process ends first.</summary>
    public async Task<T?> CallAsync<T>(Func<Task<T>> call)
        where T : class
    {
        while (IsPaused)
            await Cluster.Scheduler.SleepAsync(PausedUntil - Cluster.Scheduler.Now);
        if (!IsAlive)
            return null;
        Task<T> running = null!;
        _simulator.Enter(() => running = call());
        await Task.WhenAny(running, _ended.Task);
        return IsAlive ? await running : null;
    }

    /// <summary>Ends the process. Nothing that the client does from now on reaches a node or a caller.</summary>
    public void End()
    {
        IsAlive = false;
        _simulator.Enter(Client.Dispose);
        Cluster.Scheduler.After(0, _ended.SetResult);
    }
}
