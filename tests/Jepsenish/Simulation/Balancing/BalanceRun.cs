using RaftKv.Consensus.Tenants.Balancing;
using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Tenants;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Backup;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Disasters;
using RaftKv.Tests.Jepsenish.Simulation.Whole;
using Xunit;
using static RaftKv.Tests.Jepsenish.Simulation.Disasters.Pacing;

namespace RaftKv.Tests.Jepsenish.Simulation.Balancing;

/// <summary>
/// Makes tenants busy until the cluster moves or splits one, and strikes at that moment: with kills, the loss of a zone, a backup, a rollback
/// or an operator's own move. Every third cluster begins at the feature level of version 0.5, with tenants that only the ring has placed.
/// </summary>
internal sealed class BalanceRun : IWholeRun
{
    private const int Rounds = 4;
    private const string Pinned = "t0", Splittable = "t1";

    private static readonly BalanceLimits Limits = new() { Interval = TimeSpan.FromSeconds(1), QuietWork = 10 * 4096 };

    private readonly Simulator _simulator;
    private readonly Findings _findings;
    private readonly MemoryObjects _bucket = new();
    private readonly List<(string Place, Dictionary<TenantHistory, Moment> Moments)> _backups = [];
    private readonly TenantHistory[] _tenants;
    private readonly bool _isUpgraded;
    private readonly int _groups;

    // The product does not draw from it, so a seed keeps its steps when the product changes.
    private readonly Random _plan;
    private List<SimulatedNode> _nodes = [];
    private string[] _busy = [];

    public BalanceRun(ulong seed)
    {
        _simulator = new Simulator(seed);
        _plan = new Random((int)Randomness.Fork(seed, "plan").Next());
        Trace = new RunTrace(_simulator.Scheduler);
        _findings = new Findings(Trace);
        (_groups, _isUpgraded) = (_plan.Next(3, 5), seed % 3 == 0);
        _tenants = [.. Enumerable.Range(0, 9).Select(i => new TenantHistory($"t{i}", _simulator.Scheduler, _findings))];
    }

    public enum Strike
    {
        KillPlanner,
        KillNode,
        LoseZone,
        RestartAll,
        Backup,
        Rollback,
        OperatorMove,
    }

    public RunTrace Trace { get; }

    public ulong Hash => _simulator.Scheduler.Hash;

    /// <summary>The strikes that have met an automatic move or split.</summary>
    public List<Strike> Strikes { get; } = [];

    private RaftKvNode AnyNode => Ambient.Random.Pick(_nodes).Node;

    public Task RunAsync() => _findings.JudgeAsync(_simulator.RunAsync(async () =>
    {
        await FoundAsync();
        var group = (await AnyNode.Tenants.DescribeAsync(Pinned)).Groups[0];
        await AnyNode.Tenants.MoveAsync(Pinned, 0, group);
        await CallDuringAsync(BackUpAsync());
        if (_isUpgraded)
            await CallDuringAsync(UpgradeAsync());
        for (var i = 0; i < Rounds; i++)
        {
            await CallDuringAsync(StrikeAsync(_plan.Pick(Enum.GetValues<Strike>())));
            await Task.WhenAll(_tenants.Select(t => RepeatAsync($"tenant {t.Name}", () => t.CheckAsync(AnyNode.Tenants.Open(t.Name)))));
        }

        Assert.Equal([group], (await AnyNode.Tenants.DescribeAsync(Pinned)).Groups);
        await Wait.UntilAsync(IsSpreadAsync, "the partitions of each tenant are in different groups");
        await CheckBackupAsync();
    }));

    private static bool IsAction(string line) =>
        line.Contains(" moves from group ", StringComparison.Ordinal) || line.Contains(" is split into ", StringComparison.Ordinal);

