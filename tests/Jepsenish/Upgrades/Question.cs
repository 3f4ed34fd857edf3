using System.Security.Cryptography;
using System.Text;
using System.Text.Encodings.Web;
using System.Text.Json;
using RaftKv.Tests.Jepsenish.Nemesis;
using RaftKv.Tests.Jepsenish.Workloads;

namespace RaftKv.Tests.Jepsenish.Upgrades;

/// <summary>
/// A question to a running cluster and the answer of a released program, on two lines of a file. <c>default GET greeting</c> is a Redis command
/// in a tenant, <c>default:3 GET greeting</c> in a database of it. <c>http GET /v1/tenants/orders</c> is an HTTP request. <c>written default
/// PREFIX N</c> stands for the keys <c>PREFIX0</c> to <c>PREFIX(N-1)</c>, each with its name as value. <c>total default a b c</c> is the sum of
/// the numbers in some keys. Words with spaces or escapes are written as JSON.
/// </summary>
internal sealed record Question(string Text, string Answer)
{
    private const int LongText = 120, LongList = 20;

    /// <summary>
    /// Tolerance for dates in seconds. Killed nodes know the length of their outage only as exactly as they had recorded their clocks.
    /// </summary>
    private const int DateTolerance = 60;

    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(2);
    private static readonly JsonSerializerOptions Plain = new() { Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping };

    /// <summary>Fields of HTTP answers that depend on the time or the machine.</summary>
    private static readonly HashSet<string> Volatile =
        ["address", "alive", "applied", "bytes", "clockAheadMs", "commit", "expiresAt", "groups", "keys", "leader", "leads", "load", "since", "term",
            "timeAheadMs", "version", "voters", "votes", "waiting", "dueAt", "enqueuedAt", "oldestWaitMs"];

    /// <summary>Formats a question.</summary>
    public static string Write(params string[] words) =>
        string.Join(' ', words.Select(w => w.Length > 0 && w.All(c => c is > ' ' and not '"' and not '\\') ? w : JsonSerializer.Serialize(w, Plain)));

    /// <summary>Reads a file of questions. Lines with # are comments; <c>tenant NAME TOKEN</c> gives access to a tenant.</summary>
    public static (IReadOnlyDictionary<string, Login> Tenants, IReadOnlyList<Question> Questions) Read(string path)
    {
        var lines = File.ReadAllLines(path).Where(l => l.Length > 0 && !l.StartsWith('#')).ToList();
        var tenants = lines.TakeWhile(l => l.StartsWith("tenant ", StringComparison.Ordinal)).Select(l => l.Split(' '))
            .ToDictionary(w => w[1], w => new Login(w[1], w[2]));
        return (tenants, [.. lines.Skip(tenants.Count).Chunk(2).Select(pair => new Question(pair[0], pair[1].Trim()))]);
    }

    /// <summary>Sends a question to a node and returns the answer in one line.</summary>
    /// <exception cref="IOException">The node does not answer.</exception>
    public static async Task<string> AskAsync(RealNode node, IReadOnlyDictionary<string, Login> tenants, string question)
    {
        var words = Split(question);
        if (words[0] == "http")
            return await AskHttpAsync(node, words[1], words[2]);
        var isPlain = words[0] is not ("written" or "total");
        using var client = await ConnectAsync(node, tenants, words[isPlain ? 0 : 1]);
        if (isPlain)
            return Render(await client.AskAsync([.. words.Skip(1)]));
        if (words[0] == "total")
            return $"{(await client.AskAsync(["MGET", .. words.Skip(2)])).Items!.Sum(i => long.Parse(i.Text ?? "0"))}";
        var keys = Enumerable.Range(0, int.Parse(words[3])).Select(i => $"{words[2]}{i}").ToList();
        var replies = await client.AskAsync([.. keys.Select(k => new[] { "GET", k })]);
        return keys.Where((k, i) => replies[i].Text != k).ToList() is [var first, ..] missing
            ? $"{missing.Count} are missing, {first} is one" : "all";
    }

