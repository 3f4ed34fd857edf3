using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <content>Lists.</content>
public sealed partial class RedisComparisonTests
{
    private static readonly string[] ListKeys = ["{l}a", "{l}b", "{l}", "{l}\0\r\n\u00ff"];

    [SkippableFact]
    public Task Random_commands_on_lists_have_the_replies_of_Redis() => CompareAsync(3, 2, ListStepAsync);

    private static async Task ListStepAsync(Random random, Pair pair)
    {
        var key = ListKeys[random.Next(ListKeys.Length)];
        var exists = pair.Queued is null && pair.Theirs(["EXISTS", key]) == ":1\r\n";
        if (random.Next(pair.Queued is null ? 40 : 8) == 0)
            await pair.CompareAsync([pair.Queued is null ? "MULTI" : "EXEC"]);
        else
            await pair.CompareAsync(DrawForList(random, key, cannotWait: exists || pair.Queued is not null));
    }

    private static string[] DrawForList(Random random, string key, bool cannotWait)
    {
        return random.Next(cannotWait ? 29 : 25) switch
        {
            < 4 => [Of("LPUSH", "RPUSH", "LPUSHX", "RPUSHX"), key, .. Values(random.Next(1, 4))],
            4 => [Of("LPUSH", "RPUSH"), key, .. Values(random.Next(50, 70))],
            5 or 6 => [Of("LPOP", "RPOP"), key, .. Maybe(Number()), .. Rarely("1")],
            7 => ["LINDEX", key, Number()],
            8 => ["LSET", key, Number(), Value()],
            9 => ["LRANGE", key, Number(), Number()],
            10 or 11 => ["LRANGE", key, "0", "-1"],
            12 => ["LTRIM", key, Number(), Number()],
            < 16 => ["LINSERT", key, Of("BEFORE", "after", "AFTER", "x"), Value(), Value()],
            16 => ["LREM", key, Of("0", "1", "-1", "3", "-3", "x"), Value()],
            17 or 18 => ["LPOS", key, Value(), .. Maybe("RANK", Of("1", "2", "9", "-1", "-3", "0", "x")), .. Maybe("COUNT", Number()),
                .. Maybe("MAXLEN", Number()), .. Rarely("x")],
            19 => ["LMOVE", key, Of(ListKeys), End(), End()],
            20 => ["RPOPLPUSH", key, Of(ListKeys)],
            21 => ["LMPOP", .. KeysAndEnd()],
            22 => [Of("LLEN", "LLEN", "TYPE", "EXPIRETIME", "DEL"), key],
            23 => random.Next(5) == 0 ? ["SET", key, "text"] : ["EXPIREAT", key, "99999999999"],
            24 => ["COPY", key, Of(ListKeys), "REPLACE"],
            25 => [Of("BLPOP", "BRPOP"), .. Maybe(Of(ListKeys)), key, Timeout()],
            26 => ["BLMOVE", key, Of(ListKeys), End(), End(), Timeout()],
            27 => ["BRPOPLPUSH", key, Of(ListKeys), Timeout()],
            _ => ["BLMPOP", Timeout(), .. KeysAndEnd()],
        };

        string Of(params string[] choices) => choices[random.Next(choices.Length)];

        string End() => random.Next(12) == 0 ? "x" : Of("LEFT", "right");

        string Timeout() => Of("0", "1", "0.5", "1e1", "0", "-1", "x", "");

        string Number() => random.Next(8) == 0 ? Of(Integers) : $"{random.Next(-9, 9) * (random.Next(4) == 0 ? 9 : 1)}";

        string Value() => random.Next(40) == 0 ? new string('\u00fe', 600) : Of("", "a", "b", "c", "1");

        IEnumerable<string> Values(int count) => Enumerable.Range(0, count).Select(_ => Value());

        string[] KeysAndEnd() => [Of("2", "2", "2", "2", "1", "0", "9", "x"), Of(ListKeys), key, End(), .. Maybe("COUNT", Number()), .. Rarely("x")];

        string[] Maybe(params string[] words) => random.Next(2) == 0 ? words : [];

        string[] Rarely(params string[] words) => random.Next(12) == 0 ? words : [];
    }
}
