namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>
/// Draws pipelines whose replies, data and notifications Redis and RaftKv must share. The commands depend on no order of fields, no clock and no
/// chance, and avoid the differences that the manual lists.
/// </summary>
internal sealed class PipelineDraws(Random random)
{
    public const string Channel = "news";

    private const int KeysOfType = 12;

    private static readonly char[] Types = [.. "vhlszx"];
    private static readonly string[] Fields = ["f", "g", "h", ""];

    /// <summary>
    /// A word that begins with <c>@</c> is a key of the type with that letter, and one with <c>!</c> a key that the command may remove. <c>V</c> is a
    /// value, <c>F</c> a field or a member, and <c>N</c> a small number.
    /// </summary>
    private static readonly string[] Patterns = """
        SET @v V; GET @v; SET @v V NX; SET @v V XX GET; SETNX @v V; INCR @v; INCRBY @v N; APPEND @v N; STRLEN @v; GETDEL !v; DEL !v; DEL !v !h !l
        MSET @v V @v V; MGET @v @v @v; EXISTS @v @l @z; TYPE @v; EXPIREAT @v 99999999999; PERSIST @v; EXPIRETIME @v; SET @v V KEEPTTL
        HSET @h F V; HSETNX @h F V; HGET @h F; HMGET @h F F; HDEL !h F F; HINCRBY @h F N; HLEN @h; EXPIREAT @h 99999999999
        LPUSH @l V; RPUSH @l V V; LPOP !l; RPOP !l N; LRANGE @l 0 -1; LLEN @l; LSET @l N V; LREM !l 0 V; LINDEX @l N
        SADD @s F F; SREM !s F; SISMEMBER @s F; SCARD @s
        ZADD @z N F; ZINCRBY @z 0.5 F; ZREM !z F; ZPOPMIN !z; ZSCORE @z F; ZRANGE @z 0 -1 WITHSCORES
        XADD @x 1-* F V; XADD @x MAXLEN 3 1-* F V; XLEN @x; XRANGE @x - +
        PING; ECHO V; PUBLISH news V; HSET @h F; SET @v V EX never
        """.Split([';', '\n'], StringSplitOptions.TrimEntries);

    /// <summary>Each script fails before its first write or not at all, because only Redis keeps the writes before an error.</summary>
    private static readonly (string Source, string Keys)[] Scripts =
    [
        ("return redis.call('INCR', KEYS[1])", "@v"),
        ("return redis.call('GET', KEYS[1])", "@v"),
        ("local v = redis.call('GET', KEYS[1]) redis.call('SET', KEYS[2], v or ARGV[1]) return v", "@v @v"),
        ("local n = redis.call('RPUSH', KEYS[1], ARGV[1]) redis.call('PUBLISH', 'news', n) return n", "@l"),
        ("return {redis.pcall('HSET', KEYS[1], 'f', ARGV[1]), redis.pcall('RPUSH', KEYS[2], ARGV[1]), redis.pcall('LLEN', KEYS[2])}", "@h @l"),
    ];

    // The keys that the present transaction has named. One over several groups reports nothing for a key that it creates and removes.
    private HashSet<string>? _queuedKeys;
    private bool _hasWrongTypes, _hasLongValues;
    private int _keys;

    public static IReadOnlyList<string> Keys { get; } = [.. Types.SelectMany(type => Enumerable.Range(0, KeysOfType).Select(i => KeyOf(type, i)))];

    /// <summary>Returns commands that read all data of the selected database, whatever the type of each key is.</summary>
    public static IEnumerable<string[]> ReadAll() => Keys.SelectMany(static key => new string[][]
    {
        ["EXPIRETIME", key], ["GET", key], ["HLEN", key], ["HMGET", key, .. Fields], ["LRANGE", key, "0", "-1"], ["SCARD", key],
        ["SMISMEMBER", key, .. Fields], ["ZRANGE", key, "0", "-1", "WITHSCORES"], ["XRANGE", key, "-", "+"],
    }).Append(["DBSIZE"]);

    /// <summary>Most pipelines repeat a few commands, as programs do. A node combines only such runs.</summary>
    public List<string[]> Next()
    {
        var patterns = random.Next(4) switch
        {
            0 => Patterns,
            1 => [Patterns[0], Patterns[1], .. random.GetItems(Patterns, random.Next(2))],
            _ => random.GetItems(Patterns, random.Next(1, 6)),
        };
        (_keys, _hasWrongTypes, _hasLongValues) = (OneIn(3) ? 2 : KeysOfType, OneIn(3), OneIn(5));
        var (scripts, transactions, selects) = (Rate(), Rate(), OneIn(5) ? 20 : int.MaxValue);
        var pipeline = new List<string[]>();
        for (var items = random.Next(1, OneIn(4) ? 200 : 30); items > 0; items--)
        {
            if (!OneIn(transactions))
            {
                pipeline.Add(Command());
                continue;
            }

            _queuedKeys = [];
            pipeline.AddRange([["MULTI"], .. Enumerable.Range(0, random.Next(5)).Select(_ => Command()), [OneIn(12) ? "DISCARD" : "EXEC"]]);
            _queuedKeys = null;
        }

        return pipeline;

        int Rate() => OneIn(3) ? random.Next(1, 9) : int.MaxValue;

        string[] Command() => OneIn(selects) ? ["SELECT", $"{random.Next(2)}"] : OneIn(scripts) ? Script() : Fill(Of(patterns));
    }

    private static string KeyOf(char type, int number) => $"key-{type}-{number}";

    private string[] Script()
    {
        var (source, pattern) = Of(Scripts);
        var keys = Fill(pattern);
        return ["EVAL", source, $"{keys.Length}", .. keys, Value()];
    }

    private string[] Fill(string pattern) => Array.ConvertAll(pattern.Split(' '), word => word switch
    {
        ['@' or '!', var type] => Key(type, mayRemove: word[0] == '!'),
        "V" => Value(),
        "F" => Of(Fields),
        "N" => $"{random.Next(4)}",
        _ => word,
    });

    private string Key(char type, bool mayRemove)
    {
        var key = KeyOf(_hasWrongTypes && OneIn(10) ? Of(Types) : type, random.Next(_keys));
        return _queuedKeys?.Add(key) is false && mayRemove ? "absent" : key;
    }

    private string Value() => _hasLongValues && OneIn(8) ? new string('x', random.Next(1_000, 9_000)) : OneIn(8) ? "text" : $"{random.Next(100)}";

    private T Of<T>(T[] choices) => choices[random.Next(choices.Length)];

    private bool OneIn(int count) => random.Next(count) == 0;
}
