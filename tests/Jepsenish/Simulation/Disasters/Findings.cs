using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Whole;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Simulation.Disasters;

/// <summary>The broken promises of a run: the first of each kind in a step. The run goes on, so that one fault does not hide another.</summary>
internal sealed class Findings(RunTrace trace)
{
    private readonly HashSet<string> _kinds = [];
    private readonly List<string> _steps = [], _lines = [];

    /// <summary>Awaits a run, and throws if it has failed, has a finding, or has logged a defect.</summary>
    public async Task JudgeAsync(Task run)
    {
        var failure = await Record.ExceptionAsync(() => run);
        List<string> problems = [.. _lines, .. failure is null ? trace.Defects : [$"{failure}"]];
        if (problems.Count > 0)
            throw new SimulationViolationException($"steps: {string.Join(", ", _steps)}\n{string.Join('\n', problems)}");
    }

    public void Begin(string step)
    {
        trace.Add($"step: {step}");
        _kinds.Clear();
        _steps.Add(step);
    }

    public void Add(string kind, string detail)
    {
        if (!_kinds.Add(kind))
            return;
        trace.Add($"{kind} after {_steps.LastOrDefault("the founding")}: {detail}");
        _lines.Add(trace.Lines[^1]);
    }
}
