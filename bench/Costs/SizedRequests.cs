using System.Net;
using System.Net.Sockets;
using System.Text;
using RaftKv.Bench.Processes;
using RaftKv.Hosting;

namespace RaftKv.Bench.Costs;

/// <summary>Requests with any number of parts. Each has a number near its limit, and throws if the node refuses it.</summary>
internal sealed class SizedRequests(RaftKvServer node, string name, string token, Tenant tenant) : IDisposable
{
    /// <summary>A command can access 262,144 records, and the write of a key or an element can need four.</summary>
    private const int Keys = 65_000;

    private const int Arguments = 1_048_000;

    private readonly HttpClient _http = new(new SocketsHttpHandler { UseProxy = false, UseCookies = false });

    public (string Name, int Parts, Func<int, Task> Send)[] All =>
    [
        ("HTTP: parameters", 30_000, n => HttpAsync(HttpMethod.Get, $"locks?{Join(n, "p#=", '&')}")),
        ("HTTP: parameters of a change", 30_000, n => HttpAsync(HttpMethod.Post, $"locks/l?{Join(n, "p#=", '&')}", """{"owner":"a"}""")),
        ("HTTP: one parameter repeated", 80_000, n => HttpAsync(HttpMethod.Get, $"locks?{Join(n, "p=", '&')}")),
        ("HTTP: cookies", 3_500, n => HttpAsync(HttpMethod.Get, "locks", null, ("Cookie", Join(n, "c#=1", ';')))),
        ("HTTP: entity tags", 3_900, n => HttpAsync(
            HttpMethod.Put, "keys/k", "v", ("If-Match", Join(n, "\"2\"")), ("If-None-Match", $"{Join(n, "\"1\"")},\"2\""))),
        ("HTTP: members with null", Keys, n => TransactAsync("success", n, """{"get":"k#","value":null}""")),
        ("HTTP: puts", Keys, n => TransactAsync("success", n, """{"put":"k#","value":"v"}""")),
        ("HTTP: increments of one key", Keys, n => TransactAsync("success", n, """{"increment":"k"}""")),
        ("HTTP: conditions", Keys, n => TransactAsync("conditions", n, """{"key":"k#","exists":false}""")),
        ("Redis: MGET", Keys, n => RedisAsync($"MGET {Join(n, "k#", ' ')}")),
        ("Redis: MSET", Keys, n => RedisAsync($"MSET {Join(n, "k# v", ' ')}")),
        ("Redis: DEL", Keys, n => RedisAsync($"DEL {Join(n, "k#", ' ')}")),
        ("Redis: HSET", Keys, n => RedisAsync($"DEL k,HSET k {Join(n, "f# v", ' ')}")),
        ("Redis: ZADD", Keys, n => RedisAsync($"DEL k,ZADD k {Join(n, "# m#", ' ')}")),
        ("Redis: SUNION", Keys, n => RedisAsync($"SUNION {Join(n, "{t}#", ' ')}")),
        ("Redis: options of SET", Arguments, n => RedisAsync($"SET k v {Join(n, "NX", ' ')}")),
        ("Redis: WATCH", 16_384, n => RedisAsync($"WATCH {Join(n, "k#", ' ')},MULTI,SET k v,EXEC")),
        ("Redis: MULTI", Keys, n => RedisAsync($"MULTI,{Join(n, "SET k# v")},EXEC")),
        ("Redis: SUBSCRIBE", 30_000, n => RedisAsync($"SUBSCRIBE {Join(n, "c#", ' ')},UNSUBSCRIBE")),
        ("Redis: PSUBSCRIBE", 1_400, n => RedisAsync($"PSUBSCRIBE {Join(n, "__keyspace@0__:*#", ' ')},PUNSUBSCRIBE")),
        ("Redis: keys of EVAL", Keys, n => RedisAsync($"EVAL return(1) {n} {Join(n, "{t}#", ' ')}")),
        (".NET: GetManyAsync", Keys, async n => await tenant.GetManyAsync(KeysOf(n))),
        (".NET: puts", Keys, n => TransactAsync(n, static (batch, key) => batch.Put(key, "v"))),
        (".NET: increments of one key", Keys, n => TransactAsync(n, static (batch, _) => batch.Increment("k"))),
        (".NET: conditions", Keys, n => TransactAsync(n, static (batch, key) => batch.Require(key, 0))),
        (".NET: reads and writes of a transaction", Keys / 2, n => tenant.TransactAsync(async transaction =>
        {
            await transaction.GetManyAsync(KeysOf(n));
            foreach (var key in KeysOf(n))
                transaction.Put(key, "v");
        })),
    ];

    public Task ClearAsync() => RedisAsync("FLUSHALL");

    public void Dispose() => _http.Dispose();

    /// <summary>Repeats a part, with its number in the place of #.</summary>
    private static string Join(int count, string part, char separator = ',') =>
        string.Join(separator, Enumerable.Range(0, count).Select(i => part.Replace("#", $"{i}", StringComparison.Ordinal)));

    private static string[] KeysOf(int count) => Join(count, "k#").Split(',');

    private async Task TransactAsync(int count, Action<TenantBatch, string> add)
    {
        using var batch = tenant.CreateBatch();
        Array.ForEach(KeysOf(count), key => add(batch, key));
        await tenant.TransactAsync(batch.Put("last", "v"));
    }

    private Task TransactAsync(string field, int count, string part) =>
        HttpAsync(HttpMethod.Post, "txn", $$"""{"{{field}}":[{{Join(count, part)}}]}""");

    private async Task HttpAsync(HttpMethod method, string path, string? body = null, params (string Name, string Value)[] headers)
    {
        using var request = new HttpRequestMessage(method, $"http://127.0.0.1:{node.HttpPort}/v1/tenants/{name}/{path}");
        request.Content = body is null ? null : new StringContent(body);
        foreach (var (header, value) in headers)
            request.Headers.TryAddWithoutValidation(header, value);
        using var answer = await _http.SendAsync(request);
        if (answer.StatusCode != HttpStatusCode.PreconditionFailed)
            answer.EnsureSuccessStatusCode();
    }

    /// <summary>Sends commands on a new connection. Commas separate the commands, and spaces their arguments.</summary>
    private async Task RedisAsync(string commands)
    {
        var encoded = string.Concat($"AUTH {name} {token},{commands},QUIT".Split(',').Select(command => command.Split(' '))
            .Select(words => $"*{words.Length}\r\n{string.Concat(words.Select(word => $"${word.Length}\r\n{word}\r\n"))}"));
        using var connection = new TcpClient();
        await connection.ConnectAsync(IPAddress.Loopback, node.RespPort);
        using var replies = new StreamReader(connection.GetStream());
        var reading = replies.ReadToEndAsync();
        await connection.GetStream().WriteAsync(Encoding.ASCII.GetBytes(encoded));
        if (Array.Find((await reading).Split("\r\n"), line => line.StartsWith('-')) is { } error)
            throw new InvalidOperationException($"the node has answered {error}");
    }
}
