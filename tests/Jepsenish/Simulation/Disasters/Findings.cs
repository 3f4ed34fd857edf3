using RaftKv.Tests.Jepsenish.Simulation.Whole;

namespace RaftKv.Tests.Jepsenish.Simulation.Disasters;

/// <summary>The broken promises of a run: the first of each kind in a step. The run goes on, so that one fault does not hide another.</summary>
internal sealed class Findings(RunTrace trace)
{
    private readonly HashSet<string> _kinds = [];
    private Step? _step;

    public List<string> Lines { get; } = [];

    public void Begin(Step step)
    {
        trace.Add($"step: {step}");
        _kinds.Clear();
        _step = step;
    }

    public void Add(string kind, string detail)
    {
        if (!_kinds.Add(kind))
            return;
        trace.Add($"{kind} after {_step?.ToString() ?? "the founding"}: {detail}");
        Lines.Add(trace.Lines[^1]);
    }
}
