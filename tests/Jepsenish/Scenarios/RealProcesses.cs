using Xunit;

namespace RaftKv.Tests.Jepsenish.Scenarios;

/// <summary>Tests with real processes run one at a time in a test process, because they load the machine and depend on time.</summary>
[CollectionDefinition(Name, DisableParallelization = true)]
public sealed class RealProcesses
{
    public const string Name = "real processes";
}
