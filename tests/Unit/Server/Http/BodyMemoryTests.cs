using RaftKv.AspNetCore.Http;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Http;

/// <summary>Distribution of the memory for long requests and responses.</summary>
public sealed class BodyMemoryTests
{
    private readonly BodyMemory _memory = new(100) { WaitTimeout = TimeSpan.Zero };

    [Fact]
    public async Task The_only_request_of_a_tenant_may_exceed_half_of_the_memory()
    {
        using var only = _memory.Begin("orders");
        Assert.True(await only.TryResizeAsync(10, default));
        Assert.True(await only.TryResizeAsync(80, default));
    }

    [Fact]
    public async Task A_second_request_waits_until_the_first_releases_memory()
    {
        using var first = _memory.Begin("orders");
        using var second = _memory.Begin("orders");
        Assert.True(await first.TryResizeAsync(40, default));
        Assert.True(await second.TryResizeAsync(10, default));
        Assert.False(await second.TryResizeAsync(20, default));
        first.Dispose();
        Assert.True(await second.TryResizeAsync(20, default));
    }

    [Fact]
    public async Task All_requests_together_stay_below_twice_the_limit()
    {
        foreach (var (tenant, isGranted) in new[] { ("a", true), ("b", true), ("c", false) })
            Assert.Equal(isGranted, await _memory.Begin(tenant).TryResizeAsync(80, default));
    }
}
