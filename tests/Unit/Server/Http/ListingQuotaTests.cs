using System.Net;
using Microsoft.AspNetCore.Http;
using RaftKv.AspNetCore.Http;
using RaftKv.Consensus.Tenants;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Http;

public sealed class ListingQuotaTests
{
    [Fact]
    public async Task The_quota_refuses_the_first_page_of_a_listing_and_delays_a_later_one()
    {
        var limiters = new TenantLimiters(new StandingClock());
        await using var node = await HttpNode.StartAsync(partitions: 3, limiters: limiters);
        var limiter = limiters.Acquire("orders");
        limiter.ApplyLimits(new TenantRecord { Id = 1, InitialPartitionCount = 1, Partitions = [], MaxOperationsPerSecond = 1 });
        limiter.CountOperations();
        var later = node.SendAsync("GET", "/v1/tenants/orders/keys?after=k");
        for (var i = 0; i < 10; i++)
        {
            using var first = await node.SendAsync("GET", "/v1/tenants/orders/keys");
            Assert.Equal(HttpStatusCode.TooManyRequests, first.StatusCode);
        }

        limiter.ApplyLimits(null);
        using var page = await later;
        Assert.Equal(HttpStatusCode.OK, page.StatusCode);
    }

    [Fact]
    public async Task A_page_behind_a_continuation_waits_for_the_quota()
    {
        var limiters = new TenantLimiters(new StandingClock());
        await using var node = await HttpNode.StartAsync(limiters: limiters);
        await node.Tenants.Open("orders").PutAsync("k", "v");
        var limiter = limiters.Acquire("orders");
        limiter.ApplyLimits(new TenantRecord { Id = 1, InitialPartitionCount = 1, Partitions = [], MaxOperationsPerSecond = 1 });
        limiter.CountOperations();
        var context = new DefaultHttpContext { Request = { QueryString = new("?continuation=AWE") } };
        var later = node.Tenants.ReadPageAsync(context, "orders", tenant => tenant.GetAsync("k").AsTask());
        Assert.False(later.IsCompleted);
        limiter.ApplyLimits(null);
        Assert.Equal("v", (await later)?.Text);
    }
}