    private async Task FoundAsync()
    {
        List<RaftKvMember> members = [.. Enumerable.Range(1, _plan.Pick([3, 5])).Select(i => new RaftKvMember($"n{i}", $"n{i}.invalid:7001"))];
        _nodes = [.. members.Select((member, i) => new SimulatedNode(_simulator, OptionsOf(member.Name, i), Trace.LoggersOf(member.Name)))];
        await Task.WhenAll(_nodes.Select(node => node.StartAsync()));
        await Task.WhenAll(_nodes.Select(node => node.Node.FirstReady));
        for (var i = 0; i < _tenants.Length; i++)
            await AnyNode.Tenants.CreateAsync($"t{i}", new() { Partitions = i < 7 ? 1 : _plan.Next(2, 4), MaxPartitions = i == 1 ? 3 : 0 });

        RaftKvOptions OptionsOf(string name, int index) => new()
        {
            NodeName = name, DataDirectory = $"/{name}", Members = members, Groups = _groups, Zone = $"z{index % 3}", Balancing = Limits,
            Shards = Ambient.Random.Next(1, 3), LogSegmentBytes = 1 << 20, MemoryBytes = 256 << 20, BackupStores = { _bucket.Store },
            FoundingLevel = _isUpgraded ? BalanceLimits.Level - 1 : null, ManualUpgrade = _isUpgraded,
        };
    }

    /// <summary>A node of version 0.5 would move a placed partition back, so none may be placed before the level rises.</summary>
    private async Task UpgradeAsync()
    {
        _findings.Begin("upgrade");
        _busy = await ChooseNeighboursAsync();
        await SleepAsync(8_000, 9_000);
        Assert.DoesNotContain(Trace.Lines, IsAction);
        foreach (var tenant in _tenants)
            Assert.DoesNotContain((await AnyNode.Parts.Catalogue.FindTenantAsync(tenant.Name, default))!.Partitions, p => p.IsPlaced);
        await AnyNode.Members.UpgradeAsync();
    }

    private async Task StrikeAsync(Strike strike)
    {
        _findings.Begin($"{strike}");
        _busy = _plan.OneIn(4) ? [Splittable] : await ChooseNeighboursAsync();
        var (seen, began) = (Trace.Lines.Count, Ambient.Time.GetTimestamp());
        // The busy tenants can be in balance already.
        for (; !Trace.Lines.Skip(seen).Any(IsAction) && Ambient.Time.GetElapsedTime(began).TotalSeconds < 12; await SleepAsync(1, 10))
            seen = Trace.Lines.Count;
        var action = Trace.Lines.Skip(seen).FirstOrDefault(IsAction);
        if (action is not null)
            Strikes.Add(strike);
        var tenant = Array.Find(_tenants, t => action?.Contains($"tenant {t.Name} ", StringComparison.Ordinal) is true) ?? _tenants[2];
        await SleepAsync(0, Ambient.Random.Pick([10, 150, 300]));
        var zone = Ambient.Random.Pick(_nodes).Options.Zone;
        await (strike switch
        {
            Strike.KillPlanner => RestartAsync(_nodes.FindAll(node => node.Node.Runtime.Meta.Leader == node.Node.Running.Number)),
            Strike.KillNode => RestartAsync([Ambient.Random.Pick(_nodes)]),
            Strike.LoseZone => RestartAsync(_nodes.FindAll(node => node.Options.Zone == zone)),
            Strike.RestartAll => RestartAsync(_nodes),
            Strike.Backup => BackUpAsync(),
            Strike.Rollback => RollBackAsync(tenant),
            _ => MoveAsync(tenant.Name),
        });
    }

    /// <summary>Returns the tenants of the group that has the most.</summary>
    private async Task<string[]> ChooseNeighboursAsync()
    {
        List<TenantDescription> all = [];
        await RepeatAsync("the list of tenants", async () => all = await AnyNode.Tenants.ListAsync().Skip(1).ToListAsync());
        return [.. all.Where(t => t.Groups.Count == 1).GroupBy(t => t.Groups[0], t => t.Name).MaxBy(group => group.Count())!];
    }

