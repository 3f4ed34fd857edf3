using RaftKv.Server.Cli.Processes;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Cli;

[Trait(Tier.Name, Tier.Gate)]
[Collection(nameof(Alone))]
public sealed class PoolThreadsTests
{
    [Fact]
    public void The_pool_has_its_threads_and_unchanged_limits()
    {
        var before = Bounds();
        PoolThreads.Start();
        Assert.InRange(ThreadPool.ThreadCount, 16, int.MaxValue);
        Assert.Equal(before, Bounds());
    }

    private static (int, int, int, int) Bounds()
    {
        ThreadPool.GetMinThreads(out var least, out var leastPorts);
        ThreadPool.GetMaxThreads(out var most, out var mostPorts);
        return (least, leastPorts, most, mostPorts);
    }
}
