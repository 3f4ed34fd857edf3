using RaftKv.Hosting.Node;
using Xunit;

namespace RaftKv.Tests.Unit.Budgets;

public sealed class NativeHeapKeeperTests
{
    /// <summary>The process compiles 50 methods in each of its first 25 seconds, and 150 more at the 60th.</summary>
    [Theory]
    [InlineData(true, true, "10 20 30 60")]
    [InlineData(true, false, "10")]
    [InlineData(false, true, "")]
    public async Task The_heap_is_trimmed_every_ten_seconds_while_methods_are_compiled(bool isNeeded, bool hasGlibc, string expected)
    {
        var (second, trims) = (0, new List<int>());
        var keeper = new NativeHeapKeeper(isNeeded)
        {
            CountCompiledMethods = () => (50 * Math.Min(second, 25)) + (second < 60 ? 0 : 150),
            TryTrim = () =>
            {
                trims.Add(second);
                return hasGlibc;
            },
        };
        for (; second < 100; second++)
        {
            var round = new KeeperRound(second * 1_000_000_000L, IsLeader: false, HasCatalogueChanged: false);
            if (keeper.IsDue(round))
                await keeper.ReconcileAsync(round, CancellationToken.None);
        }

        Assert.Equal(expected, string.Join(' ', trims));
    }
}
