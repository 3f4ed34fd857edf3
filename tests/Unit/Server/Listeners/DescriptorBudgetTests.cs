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
                var budget = new DescriptorBudget(limit, nodes) { MemoryBytes = 64L << 30, HttpConnections = limit % 2 == 0 ? 0 : 30_000 };
                // The reserve includes eight spare connections of each port.
                var spare = 2 * (budget.SpareConnections - 8);
                if (limit >= budget.Reserve + 12)
                    Assert.InRange(budget.MaxClients + budget.MaxHttpConnections + spare + budget.Reserve, 0, limit);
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
    [InlineData(1024, 64_000, 0, 616, 88)]
    [InlineData(20_000, 64_000, 0, 10_000, 4_840)]
    [InlineData(1_000_000, 64_000, 0, 10_000, 10_000)]
    [InlineData(1_000_000, 8_000, 0, 10_000, 2_000)]
    [InlineData(1_000_000, 200, 0, 10_000, 512)]
    [InlineData(1_000_000, 200, 50_000, 10_000, 50_000)]
    [InlineData(1024, 200, 300, 404, 300)]
    [InlineData(1024, 200, 50_000, 308, 396)]
    [InlineData(20_000, 64_000, 20_000, 5_000, 14_424)]
    public void The_limit_of_HTTP_follows_descriptors_and_memory_or_its_setting(long limit, long mebibytes, int setting, int clients, int http)
    {
        var budget = new DescriptorBudget(limit, 1) { MemoryBytes = mebibytes << 20, HttpConnections = setting };
        Assert.Equal((clients, http), (budget.MaxClients, budget.MaxHttpConnections));
    }

    [Theory]
    [InlineData(20_000, 0, false, 128)]
    [InlineData(20_000, 9_000, false, 128)]
    [InlineData(20_000, 9_500, true, 128)]
    [InlineData(20_000, 20_000, true, 128)]
    [InlineData(1024, 50, false, 8)]
    [InlineData(1024, 300, true, 8)]
    public void A_setting_that_is_cut_or_takes_from_Redis_is_reported_and_takes_no_spare(long limit, int setting, bool isReported, int spare)
    {
        var budget = new DescriptorBudget(limit, 1) { MemoryBytes = 64L << 30, HttpConnections = setting };
        Assert.Equal((isReported, spare), (budget.IsTightForSetting, budget.SpareConnections));
    }

    [Fact]
    public void Open_requests_at_an_application_take_about_half_of_its_memory() =>
        Assert.Equal(3072, new DescriptorBudget(20_000, 1) { MemoryBytes = 192 << 20 }.MaxMappedRequests);

    [Theory]
    [InlineData(256, 8)]
    [InlineData(1024, 176)]
    public void An_embedded_port_leaves_most_descriptors_to_the_application(long limit, int clients) =>
        Assert.Equal(clients, new DescriptorBudget(limit, 1).MaxEmbeddedClients);

    [Fact]
    public void The_limit_of_the_process_is_read_on_systems_that_have_one() =>
        Assert.Equal(OperatingSystem.IsWindows(), ProcessLimits.MaxOpenFiles is null);
}
