using RaftKv.Server.Cli;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Server.Http;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Cli;

[Trait(Tier.Name, Tier.Gate)]
public class ImportCommandTests
{
    [SkippableFact]
    public async Task A_wrong_line_is_named_although_megabytes_follow_it_in_the_pipe()
    {
        await using var node = await HttpNode.StartAsync(partitions: 2);
        var (code, output) = await BuiltProgram.RunAsync(
            $$"""(echo '{"key":"a","value":"b"}'; seq 2000000) | $0 import - --tenant orders --endpoint 127.0.0.1:{{node.Port}} 2>&1""");
        Assert.Contains("Line 2: ", output, StringComparison.Ordinal);
        Assert.Equal((ExitCode.Failed, "b"), (code, (await node.Tenants.Open("orders").GetAsync("a"))?.Text));
    }
}
