using System.Globalization;
using System.Net.Sockets;
using RaftKv.Engine.State;
using RaftKv.Hosting.Tenants;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>
/// Sends the same random commands to redis-server 7.0 and to a node, on three connections. The replies are equal byte for byte, except for the
/// order of fields. The commands avoid the differences that the manual lists.
/// </summary>
[Trait(Tier.Name, Tier.Wide.Redis)]
public sealed partial class RedisComparisonTests
{
    private static readonly string[] Keys = ["a", "b", "c", "", "k\0\r\n\u00ff"];
    private static readonly string[] Names = ["f", "g", "", "0", "f\0", "\u00ff\u00fe", "n1", "n64", new('w', 1_100)];
    private static readonly string[] Integers =
        ["0", "1", "-1", "-0", "+1", "01", " 1", "1 ", "", "x", "1.5", "9223372036854775807", "-9223372036854775808", "9223372036854775808"];

    // Their sums are exact in binary and in decimal.
    private static readonly string[] Floats = ["0.5", "-1.25", "1e2", "3", ".5", "5.", "+2", "", "x", " 1", "1 ", "1e", "nan", "inf", "-inf", "1\0"];

    [SkippableTheory]
    [InlineData(1, 1)]
    [InlineData(2, 4)]
    public Task Random_commands_have_the_replies_of_Redis(int seed, int partitions) => CompareAsync(seed, partitions, 2_000, Draw);

    /// <param name="draw">Returns a command for a key; its last argument is true inside MULTI.</param>
    private static Task CompareAsync(int seed, int partitions, int steps, Func<Random, string, bool, string[]> draw) =>
        CompareAsync(seed, partitions, (random, pair) => StepAsync(random, pair, draw), steps);

    private static Task CompareAsync(int seed, int partitions, Func<Random, Pair, Task> stepAsync, int steps = 2_000) =>
        ConnectAsync(seed, partitions, async pairs =>
        {
            var random = new Random(seed);
            for (var step = CaseCount.Or(steps); step > 0; step--)
                await stepAsync(random, pairs[random.Next(pairs.Count)]);
        });

    /// <summary>Starts both servers, and runs a test with three pairs of connections. The first pair uses RESP3.</summary>
    private static async Task ConnectAsync(int seed, int partitions, Func<List<Pair>, Task> testAsync)
    {
        using var redis = await RedisProcess.StartAsync();
        var pairs = new List<Pair>();
        try
        {
            using var fixture = new RespFixture(schedule: static item => item.Execute(), channels: KeyEventSettingTests.CreateHub("K"));
            fixture.Executor.FeatureLevel = FeatureLevel.Current;
            var token = await fixture.CreateTenantAsync("shop", new TenantSettings { Partitions = partitions });
            for (var i = 0; i < 3; i++)
            {
                pairs.Add(new Pair(fixture.Connect(), new TcpClient("127.0.0.1", redis.Port) { NoDelay = true, ReceiveTimeout = 60_000 }, seed));
                await pairs[i].OursAsync(["AUTH", "shop", token]);
            }

            pairs[0].Theirs(["HELLO", "3"]);
            await pairs[0].OursAsync(["HELLO", "3"]);
            await testAsync(pairs);
        }
        finally
        {
            pairs.ForEach(p => p.Dispose());
        }
    }

    private static async Task StepAsync(Random random, Pair pair, Func<Random, string, bool, string[]> draw)
    {
        var key = Keys[random.Next(Keys.Length)];
        var choice = random.Next(pair.Queued is null ? 40 : 8);
        if (choice == 0)
            await pair.CompareAsync([pair.Queued is null ? "MULTI" : random.Next(10) == 0 ? "DISCARD" : "EXEC"]);
        // Redis also notices that an absent key was created and deleted again.
        else if (choice is 8 or 9 && pair.Theirs(["EXISTS", key]) == ":1\r\n")
            await pair.CompareAsync(["WATCH", key]);
        else
            await pair.CompareAsync(draw(random, key, pair.Queued is not null));
    }

