using RaftKv.Hosting.Cluster;
using RaftKv.Server.Cli;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Http;

/// <summary>The routes about changes of leaders, and <c>raftkv slo</c>.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class FailoverApiTests
{
    [Fact]
    public async Task The_latest_changes_are_listed_first_and_the_command_reads_the_report()
    {
        using var executor = new MemoryExecutor();
        await using var node = await HttpNode.StartAsync(view => view with
        {
            Failovers = new FailoverDirectory(new(executor, TimeSpan.FromSeconds(5)), number => $"n{number}"),
        });
        var failovers = new FailoverDirectory(new(executor, TimeSpan.FromSeconds(5)), number => $"n{number}");
        await failovers.AddAsync([new(1, 2, 0, 1, "stop", 1000, 2500, 0, 1), new(2, 7, 1, 3, "transfer", 2000, 1, 2, 3)], _ => false, default);
        using var http = new HttpClient { BaseAddress = node.Address };
        Assert.Equal(
            ("{'failovers':[{'time':'1970-01-01T00:00:02+00:00','group':2,'term':7,'oldLeader':'n1','newLeader':'n3','cause':'transfer',"
                + "'detectionMs':0.001,'electionMs':0.002,'commitMs':0.003,'gapMs':0.006}],'hasMore':true}").Replace('\'', '"'),
            await http.GetStringAsync(new Uri("/v1/failovers?limit=1", UriKind.Relative)));
        var all = await http.GetStringAsync(new Uri("/v1/failovers", UriKind.Relative));
        Assert.Contains("\"oldLeader\":null,\"newLeader\":\"n1\"", all, StringComparison.Ordinal);
        using var refused = await http.GetAsync(new Uri("/v1/availability?target=100", UriKind.Relative));
        Assert.Equal(
            "The parameter 'target' is '100'; it must be a percentage above 0 and below 100, such as 99.99.\n",
            await refused.Content.ReadAsStringAsync());
        var error = new StringWriter();
        Assert.Equal(ExitCode.Ok, await CommandLineRoot.RunAsync(["slo", "--endpoint", $"{node.Address.Host}:{node.Port}"], error));
        Assert.Equal("", error.ToString());
    }
}
