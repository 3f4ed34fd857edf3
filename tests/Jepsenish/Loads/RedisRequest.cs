using System.Text;
using RaftKv.Redis.Commands;
using RaftKv.Redis.Execution;

namespace RaftKv.Tests.Jepsenish.Loads;

/// <summary>
/// A command of <see cref="CommandTable"/> with a pattern for its arguments. A word with $ is an operand, words in brackets are repeated
/// <see cref="LoadCase.Width"/> times, and a semicolon begins a further command.
/// Invariant: each data command of the table has a pattern (LoadCaseTests) that a node accepts (LoadRequestTests).
/// </summary>
internal sealed record RedisRequest(string Pattern, DataKind? Kind, Bulk Bulk) : LoadRequest(Pattern, Kind, Bulk)
{
    /// <summary>SHA-1 of the script <c>return</c>.</summary>
    private const string EmptyScript = "63143b6f8007b98c53ca2149822777b3566f9241";

    public static IReadOnlyList<RedisRequest> All { get; } =
    [
        .. For(null,
            ["COPY $key $newKey", "COPY $key $newName", "RENAME $key $newName"],
            [
                "DEL [$anyKey]", "UNLINK [$anyKey]", "EXISTS [$anyKey]", "TOUCH [$anyKey]", "TYPE $key", "RENAMENX $key $newKey", "MOVE $key 1",
                "EXPIRE $key 1", "PEXPIRE $key 600000", "EXPIREAT $key 9000000000", "PEXPIREAT $key 9000000000000", "PERSIST $key",
                "TTL $key; PTTL $key; EXPIRETIME $key; PEXPIRETIME $key", "RANDOMKEY; DBSIZE", "FLUSHDB; FLUSHALL", "WATCH [$anyKey]",
                "MEMORY USAGE $key; OBJECT ENCODING $key",
            ]),
        .. For(DataKind.Strings,
            [
                "GET $key", "MGET [$anyKey]", "SET $key $value GET", "SET $newKey $value", "MSET [$anyKey $value]", "MSETNX [$newKey $value]",
                "GETSET $key $value", "GETEX $key EX 600", "APPEND $key $value", "GETRANGE $key 0 -1", "SETRANGE $newKey $bytes x",
                "BITOP XOR $newKey [$anyKey]", "PUBLISH channel $value", "KEYS *", "SCAN 0 COUNT 5000",
            ],
            [
                "SETNX $newKey $value", "SETEX $newKey 600 $value", "PSETEX $newKey 500 $value", "GETDEL $key", "STRLEN $key", "SUBSTR $key 0 -1",
                "INCR $newKey; DECR $newKey; INCRBY $newKey 2; DECRBY $newKey 2; INCRBYFLOAT $newKey 0.5", "LCS $key $neighbour",
                "GETBIT $key $bytes", "SETBIT $newKey $bytes 1", "BITCOUNT $key", "BITPOS $key 1", "BITFIELD $key [INCRBY u8 $bytes 1]",
                "BITFIELD_RO $key [GET u8 $bytes]", "LOCK.ACQUIRE $newName owner 60000", "LOCK.WITH $lease $token SET $leasedKey $value",
                "LOCK.ACQUIRE lock owner 5000; LOCK.RENEW lock owner 5000; LOCK.INFO lock; LOCK.RELEASE lock owner",
                "EVAL return(redis.call('GETSET',unpack(ARGV))) 0 $key $value", "EVAL_RO return(redis.call('MGET',unpack(ARGV))) 0 [$anyKey]",
                $"EVAL return 0; EVALSHA {EmptyScript} 0 $value; EVALSHA_RO {EmptyScript} 0",
                "LOCK.GUARD {0}guarded {0}lock; LOCK.UNGUARD {0}guarded", "LEASE.GRANT $newName 60000; LEASE.LIST",
                "LEASE.SET $lease $token $leasedKey $value; LEASE.KEEPALIVE $lease $token 600000", "LEASE.REVOKE $lease $token",
            ]),
        .. For(DataKind.Hashes,
            ["HGETALL $key", "HVALS $key", "HMGET $key [$index]", "HSET $key [$newName $value]", "HRANDFIELD $key $repeats WITHVALUES"],
            [
                "HMSET $key [$index $value]", "HSETNX $key $newName $value", "HDEL $key [$index]", "HINCRBY $key $newName 1", "HKEYS $key",
                "HINCRBYFLOAT $key $newName 0.5", "HGET $key $index", "HLEN $key", "HEXISTS $key $index", "HSTRLEN $key $index",
                "HSCAN $key 0 COUNT 5000",
            ]),
        .. For(DataKind.Lists,
            [
                "LRANGE $key 0 -1", "RPUSH $key [$value]", "LPOP $key $count", "LMOVE $key $anyKey LEFT RIGHT", "SORT $key ALPHA STORE $newKey",
                "SORT_RO $key ALPHA",
            ],
            [
                "LPUSH $newKey [$value]", "LPUSHX $key [$value]", "RPUSHX $key [$value]", "RPOP $key", "LLEN $key", "LINDEX $key $index",
                "LSET $key $index $value", "LTRIM $key $index -1", "LINSERT $key BEFORE $member $value", "LREM $key 0 $member", "LPOS $key $member",
                "RPOPLPUSH $key $neighbour", "LMPOP 1 $key LEFT COUNT $count", "BLPOP [$newKey] $key 1", "BRPOP $key 1",
                "BLMOVE $key $neighbour LEFT RIGHT 1", "BRPOPLPUSH $key $neighbour 1", "BLMPOP 1 1 $key LEFT COUNT $count",
            ]),
        .. For(DataKind.Sets,
            [
                "SMEMBERS $key", "SADD $key [$newMember]", "SPOP $key $count", "SRANDMEMBER $key $repeats", "SUNION $key [$neighbour]",
                "SINTER $key $neighbour", "SUNIONSTORE $newKey $key $neighbour", "SINTERSTORE $newKey $key $neighbour",
                "SDIFFSTORE $newKey $key $newKey",
            ],
            [
                "SREM $key [$member]", "SCARD $key", "SISMEMBER $key $member", "SMISMEMBER $key [$member]", "SSCAN $key 0 COUNT 5000",
                "SMOVE $key $newKey $member", "SINTERCARD 2 $key $neighbour", "SDIFF $key $newKey",
            ]),
        .. For(DataKind.SortedSets,
            [
                "ZRANGE $key 0 -1 WITHSCORES", "ZADD $key [$index $newMember]", "ZPOPMIN $key $count", "ZRANDMEMBER $key $repeats",
                "ZRANGESTORE $newKey $key 0 -1", "ZUNION 2 $key $neighbour", "ZUNIONSTORE $newKey 2 $key $neighbour",
            ],
            [
                "ZINCRBY $key 1 $member", "ZREM $key [$member]", "ZPOPMAX $key $count", "ZMPOP 1 $key MIN COUNT $count", "BZPOPMIN $key 1",
                "BZPOPMAX $key 1", "BZMPOP 1 1 $key MAX COUNT $count", "ZCARD $key", "ZSCORE $key $member", "ZMSCORE $key [$member]",
                "ZRANK $key $member; ZREVRANK $key $member", "ZSCAN $key 0 COUNT 5000", "ZREVRANGE $key 0 -1", "ZRANGEBYSCORE $key -inf +inf",
                "ZREVRANGEBYSCORE $key +inf -inf", "ZRANGEBYLEX $key - +", "ZREVRANGEBYLEX $key + -", "ZCOUNT $key -inf +inf; ZLEXCOUNT $key - +",
                "ZREMRANGEBYRANK $key 0 $index", "ZREMRANGEBYSCORE $key 0 $index", "ZREMRANGEBYLEX $key - +", "ZINTER 2 $key $neighbour",
                "ZDIFF 2 $key $newKey", "ZINTERCARD 2 $key $neighbour", "ZINTERSTORE $newKey 2 $key $neighbour", "ZDIFFSTORE $newKey 2 $key $newKey",
            ]),
        .. For(DataKind.Streams,
            [
                "XRANGE $key - +", "XADD $key * [field $value]", "XREAD STREAMS $key 0", "XINFO STREAM $key FULL COUNT 0",
                "XREADGROUP GROUP readers $newName STREAMS $key >; XGROUP SETID $key readers 0",
            ],
            [
                "XLEN $key", "XREVRANGE $key + -", "XDEL $key [$id]", "XTRIM $key MAXLEN $index", "XSETID $key 9000000000000-0",
                "XACK $key readers [$id]", "XPENDING $key readers - + $count", "XCLAIM $key readers $newName 0 [$id] FORCE",
                "XAUTOCLAIM $key readers $newName 0 0 COUNT $count", "XGROUP CREATE $key $newName 0",
            ]),
        .. For(DataKind.Positions,
            ["GEOSEARCH $key FROMLONLAT 0 0 BYRADIUS 20000 km ASC WITHCOORD", "GEOSEARCHSTORE $newKey $key FROMLONLAT 0 0 BYRADIUS 20000 km"],
            [
                "GEOADD $key [1 1 $newMember]", "GEOPOS $key [$member]", "GEOHASH $key [$member]", "GEODIST $key $member $member",
                "GEORADIUS $key 0 0 20000 km STORE $newKey", "GEORADIUS_RO $key 0 0 20000 km", "GEORADIUSBYMEMBER $key $member 20000 km",
                "GEORADIUSBYMEMBER_RO $key $member 20000 km",
            ]),
        .. For(DataKind.HyperLogLogs, ["PFCOUNT [$anyKey]"], ["PFADD $key [$newMember]", "PFMERGE $newKey $key $neighbour"]),
    ];