    private static string[] Draw(Random random, string key, bool inMulti)
    {
        return random.Next(inMulti ? 30 : 34) switch
        {
            < 3 => [Of("HSET", "HMSET"), key, .. Many(random.Next(1, 4), () => [Of(Names), Value()])],
            3 => ["HSET", key, .. Enumerable.Range(0, random.Next(55, 70)).SelectMany(i => new[] { $"n{i}", $"{i}" })],
            4 => ["HDEL", key, .. Enumerable.Range(0, random.Next(1, 70)).Select(i => $"n{i}")],
            5 => ["HDEL", key, .. Many(random.Next(1, 12), () => [Of(Names)])],
            6 => ["HSETNX", key, Of(Names), Value()],
            7 or 8 => ["HINCRBY", key, Of(Names), Of(Integers)],
            9 => ["HINCRBYFLOAT", key, "float", Of(Floats)],
            10 => ["HSET", key, "float", Of("x", "", "1.5", " 1", "1e2")],
            < 14 => [Of("HGET", "HEXISTS", "HSTRLEN"), key, Of(Names)],
            14 => ["HMGET", key, .. Many(random.Next(1, 5), () => [Of(Names)])],
            < 18 => [Of("HGETALL", "HKEYS", "HVALS", "HLEN"), key],
            18 => ["HRANDFIELD", key, Of("0", "1000", "x", "9223372036854775807", "-9223372036854775808"), .. Maybe("WITHVALUES"), .. Maybe("x")],
            19 or 20 => ["HSCAN", key, Of("0", "0", "0", "x"), "COUNT", Of("1000", "1000", "0", "x"), .. Maybe("MATCH", Of("n1*", "*", "?", "f*")),
                .. Maybe("TYPE", "hash")],
            21 => [Of("HSET", "HGET", "HINCRBY", "HDEL", "HLEN"), key, .. Many(random.Next(4), () => ["1"])],
            22 => [Of("SET", "SETNX", "GETSET"), key, Value()],
            23 => [Of("GET", "STRLEN", "INCR", "GETDEL"), key],
            24 or 25 => [Of("DEL", "EXISTS", "MGET"), key, Of(Keys)],
            26 => [Of("TYPE", "PERSIST", "EXPIRETIME"), key],
            27 => ["EXPIREAT", key, Of("1", "99999999999")],
            28 => ["APPEND", key, "1"],
            29 => ["SELECT", Of("0", "0", "1")],
            30 => [Of("RENAME", "RENAMENX"), key, Of(Keys)],
            31 => ["COPY", key, Of(Keys), .. Maybe("DB", Of("0", "1")), .. Maybe("REPLACE")],
            32 => ["MOVE", key, Of("0", "1")],
            _ => ["DBSIZE"],
        };

        string Of(params string[] choices) => choices[random.Next(choices.Length)];

        string Value() => random.Next(4) == 0 ? new string((char)random.Next(128, 256), random.Next(400, 1_100)) : Of(Integers);

        string[] Maybe(params string[] words) => random.Next(3) == 0 ? words : [];

        static IEnumerable<string> Many(int count, Func<string[]> draw) => Enumerable.Range(0, count).SelectMany(_ => draw());
    }

    /// <summary>Returns the reply that begins at a position, with its fields in order.</summary>
    private static string Normalize(string reply, ref int at, string[] command, List<string[]>? queued, int depth = 0)
    {
        var (start, type) = (at, reply[at]);
        at = reply.IndexOf("\r\n", at, StringComparison.Ordinal) + 2;
        var length = type is '$' or '*' or '%' or '~' ? int.Parse(reply.AsSpan(start + 1, at - start - 3), CultureInfo.InvariantCulture) : -1;
        at += type == '$' && length >= 0 ? length + 2 : 0;
        var head = reply[start..at];
        var items = new List<string>();
        for (var i = 0; i < (type == '%' ? 2 * length : type is '*' or '~' ? length : 0); i++)
            items.Add(command[0] == "EXEC" ? Normalize(reply, ref at, queued![i], null) : Normalize(reply, ref at, command, null, depth + 1));
        MaskStreamTimes(command, items);
        // If streams in two partitions refuse a read, either one may be named.
        head = type == '-' && command is ["XREADGROUP", .., "STREAMS", _, _, _, _] ? "-" : head;
        var size = (command[0], depth) switch
        {
            ("HRANDFIELD", 0) when command.Length > 3 && items is [['$', ..], ..] => 2,
            ("HGETALL", 0) or ("HSCAN", 1) => 2,
            ("HKEYS" or "HVALS" or "HRANDFIELD", 0) => 1,
            ("SMEMBERS" or "SINTER" or "SUNION" or "SDIFF" or "SPOP" or "SRANDMEMBER", 0) or ("SSCAN", 1) => 1,
            _ => int.MaxValue,
        };
        return head + string.Concat(items.Chunk(size).Select(c => string.Concat(c)).Order(StringComparer.Ordinal));
    }

    /// <summary>A connection to each of the servers.</summary>
    private sealed class Pair(RespFixture.Client ours, TcpClient theirs, int seed) : IDisposable
    {
        private readonly BufferedStream _stream = new(theirs.GetStream());

        /// <summary>Commands since MULTI; null outside of it.</summary>
        public List<string[]>? Queued { get; private set; }

        public RespFixture.Client Ours => ours;

        public Stream TheirStream => _stream;

        public string Theirs(string[] command) => TranscriptRecorder.Call(_stream, [.. command]);

        public Task<string> OursAsync(string[] command) => ours.DoAsync(command);

        public async Task CompareAsync(string[] command)
        {
            var (expected, actual, left, right) = (Theirs(command), await OursAsync(command), 0, 0);
            if (Normalize(expected, ref left, command, Queued) != Normalize(actual, ref right, command, Queued) || right != actual.Length)
            {
                Assert.Fail($"seed {seed}: {string.Join(" / ", (Queued ?? []).Append(command).Select(c => Show(string.Join(' ', c))))}"
                    + $"\nRedis:  {Show(expected)}\nRaftKv: {Show(actual)}");
            }

            Queued = command[0] == "MULTI" ? [] : command[0] is "EXEC" or "DISCARD" ? null : Queued;
            if (expected == "+QUEUED\r\n")
                Queued!.Add(command);
        }

        public void Dispose()
        {
            _stream.Dispose();
            theirs.Dispose();
        }

        private static string Show(string text) => TranscriptTests.Escape(text[..Math.Min(text.Length, 300)]);
    }
}
