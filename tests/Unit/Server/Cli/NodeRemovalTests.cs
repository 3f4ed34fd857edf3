using System.Net;
using System.Net.Sockets;
using RaftKv.Server.Cli;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Cli;

/// <summary><c>raftkv node remove</c> at a node that is busy with the drain.</summary>
[Trait(Tier.Name, Tier.Wide.Cli)]
public sealed class NodeRemovalTests
{
    [SkippableFact]
    public async Task A_slow_answer_with_a_passing_obstacle_does_not_end_the_removal()
    {
        using var silent = new TcpListener(IPAddress.Loopback, 0);
        silent.Start();
        var (lists, ordinary) = (0, "");
        await using var node = new FakeNode(
            request => FakeNode.Answer("200 OK", request.StartsWith("GET", StringComparison.Ordinal) ? List() : "[]"));
        var (exitCode, text) = await BuiltProgram.RunAsync($"\"$0\" node remove n2 --yes --endpoint {node.Endpoint}");
        Assert.Contains("30 s", ordinary, StringComparison.Ordinal);
        Assert.True(exitCode == ExitCode.Ok, text);
        Assert.Equal(["PUT", "GET", "GET", "GET", "DELETE"], node.Requests.Select(request => request.Split(' ')[0]));

        string List()
        {
            // The answer comes when an ordinary request, which began later, has timed out.
            if (++lists == 2)
                ordinary = BuiltProgram.RunAsync($"\"$0\" node list --endpoint {silent.LocalEndpoint}").GetAwaiter().GetResult().Text;
            var (votes, obstacle) = (lists < 3 ? 1 : 0, lists == 2 ? "\"a peer is away\"" : "null");
            return $$"""[{"name":"n2","address":"n2:1","alive":true,"draining":true,"votes":{{votes}},"leads":0,"drainObstacle":{{obstacle}}}]""";
        }
    }
}
