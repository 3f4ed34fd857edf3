using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <content>Streams. Ids are explicit, and an entry is idle only if a claim has made it so.</content>
public sealed partial class RedisComparisonTests
{
    private static readonly string[] OddIds =
    [
        "-", "+", "$", ">", "*x", "", "x", "0", "0-0", "1-", "-1", "1-2-3", "01-+2", " 3", "3 ", "(", "(-", "(0-0", "5-*", "18446744073709551616",
        "(18446744073709551615-18446744073709551615",
    ];

    private static readonly string[] TimeFields = ["idle", "seen-time", "radix-tree-keys", "radix-tree-nodes"];

    [SkippableTheory]
    [InlineData(3, 1)]
    [InlineData(4, 4)]
    public Task Random_commands_for_streams_have_the_replies_of_Redis(int seed, int partitions) =>
        CompareAsync(seed, partitions, static (random, pair) => pair.CompareAsync(random.Next(pair.Queued is null ? 40 : 6) == 0
            ? [pair.Queued is null ? "MULTI" : "EXEC"] : DrawForStream(random)));

    private static string[] DrawForStream(Random random)
    {
        var (key, group, consumer) = (Of("a", "a", "a", "b", "b", ""), Of("g", "g", "g", "g", "gg", ""), Of("c", "c", "cc", "", "\u00ff"));
        string[] command = random.Next(60) switch
        {
            < 14 => ["XADD", key, .. Maybe(12, "NOMKSTREAM"), .. Maybe(12, Rule()), random.Next(3) == 0 ? Id() : $"{random.Next(12)}-*", "f",
                new string('v', random.Next(8) == 0 ? 500 : 1), .. Maybe(4, "f", "")],
            14 => ["XTRIM", key, .. Rule(), .. Maybe(8, "LIMIT", Count())],
            15 or 16 => ["XDEL", key, Id(), Id(), Id()],
            17 => ["XSETID", key, Id(), .. Maybe(2, "ENTRIESADDED", Of("0", "5", "100", "-1")), .. Maybe(2, "MAXDELETEDID", Id())],
            < 21 => [Of("XRANGE", "XREVRANGE"), key, End("-"), End("+"), .. Maybe(2, "COUNT", Count())],
            21 => [Of("XLEN", "TYPE", "EXISTS"), key],
            22 or 23 => ["XREAD", .. Maybe(2, "COUNT", Count()), "STREAMS", key, Of("a", "b"), Id(), Of("$", Id())],
            < 31 => ["XREADGROUP", "GROUP", group, consumer, .. Maybe(2, "COUNT", Count()), .. Maybe(6, "NOACK"), "STREAMS", key, Of(">", ">", Id())],
            31 or 32 => ["XREADGROUP", "GROUP", group, consumer, "COUNT", "2", "STREAMS", key, Of("a", "b"), Of(">", "0"), Of(">", Id())],
            < 36 => ["XGROUP", "CREATE", key, group, Of("0", "$", Id()), .. Maybe(2, "MKSTREAM"), .. Maybe(4, "ENTRIESREAD", Count())],
            36 => ["XGROUP", "SETID", key, group, Of("0", "$", Id()), .. Maybe(3, "ENTRIESREAD", Count())],
            37 => random.Next(3) == 0 ? ["XGROUP", "DESTROY", key, group] : ["XGROUP", Of("CREATECONSUMER", "DELCONSUMER"), key, group, consumer],
            38 or 39 => ["XACK", key, group, Id(), Id(), Id()],
            40 => ["XPENDING", key, group],
            < 44 => ["XPENDING", key, group, .. Maybe(3, "IDLE", Idle()), End("-"), End("+"), Count(), .. Maybe(2, consumer)],
            < 48 => ["XCLAIM", key, group, consumer, Idle(), Id(), Id(), Id(), .. Maybe(2, "FORCE"), .. Maybe(3, "JUSTID"),
                .. Maybe(2, Of("IDLE", "TIME"), "600000"), .. Maybe(4, "RETRYCOUNT", Count()), .. Maybe(6, "LASTID", Id())],
            < 51 => ["XAUTOCLAIM", key, group, consumer, Idle(), End("-"), .. Maybe(2, "COUNT", Count()), .. Maybe(3, "JUSTID")],
            < 55 => ["XINFO", "STREAM", key, .. Maybe(2, ["FULL", .. Maybe(2, "COUNT", Count())])],
            < 58 => ["XINFO", "GROUPS", key],
            58 => ["XINFO", "CONSUMERS", key, group],
            _ => random.Next(6) == 0 ? ["SET", "b", "1"] : ["DEL", Of("a", "b", "b", "")],
        };
        return command[0][0] != 'X' || random.Next(25) > 0 ? command : random.Next(2) == 0 ? command[..^1] : [.. command, "x"];

        string Of(params string[] choices) => choices[random.Next(choices.Length)];

        string[] Maybe(int oneIn, params string[] words) => random.Next(oneIn) == 0 ? words : [];

        string Id() => random.Next(25) == 0 ? Of(OddIds) : $"{Of("11", "11", $"{random.Next(12)}")}{Of("", "-0", "-1", $"-{random.Next(9)}")}";

        string End(string end) => Of(end, end, Id(), "(" + Id());

        string Count() => Of("1", "1", "2", "3", "100", "100", "0", "-1", Of("-2", "x"));

        string Idle() => Of("0", "0", "300000", "300000", Of("-1", "x"));

        string[] Rule() => random.Next(2) == 0 ? ["MAXLEN", .. Maybe(3, "="), Count()] : ["MINID", .. Maybe(3, "="), Id()];
    }

    /// <summary>Removes times, and the sizes of Redis' tree, from the items of an array or a map.</summary>
    private static void MaskStreamTimes(string[] command, List<string> items)
    {
        if (command[0] is not ("XINFO" or "XPENDING"))
            return;
        if (items is [['$', ..], .., [':', ..], [':', ..]])
            items[^2] = "";
        for (var i = 1; i < items.Count; i++)
        {
            if (Array.Exists(TimeFields, field => items[i - 1] == $"${field.Length}\r\n{field}\r\n"))
                items[i] = "";
        }
    }
}