    /// <summary>Connects to a node as a tenant, or to a database of it: <c>orders:1</c>.</summary>
    /// <exception cref="IOException">The node refuses that.</exception>
    public static async Task<RespClient> ConnectAsync(RealNode node, IReadOnlyDictionary<string, Login> tenants, string place)
    {
        var names = place.Split(':');
        var client = await RespClient.TryConnectAsync(node.RespPort, Patience, tenants.GetValueOrDefault(names[0]))
            ?? throw new IOException($"{node.Name} takes no connection of tenant {names[0]}");
        if (names.Length == 1 || await client.AskAsync("SELECT", names[1]) is { IsError: false })
            return client;
        client.Dispose();
        throw new IOException($"{node.Name} has no database {place}");
    }

    /// <summary>
    /// True if an answer contains everything in the recorded one. HTTP answers may have additional fields, and fields that depend on the
    /// time are ignored.
    /// </summary>
    public bool Accepts(string actual)
    {
        if ((Text.Contains(" EXPIRETIME ", StringComparison.Ordinal) || Text.Contains(" TTL ", StringComparison.Ordinal)) && !Answer.StartsWith('-'))
            return long.TryParse(actual, out var date) && Math.Abs(date - long.Parse(Answer)) <= DateTolerance;
        if (!Text.StartsWith("http ", StringComparison.Ordinal))
            return actual == Answer;
        return Answer.Split(' ', 2) is [var status, var body] && actual.Split(' ', 2) is [var actualStatus, var actualBody] && status == actualStatus
            && Contains(JsonElement.Parse(actualBody), JsonElement.Parse(body));
    }

    private static bool Contains(JsonElement actual, JsonElement expected) => expected.ValueKind == actual.ValueKind && expected.ValueKind switch
    {
        JsonValueKind.Object => expected.EnumerateObject()
            .All(f => actual.TryGetProperty(f.Name, out var found) && (Volatile.Contains(f.Name) || Contains(found, f.Value))),
        JsonValueKind.Array => expected.GetArrayLength() == actual.GetArrayLength() && expected.EnumerateArray().Zip(actual.EnumerateArray())
            .All(p => Contains(p.Second, p.First)),
        _ => expected.GetRawText() == actual.GetRawText(),
    };

    private static async Task<string> AskHttpAsync(RealNode node, string method, string path)
    {
        using var http = new HttpClient { Timeout = Patience };
        using var request = new HttpRequestMessage(new HttpMethod(method), new Uri($"http://127.0.0.1:{node.HttpPort}{path}"));
        using var answer = await http.SendAsync(request);
        var body = await answer.Content.ReadAsStringAsync();
        return $"{(int)answer.StatusCode} "
            + $"{(answer.Content.Headers.ContentType?.MediaType == "application/json" ? body : JsonSerializer.Serialize(body, Plain))}";
    }

    /// <summary>Formats a reply: only the code of an error, and a digest of a long text or list.</summary>
    private static string Render(RespReply reply) => reply switch
    {
        { IsError: true } => $"error {reply.ErrorCode}",
        { IsNil: true } => "nil",
        { Items: { Count: > LongList } items } => $"{items.Count} items, {Digest(string.Join(", ", items.Select(Render)))}",
        { Items: { } items } => $"[{string.Join(", ", items.Select(Render))}]",
        { Kind: ':' } => reply.Text!,
        { Text.Length: > LongText } => $"{reply.Text.Length} characters, {Digest(reply.Text)}",
        _ => JsonSerializer.Serialize(reply.Text, Plain),
    };

    private static string Digest(string text) => $"sha256 {Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(text)))}";

    private static List<string> Split(string question)
    {
        var words = new List<string>();
        for (var i = 0; i < question.Length;)
        {
            var end = question[i] == '"' ? EndOfText(question, i) : question.IndexOf(' ', i) is var space and >= 0 ? space : question.Length;
            words.Add(question[i] == '"' ? JsonSerializer.Deserialize<string>(question[i..end])! : question[i..end]);
            i = end + 1;
        }

        return words;
    }

    private static int EndOfText(string question, int start)
    {
        var i = start + 1;
        while (question[i] != '"')
            i += question[i] == '\\' ? 2 : 1;
        return i + 1;
    }
}
