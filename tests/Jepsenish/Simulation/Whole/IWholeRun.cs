namespace RaftKv.Tests.Jepsenish.Simulation.Whole;

/// <summary>A run of whole nodes in simulated time, from one seed.</summary>
internal interface IWholeRun
{
    RunTrace Trace { get; }

    /// <summary>Equal for two runs of one seed.</summary>
    ulong Hash { get; }

    /// <summary>Throws if a check fails.</summary>
    Task RunAsync();
}
