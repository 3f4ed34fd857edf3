namespace RaftKv.Tests.Jepsenish.Upgrades;

/// <summary>Redis commands that write and read all five kinds of collections: small ones in one record, and large ones in many.</summary>
internal static class CollectionContent
{
    private const int Small = 6, Large = 300, ManyRuns = 3_000;

    public static IEnumerable<string> Writes =>
    [
        .. WritesOf(Small), .. WritesOf(Large), "PFADD visitors ada bob cy", "GEOADD places 13.4 52.5 berlin",
        // The elements of the deleted collection become garbage.
        $"SADD reused {Repeat(Large, i => $"old{i}")}", "DEL reused", "SADD reused new",
        "MULTI", "HSET both-hash field 1", "RPUSH both-list 1", "EXEC",
    ];

    public static IEnumerable<string> Reads =>
    [
        .. ReadsOf(Small), .. ReadsOf(Large), "PFCOUNT visitors", "GEOHASH places berlin", "SMEMBERS reused", "HGETALL both-hash",
        "LRANGE both-list 0 -1",
    ];

    /// <summary>From level 4: runs with gaps and with long elements between them, and removed ranges.</summary>
    public static IEnumerable<string> RunWrites =>
    [
        $"RPUSH run-list {Repeat(ManyRuns, ShortOrLong)}", "LTRIM run-list 700 -301", "LREM run-list 1 v1501", "LINSERT run-list AFTER v1234 between",
        $"LSET run-list 50 {ShortOrLong(0)}", "LPUSH run-list first",
        .. Enumerable.Range(1, 4 * Large).Chunk(Large)
            .SelectMany(ids => ids.Select(i => $"XADD run-stream MAXLEN ~ 1000 {i}-1 field {ShortOrLong(i)}").Prepend("MULTI").Append("EXEC")),
        "XTRIM run-stream MINID 444", "XDEL run-stream 700-1 701-1 850-1", "XGROUP CREATE run-stream gone 0",
        "XREADGROUP GROUP gone ada STREAMS run-stream >", "XGROUP DESTROY run-stream gone",
        $"RPUSH run-old {Repeat(ManyRuns, ShortOrLong)}", "DEL run-old", $"RPUSH run-old {Repeat(Large, i => $"new{i}")}", "RENAME run-old run-new",
    ];

    /// <summary>Also changes stored runs. Each change is undone, so the answers stay valid.</summary>
    public static IEnumerable<string> RunReads =>
    [
        "LINSERT run-list BEFORE v2001 extra", "LPOS run-list extra", "LREM run-list 1 extra", "RPUSH run-list last", "RPOP run-list",
        "LRANGE run-list 0 -1", "LINDEX run-list 1000", "XLEN run-stream", "XRANGE run-stream - +", "XREVRANGE run-stream 703 698",
        "XINFO GROUPS run-stream", "EXISTS run-old", "LRANGE run-new 0 -1",
    ];

    /// <summary>Every hundredth element is too long for a run.</summary>
    private static string ShortOrLong(int i) => $"v{i}".PadRight(i % 100 == 0 ? 250 : 0, 'x');

    private static string[] WritesOf(int n) =>
    [
        $"HSET hash{n} {Repeat(n, i => $"f{i} v{i}")}", $"HDEL hash{n} f2", $"HINCRBY hash{n} count 7", $"EXPIREAT hash{n} {StoredContent.Far}",
        $"RPUSH list{n} {Repeat(n, i => $"v{i}")}", $"LPUSH list{n} first", $"RPOP list{n}", $"LINSERT list{n} BEFORE v3 between",
        $"SADD set{n} {Repeat(n, i => $"m{i}")}", $"SREM set{n} m2",
        $"ZADD sorted{n} {Repeat(n, i => $"{i % 50}.5 m{i}")} -inf lowest", $"ZINCRBY sorted{n} -10 m3", $"ZREM sorted{n} m2",
        .. Enumerable.Range(1, n).Select(i => $"XADD stream{n} {i}-1 field v{i}"),
        $"XDEL stream{n} 5-1", $"XGROUP CREATE stream{n} workers 0", $"XREADGROUP GROUP workers ada COUNT 3 STREAMS stream{n} >",
        $"XACK stream{n} workers 1-1", $"XCLAIM stream{n} workers bob 0 2-1",
    ];

    private static string[] ReadsOf(int n) =>
    [
        $"HGETALL hash{n}", $"HGET hash{n} count", $"EXPIRETIME hash{n}", $"LRANGE list{n} 0 -1", $"SMEMBERS set{n}", $"SCARD set{n}",
        $"ZRANGE sorted{n} 0 -1 WITHSCORES", $"ZRANK sorted{n} m4", $"XRANGE stream{n} - +", $"XINFO GROUPS stream{n}", $"XPENDING stream{n} workers",
    ];

    private static string Repeat(int count, Func<int, string> element) => string.Join(' ', Enumerable.Range(1, count).Select(element));
}
