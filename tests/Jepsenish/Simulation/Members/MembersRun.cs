using RaftKv.Consensus.Groups.Node;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Disasters;
using RaftKv.Tests.Jepsenish.Simulation.Whole;
using static RaftKv.Tests.Jepsenish.Simulation.Disasters.Pacing;

namespace RaftKv.Tests.Jepsenish.Simulation.Members;

/// <summary>A drawn sequence of late mounts, lost disks, absences and full disks. Callers run during each step, and the checks follow it.</summary>
internal sealed class MembersRun : IWholeRun
{
    private const int DrawnSteps = 4;

    // More than there are groups, so two of them share one.
    private static readonly string[] Tenants = ["t0", "t1", "t2", "t3"];

    // A power cut has the most variants.
    private static readonly Incident[] Choices = [.. Enum.GetValues<Incident>(), Incident.PowerCut, Incident.PowerCut];

    private readonly Simulator _simulator;
    private readonly Findings _findings;
    private readonly Fleet _fleet;
    private readonly Operator _operator;
    private readonly SecondClusters _secondClusters;
    private readonly Incidents _incidents;
    private readonly Visitors _visitors;
    private readonly List<TenantHistory> _tenants;
    private readonly Incident[] _drawn;

    // The product does not draw from it, so a seed keeps its steps when the product changes.
    private readonly Random _plan;

    public MembersRun(ulong seed)
    {
        _simulator = new Simulator(seed) { MaxTime = 1_200 * SimulatedTime.Second };
        _plan = new Random((int)Randomness.Fork(seed, "plan").Next());
        Trace = new RunTrace(_simulator.Scheduler) { IsExpected = IsReasonToExit };
        _findings = new Findings(Trace);
        _fleet = new Fleet(_simulator, Trace, _findings, _plan);
        _drawn = [.. Enumerable.Range(0, DrawnSteps).Select(_ => _plan.Pick(Choices))];
        _operator = new Operator(_fleet, _simulator.Scheduler, Trace, _findings);
        _secondClusters = new SecondClusters(_fleet, _simulator.Scheduler, _findings);
        _incidents = new Incidents(_fleet, _operator, _secondClusters, new FillingDisks(_fleet, Trace, _findings), Trace, _plan);
        _tenants = [new TenantHistory("default", _simulator.Scheduler, _findings)];
        _visitors = new Visitors(_fleet, _secondClusters, _tenants);
        var lives = new MemberLives(_fleet, _simulator.Scheduler, _findings);
        _fleet.Started += lives.OnStarted;
        _fleet.Started += _secondClusters.OnStarted;
        _fleet.Ending += lives.OnEnding;
    }

    public RunTrace Trace { get; }

    public ulong Hash => _simulator.Scheduler.Hash;

    public Founding Founding => _fleet.Founding;

    public int Size => _fleet.Computers.Count;

    /// <summary>The steps that were carried out.</summary>
    public List<Incident> Steps { get; } = [];

    public Task RunAsync() => _findings.JudgeAsync(_simulator.RunAsync(async () =>
    {
        await TakeAsync($"founding of {_fleet}", _incidents.FoundAsync);
        foreach (var name in Tenants)
        {
            await _fleet.AnyNode.Tenants.CreateAsync(name, new() { Partitions = 1 });
            _tenants.Add(new TenantHistory(name, _simulator.Scheduler, _findings));
        }

        foreach (var incident in _drawn)
            await TakeAsync($"{incident}", async () => Steps.AddRange(await _incidents.TryCarryOutAsync(incident) ? [incident] : []));

        // Only a start shows what the disks have.
        await TakeAsync("last restart", _incidents.RestartAllAsync);
        await Task.WhenAll(_fleet.Computers.Select(computer => computer.SwitchOffAsync(kills: true)));
    }));

    /// <summary>A node that stops itself logs an exception that was never thrown. <see cref="MemberLives"/> judges whether it may stop.</summary>
    private static bool IsReasonToExit(Exception logged) =>
        logged is InvalidOperationException { StackTrace: null } || logged.Message == DataDirectory.DescribeRemoval(Fleet.DataPath);

    private async Task TakeAsync(string name, Func<Task> step)
    {
        _findings.Begin(name);
        var keepsJoin = _plan.OneIn(3);
        var first = _fleet.Computers[0].Options;
        var usualJoin = first.Join;
        await _visitors.RunDuringAsync(CarryOutAsync());
        await Task.WhenAll(_tenants.Select(t => RepeatAsync($"tenant {t.Name}", () => t.CheckAsync(_fleet.AnyNode.Tenants.Open(t.Name)))));
        // A tool for configurations often undoes an operator's change.
        if (!keepsJoin)
            first.Join = usualJoin;
        if (!_secondClusters.AreAllFoundersEmpty)
            return;
        Trace.Add("operator: deletes the directories beneath the mounts");
        foreach (var computer in _fleet.Computers)
            computer.EmptyBeneath();
        _secondClusters.AreAllFoundersEmpty = false;

        async Task CarryOutAsync()
        {
            await SleepAsync(0, 1_000);
            await step();
            await _operator.HealAsync();
        }
    }
}
