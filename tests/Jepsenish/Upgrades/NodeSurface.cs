using System.Text.Json;
using RaftKv.Tests.Jepsenish.Nemesis;
using RaftKv.Tests.Jepsenish.Scenarios;

namespace RaftKv.Tests.Jepsenish.Upgrades;

/// <summary>
/// Public surface of a running node, one line per part: Redis commands with arity and flags, fields of INFO, and HTTP routes with status
/// and fields.
/// </summary>
internal static class NodeSurface
{
    /// <summary>Requests to every route, ordered so that each finds the data it needs.</summary>
    private static readonly (string Method, string Path, string? Body)[] Requests =
    [
        ("GET", "/healthz", null), ("HEAD", "/healthz", null), ("GET", "/readyz", null), ("GET", "/v1/cluster", null), ("GET", "/v1/nodes", null),
            ("GET", "/v1/groups", null), ("GET", "/v1/groups/1", null), ("GET", "/v1/moves", null), ("GET", "/v1/transactions", null),
            ("GET", "/v1/transactions?inDoubt=true", null), ("GET", "/v1/transactions/1-1-1", null), ("GET", "/v1/transactions/none", null),
        ("PUT", "/v1/tenants/t",
            """{"partitions":2,"maxBytes":100000,"maxKeys":100,"maxValueBytes":"""
            + """1000,"maxOperationsPerSecond":1000,"maxConnections":10,"weight":50}"""),
        ("PUT", "/v1/tenants/t", null), ("GET", "/v1/tenants", null), ("GET", "/v1/tenants/t", null), ("GET", "/v1/tenants/none", null),
        ("PATCH", "/v1/tenants/t", """{"maxKeys":200}"""), ("POST", "/v1/tenants/t/tokens", null), ("DELETE", "/v1/tenants/t/tokens", null),
            ("GET", "/v1/tenants/t/partitions", null), ("POST", "/v1/tenants/t/partitions/0/move?group=2&dryRun=true", null),
        ("POST", "/v1/tenants/default/locks/l", """{"owner":"me","ttlMs":30000,"waitMs":0,"shared":false,"permits":0}"""),
            ("POST", "/v1/tenants/default/locks/l", """{"owner":"other"}"""),
            ("PUT", "/v1/tenants/default/locks/l", """{"owner":"me","ttlMs":30000}"""),
            ("PUT", "/v1/tenants/default/locks/l", """{"owner":"other"}"""),
        ("GET", "/v1/tenants/default/locks", null), ("GET", "/v1/tenants/default/locks/l", null), ("GET", "/v1/tenants/default/locks/none", null),
        ("PUT", "/v1/tenants/default/guards", """{"prefix":"guarded/","lock":"l"}"""), ("GET", "/v1/tenants/default/guards", null),
            ("DELETE", "/v1/tenants/default/guards?prefix=guarded/", null), ("DELETE", "/v1/tenants/default/locks/l?owner=other", null),
            ("DELETE", "/v1/tenants/default/locks/l?owner=me", null),
        ("POST", "/v1/tenants/default/leases/e", """{"ttlMs":30000}"""), ("POST", "/v1/tenants/default/leases/e", """{"ttlMs":30000}"""),
            ("PUT", "/v1/tenants/default/leases/e", """{"token":1,"ttlMs":30000,"key":"k","value":"v"}"""),
            ("DELETE", "/v1/tenants/default/leases/e?token=1", null),
        ("POST", "/v1/tenants/default/txn",
            """{"conditions":[{"key":"a","exists":false},{"key":"a","revision":0}],"success":[{"put":"a","value":"1","ttlMs":60000},"""
            + """{"get":"a"},{"increment":"n","by":2,"ttlMs":60000},{"delete":"none"}],"failure":[{"get":"a"}]}"""),
        ("POST", "/v1/tenants/default/txn", """{"conditions":[{"key":"a","value":"2"}],"success":[],"failure":[{"get":"a"},{"get":"n"}]}"""),
            ("POST", "/v1/tenants/default/txn", """{"base64":true,"success":[{"get":"YQ=="}]}"""),
            ("POST", "/v1/tenants/default/txn", """{"conditions":[{"lock":"l","token":1}]}"""), ("POST", "/v1/tenants/default/txn", "no JSON"),
        ("GET", "/v1/tenants/default/watch?prefix=a", null), ("GET", "/v1/tenants/default/watch?key=a", null),
            ("GET", "/v1/tenants/default/watch?other=a", null),
        ("PUT", "/v1/tenants/default/keys/k/1?ttlMs=600000", "v"), ("GET", "/v1/tenants/default/keys/k/1", null),
            ("GET", "/v1/tenants/default/keys?prefix=k/&limit=1", null), ("GET", "/v1/tenants/default/elements/k/1", null),
            ("DELETE", "/v1/tenants/default/keys/k/1", null), ("GET", "/v1/tenants/default/keys/k/1", null),
        ("GET", "/v1/tenants/default/queues", null), ("GET", "/v1/tenants/default/queues/q?dead=true", null),
            ("GET", "/v1/tenants/default/queues/q/value?id=0", null), ("POST", "/v1/tenants/default/queues/q/retry", null),
            ("POST", "/v1/tenants/default/queues/q/discard?id=0", null), ("GET", "/v1/tenants/default/transactions/none", null),
        ("POST", "/v1/tokens", """{"name":"report","role":"read-only","tenant":"t"}"""), ("GET", "/v1/tokens", null),
            ("DELETE", "/v1/tokens/report", null), ("GET", "/v1/access", null), ("GET", "/v1/encryption", null), ("GET", "/metrics", null),
        ("POST", "/v1/groups", """{"weight":2}"""), ("PATCH", "/v1/groups/2", """{"weight":3}"""), ("PATCH", "/v1/groups/2", """{"leader":""}"""),
            ("PATCH", "/v1/groups", """{"replicationFactor":1}"""), ("DELETE", "/v1/groups/1", null), ("POST", "/v1/groups/1/skip?index=1", null),
        ("PUT", "/v1/nodes/n1/drain", null), ("DELETE", "/v1/nodes/n1/drain", null), ("DELETE", "/v1/nodes/none", null),
            ("DELETE", "/v1/tenants/t", null), ("DELETE", "/v1/tenants/t", null),
    ];

