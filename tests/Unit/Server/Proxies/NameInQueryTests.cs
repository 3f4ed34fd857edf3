using System.Net;
using RaftKv.Tests.Unit.Server.Http;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Proxies;

/// <summary>Names never choose a route.</summary>
public class NameInQueryTests
{
    private const string Orders = "/v1/tenants/orders";

    [Fact]
    public async Task The_query_can_hold_any_key_but_only_one()
    {
        await using var node = await HttpNode.StartAsync();
        foreach (var (name, key) in new (string, byte[])[] { ("..", [.. ".."u8]), ("../a?b+%2B", [.. "../a?b +"u8]), ("a%00%FF", [97, 0, 255]) })
        {
            Assert.Equal(HttpStatusCode.NoContent, await node.StatusAsync("PUT", $"{Orders}/keys-by-name?name={name}&ttlMs=600000"));
            Assert.NotNull((await node.Tenants.Open("orders").GetAsync(key))?.ExpiresAt);
        }

        foreach (var query in new[] { "", "?name=", "?name=a&name=b" })
            Assert.Equal(HttpStatusCode.BadRequest, await node.StatusAsync("GET", $"{Orders}/keys-by-name{query}"));
        Assert.Equal(HttpStatusCode.NotFound, await node.StatusAsync("PUT", $"{Orders}/keys-by-name/b?name=a"));
        Assert.Equal(HttpStatusCode.MethodNotAllowed, await node.StatusAsync("POST", $"{Orders}/queues-by-name?name=a/retry"));
        using var document = await node.SendAsync("GET", "/v1/openapi.json");
        Assert.Contains("/queues-by-name/retry?name={queue}", await document.Content.ReadAsStringAsync(), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Input_that_is_meant_for_a_proxy_gets_only_a_warning()
    {
        await using var node = await HttpNode.StartAsync();
        using var answer = await node.SendAsync("DELETE", $"{Orders}?owner=me&token=7", ("If-Match", "\"7\""), ("X-Original-URI", $"/ops{Orders}"));
        Assert.Equal((HttpStatusCode.NoContent, true), (answer.StatusCode, answer.Headers.Contains("RaftKv-Warning")));
    }
}
