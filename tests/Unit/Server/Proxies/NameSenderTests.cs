using System.Net;
using RaftKv.AspNetCore.Http;
using RaftKv.Server.Cli;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Proxies;

/// <summary>The command with nodes that know names only in the path.</summary>
public class NameSenderTests
{
    [Theory]
    [InlineData("new", true, "keys/a%2F%2Fb", "keys-by-name?name=a%2F%2Fb")]
    [InlineData("new", true, "leases/a%2Fb", "leases-by-name?name=a%2Fb")]
    [InlineData("old", false, "keys/a%2F%2Fb", "keys/a%2F%2Fb")]
    [InlineData("old", true, "keys/a%2Fb", "keys/a/b")]
    [InlineData("old", true, "keys/a%2Fb%20c", "keys/a/b%20c")]
    [InlineData("old", true, "keys/a%2F%2Fb", null)]
    [InlineData("old", true, "keys/..%2F..%2Fvictim", null)]
    [InlineData("old", true, "queues/a%2Fretry", null)]
    [InlineData("old new", false, "locks/a%2Fb?owner=me", "locks/a%2Fb?owner=me")]
    [InlineData("old new old", true, "queues/a%2Fb/retry?id=1", "queues-by-name/retry?id=1&name=a%2Fb")]
    public async Task A_request_runs_once_with_its_name_or_not_at_all(string versions, bool decodesSlashes, string path, string? expected)
    {
        foreach (var unknownPath in new[] { HttpStatusCode.NotFound, HttpStatusCode.Forbidden, HttpStatusCode.Unauthorized })
        {
            var balancer = new Balancer(versions.Split(' '), decodesSlashes, unknownPath);
            using var client = new HttpClient(new NameSender(balancer));
            // Each case has its own prefix, because the process remembers its probes.
            var sending = client.PostAsync(new Uri($"http://localhost/{versions}{decodesSlashes}{unknownPath}/v1/tenants/t/{path}"), null);
            if (expected is null)
                await Assert.ThrowsAsync<CommandLineException>(() => sending);
            else
                (await sending).EnsureSuccessStatusCode();
            Assert.Equal(expected, balancer.Changes.SingleOrDefault());
        }
    }

    [Theory]
    [InlineData("keys/users%2Fada%40example.com", HttpStatusCode.NoContent)]
    [InlineData("keys/a%2F%2Fb", HttpStatusCode.Forbidden)]
    [InlineData("keys/a%3Fb", HttpStatusCode.Forbidden)]
    public async Task A_proxy_that_allows_only_keys_in_the_path_gets_those_that_it_cannot_change(string path, HttpStatusCode expected)
    {
        using var client = new HttpClient(new NameSender(new OnlyKeys()));
        Assert.Equal(expected, (await client.DeleteAsync(new Uri($"http://localhost/v1/tenants/t/{path}"))).StatusCode);
    }

    private sealed class OnlyKeys : HttpMessageHandler
    {
        protected override Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken) =>
            Task.FromResult(new HttpResponseMessage(
                request.RequestUri!.AbsolutePath.Contains("/keys/", StringComparison.Ordinal) ? HttpStatusCode.NoContent : HttpStatusCode.Forbidden));
    }

    /// <summary>A proxy whose nodes answer in turn.</summary>
    private sealed class Balancer(string[] versions, bool decodesSlashes, HttpStatusCode unknownPath) : HttpMessageHandler
    {
        private int _requests;

        public List<string> Changes { get; } = [];

        protected override Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken) =>
            Task.FromResult(Answer(request.Method, request.RequestUri!, isOld: versions[_requests++ % versions.Length] == "old"));

        private HttpResponseMessage Answer(HttpMethod method, Uri address, bool isOld)
        {
            var path = address.AbsolutePath.Split("/tenants/t/")[1].Replace("%2F", decodesSlashes ? "/" : "%2F", StringComparison.Ordinal);
            if (method == HttpMethod.Get && path.Split('/') is ["locks", var name])
                return new(HttpStatusCode.NotFound) { Content = new StringContent(LockApi.DescribeFree(Uri.UnescapeDataString(name))) };
            if (method == HttpMethod.Get || (isOld && path.Contains(NameInQuery.Suffix, StringComparison.Ordinal)))
                return new(unknownPath);
            Changes.Add(path + address.Query);
            return new(HttpStatusCode.NoContent);
        }
    }
}
