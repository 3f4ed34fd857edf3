using Xunit;

namespace RaftKv.Tests.Jepsenish;

/// <summary>Exit codes of the test program.</summary>
public class CommandsTests
{
    [Fact]
    public async Task A_wrong_argument_is_neither_success_nor_a_failed_run() =>
        Assert.Equal(Commands.Unknown, await Commands.RunAsync(["real", "--minutes", "x"]));
}
