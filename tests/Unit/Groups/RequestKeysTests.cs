using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Groups;

/// <summary>A request goes to one partition only if that partition has all its keys.</summary>
public sealed class RequestKeysTests
{
    [Fact]
    public void Before_the_routes_are_known_only_keys_with_one_tag_share_a_partition()
    {
        using var catalogue = new MemoryExecutor(group: 0);
        var keys = new RequestKeys(new TenantRouters(catalogue, TimeProvider.System).Of("orders"));
        Assert.True(keys.TryAdd("{a}1"u8));
        Assert.True(keys.TryAdd("{a}2"u8));
        Assert.False(keys.TryAdd("b"u8));
    }
}
