using Xunit;

namespace RaftKv.Tests.Jepsenish.Mutants;

/// <summary>Parsing of the line by which a suite reports its first failed seed.</summary>
public class KillTests
{
    [Theory]
    [InlineData("first failure: seed 12 after 3 seeds", 12UL, 3UL, "")]
    [InlineData("first failure: seed 7 after 7 seeds: lease: node 2 reads", 7UL, 7UL, "lease: node 2 reads")]
    public void A_failure_is_read_as_it_is_printed(string line, ulong seed, ulong seeds, string by) =>
    Assert.Equal(new Kill(seed, seeds, by), Kill.Parse(line));

    [Theory]
    [InlineData("200 seeds passed")]
    [InlineData("first failure: seed x after 3 seeds")]
    public void Anything_else_is_no_failure(string line) => Assert.Null(Kill.Parse(line));
}