    private async Task RestartAsync(List<SimulatedNode> nodes)
    {
        Trace.Add($"fault: kills {string.Join(' ', nodes.Select(node => node.Name))}");
        await Task.WhenAll(nodes.Select(node => node.KillAsync()));
        await SleepAsync(10, 3_000);
        await Task.WhenAll(nodes.Select(node => node.StartAsync()));
        await Task.WhenAll(nodes.Select(node => node.Node.FirstReady)).WithPatience();
    }

    private async Task BackUpAsync()
    {
        var (place, began) = ($"s3://bucket/backup{_backups.Count}", _simulator.Scheduler.Now);
        await AnyNode.BackupAsync(place);
        _backups.Add((place, _tenants.ToDictionary(tenant => tenant, tenant => tenant.Capture(began))));
    }

    private async Task RollBackAsync(TenantHistory tenant)
    {
        var ((place, moments), began) = (_backups[^1], _simulator.Scheduler.Now);
        Trace.Add($"operator: rolls {tenant.Name} back to {place}");
        await AnyNode.RestoreAsync(place, new() { Tenants = [tenant.Name], Replace = true }).WithPatience();
        tenant.OnRolledBack(moments[tenant], began);
    }

    /// <summary>The operator's move must win against the cluster's.</summary>
    private async Task MoveAsync(string tenant)
    {
        if (tenant == Splittable || (await AnyNode.Tenants.DescribeAsync(tenant)).Groups.Count > 1)
            return;
        var group = (uint)Ambient.Random.Next(_groups) + 1;
        Trace.Add($"operator: moves {tenant} to group {group}");
        // A move that has passed its commit point asks for a second request.
        if (await Record.ExceptionAsync(() => AnyNode.Tenants.MoveAsync(tenant, 0, group)) is GroupChangeException)
            await Wait.UntilAsync(async () => !await AnyNode.Tenants.ListMovesAsync().AnyAsync(move => move.Tenant == tenant));
        await AnyNode.Tenants.MoveAsync(tenant, 0, group).WithPatience();
        await SleepAsync(7_000, 8_000);
        Assert.Equal([group], (await AnyNode.Tenants.DescribeAsync(tenant)).Groups);
    }

    private async Task<bool> IsSpreadAsync()
    {
        await SleepAsync(500, 600);
        return await AnyNode.Tenants.ListAsync()
            .AllAsync(t => t.Groups.Distinct().Count() == t.Settings.Partitions && t.Groups.Count <= (t.Name is Splittable or "t7" or "t8" ? 3 : 1));
    }

    /// <summary>The last backup can have met a move.</summary>
    private async Task CheckBackupAsync()
    {
        foreach (var tenant in _backups.Count > 1 ? _tenants : [])
        {
            await RollBackAsync(tenant);
            await tenant.CheckAsync(AnyNode.Tenants.Open(tenant.Name));
        }
    }

    private Task CallDuringAsync(Task step) => Task.WhenAll(step, WriteAsync(step), BurdenAsync(step));

    private async Task WriteAsync(Task until)
    {
        for (; !until.IsCompleted; await SleepAsync(1, 60))
        {
            var name = _busy is [] || Ambient.Random.OneIn(4) ? Ambient.Random.Pick(_tenants).Name : Ambient.Random.Pick(_busy);
            var tenant = Array.Find(_tenants, t => t.Name == name)!;
            await TryAsync(() => tenant.WriteAsync(AnyNode.Tenants.Open(name), "a node", Ambient.Random.Pick([1, 3])));
        }
    }

    private async Task BurdenAsync(Task until)
    {
        for (; !until.IsCompleted; await SleepAsync(60, 100))
        {
            var node = AnyNode;
            await Task.WhenAll(Enumerable.Range(0, _busy is [] ? 0 : 24).Select(_ =>
                TryAsync(() => node.Tenants.Open(Ambient.Random.Pick(_busy)).PutAsync($"load{Ambient.Random.Next(100)}", "").AsTask())));
        }
    }
}
