namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>Random commands on sorted sets for <see cref="RedisComparisonTests"/>. All keys are in one partition.</summary>
internal sealed class SortedSetDraws(Random random)
{
    // Redis defines ranges of members only if all scores are equal. So this key has only the score 0.
    private const string Words = "{z}words";

    private static readonly string[] Keys = ["{z}a", "{z}b", "{z}c", "{z}\0\u00ff"];
    private static readonly string[] Members = ["", "a", "a\0", "ab", "b", "\u00ff", "m1", "m20", "m33", new('w', 600)];
    private static readonly string[] Numbers = ["0", "1", "2", "3", "-1", "0.1", "1.5", "-2.5e-7", "1e16", "1e308", "20", "inf", "-inf", "+Infinity"];
    private static readonly string[] OddNumbers =
    [
        "", " 1", "1 ", " ", "x", "nan", "1e999", "1e-999", "0e-999", "5e-324", "0x10", "-0X1.8p1", "0x", "0x1p", "1e", ".5", "5.", ".", "+2", "01",
        "1\0", "infinit", " inf", "2.98023223876953125e-08", "1125899906842624.25", "1125899906842624.75", "9007199254740993",
    ];

    private static readonly string[] Indexes = ["0", "0", "1", "2", "5", "30", "-1", "-1", "-2", "-30", "500", "-500"];
    private static readonly string[] OddIndexes = ["", "x", "1.5", "-0", "9223372036854775807", "-9223372036854775808"];

    public string[] Next()
    {
        var key = Of(Keys);
        return random.Next(42) switch
        {
            < 6 => ["ZADD", key, .. Many(random.Next(3), () => [Of("NX", "xx", "GT", "LT", "CH", "ch", "INCR")]),
                .. Many(random.Next(1, 4), () => [Score(), Of(Members)]), .. Rarely("1")],
            < 9 => ["ZADD", key, .. Enumerable.Range(0, Of(10, 32, 33, 140)).SelectMany(i => new[] { $"{random.Next(25)}", $"m{i}" })],
            9 or 10 => ["ZINCRBY", key, Score(), Of(Members)],
            11 => ["ZREM", key, .. Many(random.Next(1, 6), () => [Of(Members)])],
            12 or 13 => [Of("ZSCORE", "ZRANK", "ZREVRANK"), key, Of(Members), .. Rarely("x")],
            14 => ["ZMSCORE", key, .. Many(random.Next(1, 4), () => [Of(Members)])],
            15 => [Of("ZCARD", "TYPE", "EXPIRETIME"), key],
            16 => [Of("ZPOPMIN", "ZPOPMAX"), key, .. Maybe(Index()), .. Rarely("1")],
            17 => ["ZMPOP", .. Sources(out _), Of("MIN", "max", "MIN", "MAX", "x"), .. Maybe("COUNT", Index()), .. Rarely("COUNT", "1")],
            18 or 19 => [Of("ZRANGE", "ZREVRANGE"), key, Index(), Index(), .. Options("REV")],
            20 or 21 => ["ZRANGE", key, ScoreBound(), ScoreBound(), .. Options("REV"), "BYSCORE", .. Options("REV")],
            22 or 23 => [Of("ZRANGEBYSCORE", "ZREVRANGEBYSCORE"), key, ScoreBound(), ScoreBound(), .. Options("WITHSCORES")],
            24 => [Of("ZCOUNT", "ZCOUNT", "ZREMRANGEBYSCORE"), key, ScoreBound(), ScoreBound()],
            25 => ["ZREMRANGEBYRANK", key, Index(), Index()],
            26 => ["ZRANGESTORE", key, Of(Keys), .. Of<string[]>([Index(), Index()], [ScoreBound(), ScoreBound(), "BYSCORE"]), .. Options("REV")],
            27 => ["ZADD", Words, .. Many(Of(1, 3, 50), () => ["0", random.Next(2) == 0 ? Of(Members) : $"m{random.Next(60)}"])],
            28 => [Of("ZRANGEBYLEX", "ZREVRANGEBYLEX"), Words, MemberBound(), MemberBound(), .. Options("BYLEX")],
            29 => [.. Of<string[]>(["ZRANGE"], ["ZRANGESTORE", key]), Words, MemberBound(), MemberBound(), "BYLEX", .. Options("REV")],
            30 => [Of("ZLEXCOUNT", "ZLEXCOUNT", "ZREMRANGEBYLEX"), Words, MemberBound(), MemberBound()],
            < 35 => [Of("ZUNION", "ZINTER", "ZDIFF"), .. Combination(isStored: false), .. Of<string[]>(["WITHSCORES"], [])],
            < 38 => [Of("ZUNIONSTORE", "ZINTERSTORE", "ZDIFFSTORE"), key, .. Combination(isStored: true)],
            38 => ["ZINTERCARD", .. Sources(out _), .. Maybe("LIMIT", Index()), .. Rarely("WITHSCORES")],
            39 => Of<string[]>(["ZRANDMEMBER", key, Of("0", "x", "-9223372036854775808"), .. Maybe("WITHSCORES"), .. Rarely("x")],
                ["ZSCAN", key, Of("0", "0", "x"), "MATCH", Of("m20", "none"), "COUNT", Of("1000", "1000", "0")]),
            40 => ["EXPIREAT", key, "99999999999"],
            _ => Of<string[]>(["SET", key, "text"], ["DEL", key], ["DEL", .. Keys[..2]], ["DEL", .. Keys[2..]]),
        };
    }

    /// <summary>Negative weights give the score -0, which Redis keeps in a large set.</summary>
    private string[] Combination(bool isStored) =>
    [
        .. Sources(out var count),
        .. Maybe(["WEIGHTS", .. Many(count, () => [isStored ? Of("1", "2", "0.1", "3", "inf") : Score()])]),
        .. Maybe("aggregate", Of("SUM", "min", "MAX", "MAX", "x")),
        .. Rarely(Of("WEIGHTS", "AGGREGATE", "WITHSCORES", "LIMIT")),
    ];

    private string[] Sources(out int count)
    {
        count = random.Next(1, 4);
        return [random.Next(20) == 0 ? Of("0", "-1", "x", "99") : $"{count}", .. Many(count, () => [random.Next(8) == 0 ? Words : Of(Keys)])];
    }

    private string[] Options(string word) =>
    [
        .. Many(random.Next(3), () => Of<string[]>([word], ["WITHSCORES"], ["withscores"], ["LIMIT", Index(), Index()])),
        .. Rarely(Of("LIMIT", "REV", "x")),
    ];

    private string Score() => Of(random.Next(6) == 0 ? OddNumbers : Numbers);

    private string Index() => Of(random.Next(15) == 0 ? OddIndexes : Indexes);

    private string ScoreBound() => Of("", "", "(") + (random.Next(4) == 0 ? Of("-inf", "inf") : Score());

    private string MemberBound() => random.Next(3) == 0 ? Of("-", "+", "-", "+", "-", "+", "", "a", "+a") : Of("[", "(") + Of(Members);

    private T Of<T>(params T[] choices) => choices[random.Next(choices.Length)];

    private string[] Maybe(params string[] words) => random.Next(3) == 0 ? words : [];

    private string[] Rarely(params string[] words) => random.Next(25) == 0 ? words : [];

    private static string[] Many(int count, Func<string[]> draw) => [.. Enumerable.Range(0, count).SelectMany(_ => draw())];
}