    /// <summary>Starts a new node of a program in a temporary directory and queries it.</summary>
    public static async Task<IReadOnlyList<string>> OfAsync(string host)
    {
        var directory = Directory.CreateTempSubdirectory("raftkv-surface-").FullName;
        try
        {
            using var cluster = new RealCluster(directory, host, nodes: 1);
            await cluster.StartAsync();
            await Bench.AwaitWritesAsync(cluster.Nodes[0]);
            return [.. await OfRedisAsync(cluster.Nodes[0]), .. await OfHttpAsync(cluster.Nodes[0])];
        }
        finally
        {
            Directory.Delete(directory, recursive: true);
        }
    }

    private static async Task<IEnumerable<string>> OfRedisAsync(RealNode node)
    {
        using var client = await Bench.ConnectAsync(node);
        var commands = (await client.AskAsync("COMMAND")).Items!.Select(c => c.Items!).ToList();
        var info = (await client.AskAsync("INFO")).Text!.Split("\r\n").Where(l => l.Contains(':', StringComparison.Ordinal))
            .Select(l => $"INFO {l.Split(':')[0]}");
        return
        [
            .. commands.Select(c => $"Redis {c[0].Text}: {c[1].Text}"),
            .. commands.SelectMany(c => c[2].Items!.Select(f => $"Redis {c[0].Text} is {f.Text}")),
            .. commands.Select(c => $"Redis {c[0].Text} has keys {c[3].Text} {c[4].Text} {c[5].Text}"),
            .. info,
        ];
    }

    private static async Task<IEnumerable<string>> OfHttpAsync(RealNode node)
    {
        using var http = new HttpClient { Timeout = TimeSpan.FromSeconds(30) };
        var lines = new HashSet<string>();
        foreach (var (method, path, body) in Requests)
        {
            using var request = new HttpRequestMessage(new HttpMethod(method),
                new Uri($"http://127.0.0.1:{node.HttpPort}{path}"))
            { Content = body is null ? null : new StringContent(body) };
            // A watch never ends.
            using var answer = await http.SendAsync(request, HttpCompletionOption.ResponseHeadersRead);
            var route = $"HTTP {method} {path}{(body is null ? "" : $" {body}")}";
            lines.Add($"{route}: {(int)answer.StatusCode} {answer.Content.Headers.ContentType}");
            if (answer.Content.Headers.ContentType?.MediaType != "application/json" || method == "HEAD")
                continue;
            using var json = JsonDocument.Parse(await answer.Content.ReadAsStringAsync());
            lines.UnionWith(Fields(json.RootElement, "").Select(f => $"{route}: field {f}"));
        }

        return lines;
    }

    /// <summary>Returns the paths of all fields. Types are omitted, because a field can be null at some times.</summary>
    private static IEnumerable<string> Fields(JsonElement json, string path) => json.ValueKind switch
    {
        JsonValueKind.Object => json.EnumerateObject().SelectMany(f => Fields(f.Value, $"{path}.{f.Name}").Prepend($"{path}.{f.Name}")),
        JsonValueKind.Array => json.EnumerateArray().SelectMany(i => Fields(i, $"{path}[]")),
        _ => [],
    };
}
