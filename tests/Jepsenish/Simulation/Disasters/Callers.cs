using RaftKv.Consensus.Groups.Clock;
using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Testing;
using static RaftKv.Tests.Jepsenish.Simulation.Disasters.Pacing;

namespace RaftKv.Tests.Jepsenish.Simulation.Disasters;

/// <summary>
/// The applications of a run: callers in the nodes, a busy client without data, and idle ones. A client keeps its sessions through every
/// event, until it learns that its cluster was replaced.
/// </summary>
internal sealed class Callers(Site site, IReadOnlyList<TenantHistory> tenants) : IDisposable
{
    private List<RaftKvClient> _idle = [];
    private RaftKvClient? _busy;
    private int _clients;

    /// <summary>Sends requests until a task has ended, and waits for their answers.</summary>
    public Task RunDuringAsync(Task task) => Task.WhenAll(
        task,
        CallAsync(task, "a node", name => site.IsOpen ? site.AnyNode.Tenants.Open(name) : null),
        CallAsync(task, "a node", name => site.IsOpen ? site.AnyNode.Tenants.Open(name) : null),
        CallAsync(task, "the busy client", name => GetBusyClient().Tenants.Open(name)));

    /// <summary>
    /// Lets new clients write, and then the idle ones, whose place they take. If a session's number is given twice, an idle client gets the
    /// stored answer of a new one.
    /// </summary>
    public async Task ReplaceIdleClientsAsync()
    {
        var earlier = _idle;
        _idle = [Connect(), Connect(), Connect()];
        await Task.WhenAll(_idle.Select(client => WriteAsync(client, "a new client", Ambient.Random.Next(1, 3))));
        await Task.WhenAll(earlier.Select(client => WriteAsync(client, "an idle client", 1)));
        earlier.ForEach(client => client.Dispose());
    }

    /// <summary>Checks that each tenant works, and judges its data, its numbers and its locks.</summary>
    public Task CheckAsync() => Task.WhenAll(tenants.Select(history => RepeatAsync($"tenant {history.Name}", async () =>
    {
        var tenant = site.AnyNode.Tenants.Open(history.Name);
        await history.WriteAsync(GetBusyClient().Tenants.Open(history.Name), "the busy client", keys: 8);
        for (var slot = 0; slot < TenantFences.Slots; slot++)
            await Task.WhenAll(history.Fences.TakeRevisionAsync(tenant, slot), history.Fences.TakeTokenAsync(tenant, slot));
        await history.Fences.HoldAsync(tenant);
        await history.Fences.CheckHoldersAsync(tenant);
        await history.CheckAsync(tenant);
    })));

    public void Dispose()
    {
        _busy?.Dispose();
        _idle.ForEach(client => client.Dispose());
    }

    private Task WriteAsync(RaftKvClient client, string caller, int count) => Task.WhenAll(tenants.Select(history => RepeatAsync(caller, async () =>
    {
        for (var i = 0; i < count && !client.Executor.Describe().IsReplaced; i++)
            await history.WriteAsync(client.Tenants.Open(history.Name), caller, keys: 1);
    })));

    private async Task CallAsync(Task until, string caller, Func<string, Tenant?> open)
    {
        for (; !until.IsCompleted; await SleepAsync(1, 100))
        {
            var (history, slot) = (Ambient.Random.Pick(tenants), Ambient.Random.Next(TenantFences.Slots));
            if (open(history.Name) is not { } tenant)
                continue;
            await TryAsync(() => Ambient.Random.Next(5) switch
            {
                0 => history.Fences.TakeRevisionAsync(tenant, slot),
                1 => history.Fences.TakeTokenAsync(tenant, slot),
                2 => history.WriteAsync(tenant, caller, keys: 1),
                _ => history.WriteAsync(tenant, caller, keys: 3),
            });
        }
    }

    private RaftKvClient GetBusyClient()
    {
        if (_busy is not null && !_busy.Executor.Describe().IsReplaced)
            return _busy;
        _busy?.Dispose();
        return _busy = Connect();
    }

    private RaftKvClient Connect()
    {
        var options = new RaftKvClientOptions { Name = $"c{++_clients}", Addresses = "memory", Token = TestDialler.AdministratorToken };
        return new RaftKvClient(options.CheckAndCopy(), null, site, MonotonicClock.Current, new());
    }
}
