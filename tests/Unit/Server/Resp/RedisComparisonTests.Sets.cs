using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <content>Sets and HyperLogLogs.</content>
public sealed partial class RedisComparisonTests
{
    [SkippableFact]
    public Task Random_commands_on_sets_have_the_replies_of_Redis() => CompareAsync(3, 1, 1_000, DrawForSets);

    [SkippableFact]
    public Task HyperLogLogs_have_the_bytes_and_estimates_of_Redis() => CompareAsync(4, 1, 300, DrawForHyperLogLogs);

    private static string[] DrawForSets(Random random, string key, bool inMulti)
    {
        return random.Next(inMulti ? 26 : 28) switch
        {
            < 4 => ["SADD", key, .. Some(Names)],
            4 or 5 => [Of("SADD", "SADD", "SREM"), key, .. Enumerable.Range(random.Next(20), random.Next(1, 80)).Select(i => $"n{i}")],
            6 => ["SREM", key, .. Some(Names)],
            7 => [Of("SISMEMBER", "SMISMEMBER"), key, .. Some(Names)],
            8 or 9 => [Of("SMEMBERS", "SCARD"), key],
            10 => ["SRANDMEMBER", key, Of("0", "1000", "x", "9223372036854775807", "-9223372036854775808"), .. Maybe("x")],
            11 => ["SPOP", key, Of("0", "1000", "x", "-1", "9223372036854775807"), .. Maybe("x")],
            12 => ["SSCAN", key, Of("0", "0", "x"), "COUNT", Of("1000", "1000", "0"), .. Maybe("MATCH", Of("n1*", "?", "f*"))],
            < 16 => ["SMOVE", key, Of(Keys), Of(Names)],
            < 19 => [Of("SINTER", "SUNION", "SDIFF"), .. Some(Keys)],
            < 22 => [Of("SINTERSTORE", "SUNIONSTORE", "SDIFFSTORE"), key, .. Some(Keys)],
            22 => ["SINTERCARD", Of("1", "2", "2", "3", "0", "x"), key, Of(Keys), .. Maybe(Of(Keys)), .. Maybe("LIMIT", Of("0", "2", "-1", "x"))],
            23 => random.Next(3) == 0 ? ["SET", key, "1"] : ["DEL", key],
            24 => random.Next(2) == 0 ? ["EXPIREAT", key, "99999999999"] : [Of("TYPE", "EXPIRETIME"), key],
            25 => ["SELECT", Of("0", "0", "1")],
            _ => [Of("RENAME", "COPY"), key, Of(Keys)],
        };

        string Of(params string[] choices) => choices[random.Next(choices.Length)];

        string[] Some(string[] choices) => random.GetItems(choices, random.Next(1, 4));

        string[] Maybe(params string[] words) => random.Next(3) == 0 ? words : [];
    }

    /// <summary>
    /// PFCOUNT names several keys, because Redis stores the estimate of a single one. A damaged value gets one element at a time, because Redis
    /// keeps the elements before the one that it refuses.
    /// </summary>
    private static string[] DrawForHyperLogLogs(Random random, string key, bool inMulti)
    {
        var other = Keys[random.Next(Keys.Length)];
        return random.Next(24) switch
        {
            < 8 => ["PFADD", key, .. Elements(random.Next(4) == 0 ? random.Next(1_500) : random.Next(4))],
            < 12 => ["GET", key],
            < 15 => ["PFCOUNT", key, random.Next(2) == 0 ? key : other],
            15 => ["PFMERGE", key, .. random.GetItems(Keys, random.Next(3))],
            16 or 17 => ["DEL", key],
            18 => random.Next(2) == 0 ? ["EXPIREAT", key, "99999999999"] : ["EXPIRETIME", key],
            19 => ["COPY", key, "damaged", "REPLACE"],
            20 => random.Next(2) == 0 ? ["APPEND", "damaged", "\u0081"] : ["SETRANGE", "damaged", $"{random.Next(40)}", $"{(char)random.Next(64)}"],
            21 => ["PFADD", "damaged", .. Elements(1)],
            22 => ["PFCOUNT", key, "damaged"],
            _ => ["GET", "damaged"],
        };

        IEnumerable<string> Elements(int count) =>
            Enumerable.Range(0, count).Select(_ => $"{new string('\u00fe', random.Next(20))}{random.Next(5_000)}");
    }
}
