using System.Net.Http.Json;
using System.Text.Json;
using RaftKv.Hosting.Cluster;

namespace RaftKv.Bench.Processes;

/// <summary>One <c>raftkv serve</c> process of a local cluster.</summary>
public sealed class RaftKvServer : IDisposable
{
    private static readonly JsonSerializerOptions Json = new(JsonSerializerDefaults.Web);
    private readonly HttpClient _http = new(new SocketsHttpHandler { UseProxy = false }) { Timeout = TimeSpan.FromSeconds(2) };

    private RaftKvServer(string id, ServerProcess process, int respPort, int httpPort)
    {
        (Id, Process, RespPort, HttpPort) = (id, process, respPort, httpPort);
        _http.BaseAddress = new Uri($"http://127.0.0.1:{httpPort}");
    }

    /// <summary>Name of the node.</summary>
    public string Id { get; }

    /// <summary>The process.</summary>
    public ServerProcess Process { get; }

    /// <summary>Port of the Redis protocol.</summary>
    public int RespPort { get; }

    /// <summary>Port of the HTTP API.</summary>
    public int HttpPort { get; }

    /// <summary>Describes the nodes of a new cluster with free ports and directories below <paramref name="directory"/>.</summary>
    public static IReadOnlyList<RaftKvServer> Cluster(
        string program, int nodes, string directory, string extraArguments = "", Func<int, string>? ownArguments = null)
    {
        var ports = LoopbackPorts.Free(nodes * 3);
        var members = string.Join(',', Enumerable.Range(0, nodes).Select(i => $"n{i + 1}=127.0.0.1:{ports[i]}"));
        return [.. Enumerable.Range(0, nodes).Select(i =>
        {
            var (id, resp, http) = ($"n{i + 1}", ports[nodes + i], ports[(2 * nodes) + i]);
            var arguments = $"serve --id {id} --data \"{Path.Combine(directory, id)}\" --cluster {members} --resp 127.0.0.1:{resp} --http "
                + $"127.0.0.1:{http} {extraArguments} {ownArguments?.Invoke(i)}";
            return new RaftKvServer(id, new ServerProcess(id, Path.Combine(directory, $"{id}.log"), program, arguments), resp, http);
        })];
    }

    /// <summary>True if the node serves requests.</summary>
    public async Task<bool> IsReadyAsync(CancellationToken cancellation)
    {
        try
        {
            using var answer = await _http.GetAsync(new Uri("/readyz", UriKind.Relative), cancellation);
            return answer.IsSuccessStatusCode;
        }
        catch (Exception e) when (e is HttpRequestException or TaskCanceledException && !cancellation.IsCancellationRequested)
        {
            return false;
        }
    }

    /// <summary>Name of the node that leads the default tenant's group; null if unknown.</summary>
    public async Task<string?> LeaderAsync(CancellationToken cancellation)
    {
        try
        {
            var cluster = await _http.GetFromJsonAsync<ClusterDescription>(new Uri("/v1/cluster", UriKind.Relative), Json, cancellation);
            return cluster?.Groups.FirstOrDefault(group => group.Id == cluster.DefaultGroup)?.Leader;
        }
        catch (Exception e) when (e is HttpRequestException or TaskCanceledException && !cancellation.IsCancellationRequested)
        {
            return null;
        }
    }

    /// <summary>Creates a tenant, and returns a token for it.</summary>
    public async Task<string> CreateTenantAsync(string tenant, int partitions, CancellationToken cancellation)
    {
        // Without the short timeout of the probes.
        using var http = new HttpClient(new SocketsHttpHandler { UseProxy = false }) { BaseAddress = _http.BaseAddress };
        using var created = await http.PutAsJsonAsync(new Uri($"/v1/tenants/{tenant}", UriKind.Relative), new { partitions }, cancellation);
        created.EnsureSuccessStatusCode();
        using var issued = await http.PostAsync(new Uri($"/v1/tenants/{tenant}/tokens", UriKind.Relative), null, cancellation);
        return (await issued.EnsureSuccessStatusCode().Content.ReadFromJsonAsync<JsonElement>(cancellation)).GetProperty("token").GetString()!;
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        Process.Dispose();
        _http.Dispose();
    }
}
