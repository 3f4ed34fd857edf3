using System.Globalization;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <content>GEO and SORT.</content>
public sealed partial class RedisComparisonTests
{
    [SkippableFact]
    public Task Random_commands_on_positions_have_the_replies_of_Redis() => CompareAsync(seed: 8, partitions: 4, steps: 1_000, DrawGeo);

    [SkippableFact]
    public Task Random_sorts_have_the_replies_of_Redis() => CompareAsync(seed: 9, partitions: 4, steps: 1_000, DrawSort);

    /// <summary>Searches name an order, because Redis' own depends on its cells.</summary>
    private static string[] DrawGeo(Random random, string key, bool inMulti)
    {
        return random.Next(inMulti ? 13 : 19) switch
        {
            < 4 => ["GEOADD", key, .. Maybe(Of("NX", "XX")), .. Maybe("CH"), .. Point(), Member(), .. Point(), Member()],
            4 => [Of("GEOPOS", "GEOHASH"), key, Member(), Member()],
            5 => ["GEODIST", key, Member(), Member(), .. Maybe(Unit())],
            6 => random.Next(8) > 0 ? ["ZRANGE", key, "0", "-1", "WITHSCORES"] : random.Next(4) > 0 ? ["DEL", key] : ["SET", key, "1"],
            < 9 => [Of("GEORADIUS", "GEORADIUS_RO"), key, .. Point(), Length(), Unit(), .. Options(), .. Details()],
            < 13 => ["GEOSEARCH", key, .. Shape(), "FROMLONLAT", .. Point(), .. Options(), .. Details()],
            13 => [Of("GEORADIUSBYMEMBER", "GEORADIUSBYMEMBER_RO"), key, Member(), Length(), Unit(), .. Options(), .. Details()],
            < 16 => ["GEOSEARCH", key, "FROMMEMBER", Member(), .. Shape(), .. Options(), .. Details()],
            16 => ["GEOSEARCHSTORE", Of("to", "c"), key, "FROMMEMBER", Member(), .. Shape(), .. Options()],
            17 => ["GEORADIUS", key, .. Point(), Length(), Unit(), .. Options(), Of("STORE", "STOREDIST"), "to"],
            _ => ["ZRANGE", "to", "0", "-1"],
        };

        string Of(params string[] choices) => choices[random.Next(choices.Length)];

        string[] Maybe(params string[] words) => random.Next(3) == 0 ? words : [];

        string Number(double value) => random.Next(100) == 0 ? Of("x", "", "-200", "nan") : value.ToString("R", CultureInfo.InvariantCulture);

        string[] Point() => random.Next(2) == 0 ? [Number(10 + random.NextDouble()), Number(50 + random.NextDouble())]
            : [Number((random.NextDouble() * 360) - 180), Number((random.NextDouble() * 140) - 70)];

        string Member() => $"m{random.Next(40)}";

        string Unit() => Of("km", "KM", "km", "mi", "m", "ft", "km", "mi", "yd");

        string Length() => Number(Math.Pow(10, random.NextDouble() * 3.3));

        string[] Shape() => random.Next(2) == 0 ? ["BYRADIUS", Length(), Unit()] : ["BYBOX", Length(), Length(), Unit()];

        string[] Options() => [Of("ASC", "DESC"), .. Maybe("COUNT", Of("1", "3", "100", "0")), .. random.Next(30) == 0 ? Maybe("x") : []];

        string[] Details() => [.. Maybe("WITHCOORD"), .. Maybe("WITHDIST"), .. Maybe("WITHHASH")];
    }

    /// <summary>
    /// Redis defines no order for equal texts as weights, and none for a set that is neither sorted nor stored. After a weight that is out of range,
    /// it also refuses later sorts. No key has three bytes: such keys of different partitions can have one <c>HeldKey</c> hash, and a transaction
    /// would wait for itself, because all groups of the fixture share their held keys.
    /// </summary>
    private static string[] DrawSort(Random random, string key, bool inMulti)
    {
        return random.Next(inMulti ? 12 : 20) switch
        {
            < 3 => key switch
            {
                "a" or "" => ["RPUSH", key, Element(), Element()],
                "b" => ["SADD", key, Element(), Element()],
                _ => ["ZADD", key, $"{random.Next(5)}", Element()],
            },
            3 => ["SET", $"wght{Element()}", random.Next(60) == 0 ? Of("x", "nan", "1 ", " ")
                : Of("1", "2", "-1.5", "", " 7", "1\0x", "inf")],
            4 => ["HSET", $"{Of("hash", "hash", "wght")}{Element()}", Of("f", "g"), $"{random.Next(9)}"],
            5 => ["DEL", random.Next(4) == 0 ? key : $"wght{Element()}"],
            6 => ["LRANGE", "to", "0", "-1"],
            < 10 => [Of("SORT", "SORT_RO"), key, .. Maybe("ALPHA"), .. Options(), .. Maybe("GET", Of("#", "none"))],
            < 12 => ["SORT", key == "b" ? "a" : key, "BY", "nosort", .. Options()],
            < 18 => [Of("SORT", "SORT", "SORT_RO"), key, .. Maybe(Get()), "BY", Of("wght*", "hash*->f", "wght*->g"), .. Options(),
                .. Maybe(Get()), .. Maybe("STORE", "to")],
            _ => ["SORT", key, .. Maybe("BY", "nosort"), .. Options(), .. Maybe(Get()), "STORE", "to"],
        };

        string Of(params string[] choices) => choices[random.Next(choices.Length)];

        string[] Maybe(params string[] words) => random.Next(3) == 0 ? words : [];

        string Element() => random.Next(200) == 0 ? "x" : $"{random.Next(-3, 45)}";

        string[] Get() => ["GET", Of("#", "wght*", "hash*->f", "hash*->", "hash*", "*", "wght**", "wght\0*", "#\0")];

        string[] Options() => [.. Maybe(Of("ASC", "DESC", "DESC")), .. Maybe("LIMIT", $"{random.Next(-1, 8)}", Of("-1", "0", "1", "3", "99", "x"))];
    }
}
