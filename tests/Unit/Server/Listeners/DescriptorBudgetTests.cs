using RaftKv.Engine.Io;
using RaftKv.Redis.Listeners;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Listeners;

public sealed class DescriptorBudgetTests
{
    [Fact]
    public void Client_connections_never_use_the_reserved_descriptors()
    {
        for (var limit = 256L; limit < 100_000; limit += 61)
        {
            foreach (var nodes in new[] { 1, 3 })
            {
                var budget = new DescriptorBudget(limit, nodes);
                if (limit >= budget.Reserve + 12)
                    Assert.InRange(budget.MaxClients + budget.MaxHttpConnections + budget.Reserve, 0, limit);
            }
        }
    }

    [Theory]
    [InlineData(256, 8, 4)]
    [InlineData(1024, 616, 88)]
    [InlineData(20_000, 10_000, 512)]
    [InlineData(int.MaxValue, 10_000, 512)]
    [InlineData(64, 8, 4)]
    public void Clients_can_use_the_remaining_descriptors_up_to_the_default_of_Redis(long limit, int clients, int http)
    {
        var budget = new DescriptorBudget(limit, 1);
        Assert.Equal((clients, http), (budget.MaxClients, budget.MaxHttpConnections));
    }

    [Theory]
    [InlineData(256, 8)]
    [InlineData(1024, 176)]
    public void An_embedded_port_leaves_most_descriptors_to_the_application(long limit, int clients) =>
        Assert.Equal(clients, new DescriptorBudget(limit, 1).MaxEmbeddedClients);

    [Fact]
    public void The_limit_of_the_process_is_read_on_systems_that_have_one() =>
        Assert.Equal(OperatingSystem.IsWindows(), ProcessLimits.MaxOpenFiles is null);
}
