using RaftKv.Tests.Harness.Scheduling;

namespace RaftKv.Tests.Jepsenish.Simulation.Disasters;

/// <summary>A put or a transaction. No other write has its keys, so the data shows whether it is stored.</summary>
internal sealed class Write(string caller, string[] keys, long began)
{
    public string[] Keys => keys;

    public long Began => began;

    /// <summary>Time of the answer. A write with an unknown outcome never ends.</summary>
    public long Ended { get; set; } = long.MaxValue;

    public string? Refusal { get; set; }

    /// <summary>True if a check has found a part of it. Later checks ignore it.</summary>
    public bool IsTorn { get; set; }

    public override string ToString() => $"the write of {string.Join(' ', keys)} by {caller} at {SimulatedTime.Show(began)}";
}
