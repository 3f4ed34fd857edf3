using System.Text.Json;
using RaftKv.Tests.Jepsenish.Workloads;

namespace RaftKv.Tests.Jepsenish.Nemesis;

/// <summary>
/// Constantly moves the partitions of the clients' tenant between groups, and adds and removes groups, while other faults are injected.
/// </summary>
internal sealed class PartitionShuffle(RealCluster cluster, Random random) : IDisposable
{
    private const string Tenant = "shuffled";
    private const int Partitions = 4, FewestGroups = 4, MostGroups = 12;
    private static readonly TimeSpan CreationTime = TimeSpan.FromSeconds(30);

    private readonly HttpClient _http = new() { Timeout = TimeSpan.FromSeconds(2) };

    /// <summary>Number of moves that a node has accepted.</summary>
    public int Begun { get; private set; }

    /// <summary>Number of groups that were added and removed. A group is emptied before its removal.</summary>
    public (int Added, int Removed) Groups { get; private set; }

    /// <summary>Creates the tenant.</summary>
    public async Task<Login> CreateAsync()
    {
        string? token = null;
        var isThere = await RealTime.Until(
            async () =>
            {
                // The tenant may exist from an earlier attempt whose answer was lost.
                await AskAsync(HttpMethod.Put, $"/v1/tenants/{Tenant}", $"{{\"partitions\":{Partitions}}}");
                token = await AskAsync(HttpMethod.Post, $"/v1/tenants/{Tenant}/tokens") is { } answer
                    ? JsonElement.Parse(answer).GetProperty("token").GetString() : null;
                return token is not null;
            },
            CreationTime);
        return isThere ? new Login(Tenant, token!)
            : throw new TimeoutException($"tenant {Tenant} was not created within {CreationTime.TotalSeconds} s");
    }

    /// <summary>Creates a token of a tenant.</summary>
    public static async Task<Login> LogInAsync(RealNode node, string tenant)
    {
        using var http = new HttpClient();
        using var answer = await http.PostAsync(new Uri($"http://127.0.0.1:{node.HttpPort}/v1/tenants/{tenant}/tokens"), null);
        return new Login(tenant, JsonElement.Parse(await answer.Content.ReadAsStringAsync()).GetProperty("token").GetString()!);
    }

    /// <summary>Moves partitions and changes the groups until cancelled.</summary>
    public async Task RunAsync(CancellationToken cancellation)
    {
        var leaving = 0U;
        while (!cancellation.IsCancellationRequested)
        {
            var groups = await GroupsAsync();
            if (leaving != 0 && !groups.Contains(leaving))
            {
                Groups = (Groups.Added, Groups.Removed + 1);
                leaving = 0;
            }

            // The removal is refused until the group is empty. Repeat it through another node.
            if (leaving != 0)
                await AskAsync(HttpMethod.Delete, $"/v1/groups/{leaving}");
            else if (random.Next(10) == 0 && groups.Count > FewestGroups)
                leaving = groups.Where(g => g != 1).ElementAt(random.Next(groups.Count - 1));
            else if (random.Next(10) == 0 && groups.Count < MostGroups && await AskAsync(HttpMethod.Post, "/v1/groups") is not null)
                Groups = (Groups.Added + 1, Groups.Removed);
            await RealTime.Pass(TimeSpan.FromMilliseconds(random.Next(20, 1500)), cancellation);
            if (await AskAsync(HttpMethod.Post,
                $"/v1/tenants/{Tenant}/partitions/{random.Next(Partitions)}/move?group={groups[random.Next(groups.Count)]}") is { Length: > 4 })
                Begun++;
        }
    }

    /// <summary>Waits until all partitions have arrived after the faults have ended. Returns false after the time limit.</summary>
    public Task<bool> HaveArrivedAsync(TimeSpan atMost) => RealTime.Until(async () => await AskAsync(HttpMethod.Get, "/v1/moves") == "[]", atMost);

    public void Dispose() => _http.Dispose();

    private async Task<List<uint>> GroupsAsync()
    {
        string? answer;
        while ((answer = await AskAsync(HttpMethod.Get, "/v1/cluster")) is null)
            await RealTime.Pass(TimeSpan.FromMilliseconds(100));
        return [.. JsonElement.Parse(answer).GetProperty("groups").EnumerateArray().Select(g => g.GetProperty("id").GetUInt32())];
    }

    /// <summary>Sends a request to a random node. Returns null if it fails.</summary>
    private async Task<string?> AskAsync(HttpMethod method, string path, string? body = null)
    {
        var node = cluster.Nodes[random.Next(cluster.Nodes.Count)];
        using var request = new HttpRequestMessage(method, new Uri($"http://127.0.0.1:{node.HttpPort}{path}"));
        if (body is not null)
            request.Content = new StringContent(body, System.Text.Encoding.UTF8, "application/json");
        try
        {
            using var answer = await _http.SendAsync(request);
            return answer.IsSuccessStatusCode ? await answer.Content.ReadAsStringAsync() : null;
        }
        catch (Exception e) when (e is HttpRequestException or OperationCanceledException)
        {
            return null;
        }
    }
}
