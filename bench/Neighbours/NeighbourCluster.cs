using System.Net;
using System.Net.Http.Json;
using System.Text.Json;
using RaftKv.Bench.Load;
using RaftKv.Bench.Peers.Collections;
using RaftKv.Bench.Processes;
using RaftKv.Hosting.Cluster;

namespace RaftKv.Bench.Neighbours;

/// <summary>Three nodes with one shard each, whose tenants are in chosen groups. Leaders are pinned, so every new term is an election.</summary>
internal sealed class NeighbourCluster(string program, string directory, CancellationToken cancellation) : IDisposable
{
    private readonly IReadOnlyList<RaftKvServer> _nodes = RaftKvServer.Cluster(program, 3, directory, "--shards 1");
    private readonly HttpClient _http = new(new SocketsHttpHandler { UseProxy = false });
    private readonly Dictionary<string, string> _tokens = [];

    public async Task StartAsync()
    {
        foreach (var node in _nodes)
            node.Process.Start();
        foreach (var node in _nodes)
            await UntilAsync($"{node.Id} is ready", () => node.IsReadyAsync(cancellation));
        foreach (var group in (await DescribeAsync()).Groups)
            await SendAsync(HttpMethod.Patch, $"groups/{group.Id}", new { leader = _nodes[0].Id });
        await UntilAsync("the first node leads", async () => (await DescribeAsync()).Groups.All(group => group.Leader == _nodes[0].Id));
    }

    public async Task CreateTenantAsync(string tenant, uint group)
    {
        _tokens[tenant] = await _nodes[0].CreateTenantAsync(tenant, 1, cancellation);
        if (!await IsThereAsync())
            await SendAsync(HttpMethod.Post, $"tenants/{tenant}/partitions/0/move?group={group}", null);
        await UntilAsync($"{tenant} is in group {group}", IsThereAsync);

        async Task<bool> IsThereAsync() =>
            (await _http.GetFromJsonAsync<JsonElement>(UriOf($"tenants/{tenant}"), cancellation)).GetProperty("groups")[0].GetUInt32() == group;
    }

    /// <summary>Sets a weight, and waits until the nodes use it.</summary>
    public async Task SetWeightAsync(string tenant, int weight)
    {
        await SendAsync(HttpMethod.Patch, $"tenants/{tenant}", new { weight });
        await Task.Delay(TimeSpan.FromSeconds(1.5), cancellation);
    }

    /// <summary>Opens a tenant's connection with a number. Number 0 goes to the leader, and the next ones to the other nodes in turn.</summary>
    public Task<RespConnection> ConnectAsync(string tenant, int number = 0)
    {
        var endPoint = new DnsEndPoint("127.0.0.1", _nodes[number % _nodes.Count].RespPort);
        return RespConnection.OpenAsync(new LoadOptions { EndPoints = [endPoint], Tenant = tenant, Token = _tokens[tenant] }, cancellation);
    }

    /// <summary>Returns the sum of the terms of all groups, the meta group included.</summary>
    public async Task<long> SumTermsAsync()
    {
        var cluster = await DescribeAsync();
        return cluster.Groups.Append(cluster.Meta).Sum(group => (long)group!.Term);
    }

    public void Dispose()
    {
        foreach (var node in _nodes)
            node.Dispose();
        _http.Dispose();
    }

    private Uri UriOf(string path) => new($"http://127.0.0.1:{_nodes[0].HttpPort}/v1/{path}");

    private async Task<ClusterDescription> DescribeAsync() => (await _http.GetFromJsonAsync<ClusterDescription>(UriOf("cluster"), cancellation))!;

    private Task UntilAsync(string what, Func<Task<bool>> condition) =>
        ServerProcess.UntilAsync(what, condition, [.. _nodes.Select(node => node.Process)], cancellation);

    private async Task SendAsync(HttpMethod method, string path, object? body)
    {
        using var request = new HttpRequestMessage(method, UriOf(path)) { Content = body is null ? null : JsonContent.Create(body) };
        using var answer = await _http.SendAsync(request, cancellation);
        if (!answer.IsSuccessStatusCode)
            throw new InvalidOperationException($"{method} {path}: {await answer.Content.ReadAsStringAsync(cancellation)}");
    }
}
