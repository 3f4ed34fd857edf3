using RaftKv.Hosting.Requests;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>What an embedded node tells a console about itself.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class EmbeddedLoadTests
{
    [Fact]
    public async Task Calls_are_load_unless_they_serve_a_request_that_counts_by_itself()
    {
        await using var cluster = await RaftKv.Testing.TestCluster.StartAsync();
        var calls = 0;
        cluster.Nodes[0].Node.Metrics.Requests.LoadObserver = (_, _) => Interlocked.Increment(ref calls);
        await ServeAsync();
        Assert.Equal(0, calls);
        await cluster.Tenant.PutAsync("k", "v");
        await cluster.Tenant.GetAsync("k");
        Assert.Equal(2, calls);

        async Task ServeAsync()
        {
            RequestMetrics.EnterRequest();
            await cluster.Tenant.PutAsync("k", "v").AsTask();
        }
    }

    [Fact]
    public async Task Each_call_is_another_owner_with_the_name_of_its_instance()
    {
        await using var cluster = await RaftKv.Testing.TestCluster.StartAsync();
        await using var first = await cluster.Tenant.LockAsync("a");
        await using var second = await cluster.Tenant.LockAsync("b");
        Assert.Matches("^n1/[0-9a-f]{16}$", first.Owner);
        Assert.NotEqual(first.Owner, second.Owner);
    }
}
