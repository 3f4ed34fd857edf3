using System.Text;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <content>Keyspace notifications.</content>
public sealed partial class RedisComparisonTests
{
    private const string EventCommands = """
        SET a 1; SET a 2 NX; SET a 2 EX 1000; SET a 3 KEEPTTL; GETSET a 4; INCR a; DECRBY a 2; INCRBYFLOAT a 0.5; APPEND a 1; SETRANGE a 1 x
        EXPIRE a 1000; PERSIST a; PERSIST a; GETEX a EX 1000; GETEX a PERSIST; GETEX a; SETEX b 1000 1; SETNX c 1; MSET a 1 d 2 a 3; HSET a f v
        RENAME a e; COPY e f; GETDEL f; EXPIREAT e 1; DEL a b c d; PFADD p 1; PFADD p 1; PFMERGE q p
        HSET h f 1 g 2; HSETNX h f 1; HSETNX h i 1; HINCRBY h f 1; HINCRBYFLOAT h f 0.5; HDEL h x; HDEL h f; EXPIRE h 1000; HDEL h g i
        LPUSH l a b c; RPUSH l d e f g; LPUSHX m a; LPOP l; RPOP l; LINSERT l BEFORE d x; LSET l 0 y; LREM l 0 x; LTRIM l 0 3; RPOPLPUSH l l
        LMOVE l m LEFT RIGHT; BLPOP m 0; LMPOP 2 m l RIGHT COUNT 2; RPOPLPUSH l m; LTRIM m 1 0; RPUSH m a; LREM m 0 a
        SADD s a b c; SADD s a; SREM s x; SREM s a; SADD t b; SINTERSTORE u s t; SUNIONSTORE u s t; SDIFFSTORE u s t; SDIFFSTORE u t s; SPOP t
        SMOVE s s b; SREM s b c
        ZADD z 1 a 2 b 3 c 4 d 5 e 6 f 7 g 8 h; ZADD z 1 a; ZINCRBY z 0.5 a; ZADD z INCR 0.25 a; ZREM z a; ZPOPMIN z; ZPOPMAX z
        ZRANGESTORE y z 0 1; ZUNIONSTORE w 2 y z; ZINTERSTORE w 2 y z; ZDIFFSTORE w 2 z y; ZREMRANGEBYRANK z 0 0; ZREMRANGEBYSCORE z -inf 4
        ZMPOP 1 w MAX COUNT 9; ZREMRANGEBYSCORE y -inf +inf; ZADD y 0 a 0 b; ZREMRANGEBYLEX y - [a; GEOADD geo 1 1 a
        XGROUP CREATE x g $ MKSTREAM; XADD x 1 f v; XADD x 2 f v; XADD x MAXLEN 9 3 f v; XADD x MAXLEN 3 4 f v; XGROUP CREATECONSUMER x g a
        XREADGROUP GROUP g a COUNT 1 STREAMS x >; XREADGROUP GROUP g b STREAMS x >; XACK x g 2; XCLAIM x g a 0 3; XCLAIM x g c 0 3
        XAUTOCLAIM x g d 0 0; XGROUP DELCONSUMER x g e; XGROUP DELCONSUMER x g d; XGROUP SETID x g 0; XDEL x 3; XTRIM x MAXLEN 9
        XTRIM x MAXLEN 0; XSETID x 9; XGROUP DESTROY x g
        MULTI; SET a 1; INCR a; RPUSH l a; LPOP l; DEL a; EXEC; SELECT 1; SET a 1; FLUSHDB; SELECT 0
        """;

    [SkippableTheory]
    [InlineData("KEAn")]
    [InlineData("Eg$zt")]
    public Task Commands_have_the_events_of_Redis(string flags) => ConnectAsync(seed: 0, partitions: 1, async pairs =>
    {
        var (writer, subscriber) = (pairs[1], pairs[2]);
        await writer.CompareAsync(["CONFIG", "SET", "notify-keyspace-events", flags]);
        await subscriber.CompareAsync(["PSUBSCRIBE", "*"]);
        foreach (var command in EventCommands.Split([';', '\n'], StringSplitOptions.TrimEntries))
        {
            await writer.CompareAsync(command.Split(' '));
            // Databases have separate change feeds, so the events of one are awaited before the other one changes.
            if (command is "EXEC" or "FLUSHDB")
                await CompareEventsAsync();
        }

        async Task CompareEventsAsync()
        {
            const string End = ":set\r\n$3\r\nend\r\n";
            await writer.CompareAsync(["SET", "end", "1"]);
            var (expected, actual) = (new StringBuilder(), "");
            while (!expected.ToString().EndsWith(End, StringComparison.Ordinal))
                TranscriptRecorder.ReadReply(subscriber.TheirStream, expected);
            while (!actual.EndsWith(End, StringComparison.Ordinal))
                actual += await subscriber.Ours.ReceiveAsync(1).WaitAsync(TimeSpan.FromSeconds(60));
            Assert.Equal(expected.ToString().Split("pmessage"), actual.Split("pmessage"));
        }
    });

    [SkippableFact]
    public Task The_flags_of_notifications_have_the_form_of_Redis() => ConnectAsync(seed: 0, partitions: 1, async pairs =>
    {
        foreach (var flags in "gKE,,EKA,K,An,nE,dtexzhsl$gK,Ett$n,EgA".Split(','))
        {
            await pairs[1].CompareAsync(["CONFIG", "SET", "notify-keyspace-events", flags]);
            await pairs[0].CompareAsync(["CONFIG", "GET", "notify-keyspace-events"]);
        }
    });
}
