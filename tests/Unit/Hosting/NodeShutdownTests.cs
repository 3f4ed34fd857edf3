using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Consensus.Groups.Node;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>The order in which a node's failure becomes visible.</summary>
public sealed class NodeShutdownTests
{
    [Fact]
    public async Task A_node_refuses_requests_with_the_reason_before_it_reports_its_failure()
    {
        List<(bool IsReported, string? Reason)> refusals = [];
        NodeShutdown shutdown = null!;
        shutdown = new([], () => refusals.Add((shutdown.Failure.IsCompleted, shutdown.StopReason)), NullLogger.Instance);
        shutdown.Fail(new InvalidOperationException("first"));
        shutdown.Fail(new InvalidOperationException("second"));
        Assert.Equal((false, "this node is stopping"), refusals[0]);
        Assert.Equal("first", await shutdown.Failure);
    }
}