    /// <summary>The rows of the pattern's commands.</summary>
    public IEnumerable<RespCommand> Rows => Pattern.Split("; ").Select(RowOf);

    /// <summary>A new name can lie in another partition, and MULTI refuses such a copy.</summary>
    public bool IsAllowedInMulti =>
        !Pattern.Contains("$key $newName", StringComparison.Ordinal) && Rows.All(row => !row.Flags.HasFlag(CommandFlags.NoMulti) && !row.IsWatch);

    /// <summary>Returns the words of each command.</summary>
    public IEnumerable<Word[]> Expand(Operands operands, LoadTenant tenant) => Pattern.Split("; ").Select(command => command.Split('[', ']')
        .SelectMany((part, i) => Enumerable.Repeat(part.Split(' ', StringSplitOptions.RemoveEmptyEntries), i == 1 ? operands.Load.Width : 1))
        .SelectMany(words => words).Select(word => Expand(word, operands, tenant)).ToArray());

    private static Word Expand(string word, Operands operands, LoadTenant tenant) => word switch
    {
        "$key" => new(operands.Key),
        "$neighbour" => new(operands.Neighbour),
        "$anyKey" => new(operands.AnyKey()),
        "$newKey" => new(operands.NewKey()),
        "$newName" => new(operands.NewName()),
        "$value" => operands.Value,
        "$member" => operands.MemberAt(operands.AnyIndex()),
        "$newMember" => operands.NewMember(),
        "$index" => new($"{operands.AnyIndex()}"),
        "$id" => new($"{operands.AnyIndex()}-1"),
        "$count" => new($"{operands.Load.Elements}"),
        "$repeats" => new($"-{Math.Max(operands.Load.Elements, operands.Load.Width)}"),
        "$bytes" => new($"{operands.Load.ElementBytes}"),
        "$lease" => new(Operands.Lease),
        "$leasedKey" => new(Operands.Lease + operands.NewName()),
        "$token" => new(tenant.LeaseToken),
        ['$', ..] => throw new ArgumentException($"{word} is no operand", nameof(word)),
        _ => new(word),
    };

    private static RespCommand RowOf(string command) => CommandTable.Index.Find(Encoding.ASCII.GetBytes(command.Split(' ', ';')[0]))
        ?? throw new ArgumentException($"the table has no command for {command}", nameof(command));

    private static IEnumerable<RedisRequest> For(DataKind? kind, string[] bulky, string[] others) =>
        bulky.Concat(others).Select((pattern, i) => new RedisRequest(pattern, kind, i < bulky.Length ? BulkOf(pattern) : Bulk.None));

    private static Bulk BulkOf(string pattern)
    {
        var words = pattern.Split(' ', '[', ']');
        return words.Any(word => word is "$value" or "$newMember" or "$bytes") ? Bulk.Sends
            : words.Contains("$newKey") || words[0] is "COPY" or "RENAME" or "LMOVE" ? Bulk.Copies
            : Bulk.Returns;
    }
}
