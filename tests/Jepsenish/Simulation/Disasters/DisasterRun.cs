using RaftKv.Engine.State.Partitions;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Whole;

namespace RaftKv.Tests.Jepsenish.Simulation.Disasters;

/// <summary>A drawn sequence of disasters and of the procedures after them. Callers run during each step, and the checks follow it.</summary>
internal sealed class DisasterRun : IWholeRun
{
    private const int DrawnSteps = 6;

    private static readonly string[] Tenants = ["default", "single", "spread"];

    // A recovery has the most variants.
    private static readonly Step[] Choices =
        [.. Enum.GetValues<Step>().Where(step => step <= Step.Return), Step.Recover, Step.Recover, Step.Rollback, Step.Return];

    private static readonly Step[] Recoveries = [Step.Recover, Step.RecoverEarlier, Step.Abandon, Step.Abandon];

    private readonly Simulator _simulator;
    private readonly Findings _findings;
    private readonly Site _site;
    private readonly TenantHistory[] _tenants;
    private readonly Procedures _procedures;
    private readonly bool _givesUp;

    // The product does not draw from it, so a seed keeps its steps when the product changes.
    private readonly Random _plan;

    public DisasterRun(ulong seed)
    {
        _simulator = new Simulator(seed);
        _plan = new Random((int)Randomness.Fork(seed, "plan").Next());
        Trace = new RunTrace(_simulator.Scheduler);
        _findings = new Findings(Trace);
        _site = new Site(_simulator, Trace, founders: _plan.OneIn(5) ? 1 : 3, groups: _plan.Next(2, 4));
        _site.FoundingLevel = seed % 3 == 1 ? RevisionClock.Level - 1 : null;
        _givesUp = seed % 2 == 0;
        _tenants = [.. Tenants.Select(name => new TenantHistory(name, _simulator.Scheduler, _findings))];
        _procedures = new Procedures(_simulator, Trace, _site, _tenants, _plan);
    }

    public RunTrace Trace { get; }

    public ulong Hash => _simulator.Scheduler.Hash;

    /// <summary>The steps that have begun.</summary>
    public List<Step> Steps { get; } = [];

    public Task RunAsync() => _findings.JudgeAsync(_simulator.RunAsync(TakeStepsAsync));

    private async Task TakeStepsAsync()
    {
        using var callers = new Callers(_site, _tenants);
        await _procedures.FoundAsync();
        await callers.RunDuringAsync(ServeAsync(callers));
        await CheckAsync(callers);
        for (var i = 0; i < DrawnSteps; i++)
            await TakeAsync(_plan.Pick(Choices), callers);
        if (_plan.OneIn(2))
            await TakeLivesAsync(callers);
        // Each later disaster would need a floor too.
        if (_plan.OneIn(4))
            await TakeAsync(Step.RecoverAhead, callers);
        else if (_givesUp)
            await TakeAsync(Step.GiveUp, callers);
        await _site.SwitchOffAsync(_ => true);
        await _site.EndAsync(kills: true);
        if (!_plan.OneIn(4))
            return;
        Steps.Add(Step.Overflow);
        _findings.Begin($"{Step.Overflow}");
        await new Overflow(_simulator, Trace, _plan).RunAsync();
    }

    /// <summary>Recovers the cluster a few times. Each of its lives writes to the archive, which is restored in the end.</summary>
    private async Task TakeLivesAsync(Callers callers)
    {
        for (var left = _plan.Next(1, 3); left > 0; left--)
        {
            await _procedures.ArchiveAsync();
            await TakeAsync(_plan.Pick(Recoveries), callers);
        }

        await TakeAsync(Step.RestoreNewest, callers);
    }

    private async Task TakeAsync(Step step, Callers callers)
    {
        while (_procedures.FindPrerequisite(step) is { } earlier)
            await TakeAsync(earlier, callers);
        Steps.Add(step);
        _findings.Begin($"{step}");
        await callers.RunDuringAsync(CarryOutAsync());
        await CheckAsync(callers);

        async Task CarryOutAsync()
        {
            await Pacing.SleepAsync(0, 300);
            await _procedures.CarryOutAsync(step);
            await ServeAsync(callers);
        }
    }

    private async Task ServeAsync(Callers callers)
    {
        _site.IsOpen = true;
        await callers.ReplaceIdleClientsAsync();
        await Pacing.SleepAsync(50, 300);
    }

    private async Task CheckAsync(Callers callers)
    {
        await callers.CheckAsync();
        await _procedures.AwaitReplicasAsync();
    }
}
