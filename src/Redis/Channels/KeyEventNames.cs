using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting;
using RaftKv.Hosting.Watches;

namespace RaftKv.Redis.Channels;

/// <summary>Names and classes that keyspace notifications have in Redis.</summary>
internal static class KeyEventNames
{
    /// <summary>Returns the event of a change without regard to its command: one event stands for all writes of a kind of key.</summary>
    public static KeyEvent TypicalOf(Change change) => (change.Type, change.Entry?.Kind) switch
    {
        (ChangeType.Deleted, _) => KeyEvent.Delete,
        (ChangeType.Expired, _) => KeyEvent.Expired,
        // As in Redis, clearing a database sends no notification for each key.
        (ChangeType.Cleared, _) => KeyEvent.Silent,
        (_, KeyKind.Hash) => KeyEvent.HSet,
        (_, KeyKind.List) => KeyEvent.LPush,
        (_, KeyKind.Set) => KeyEvent.SAdd,
        (_, KeyKind.SortedSet or KeyKind.Queue) => KeyEvent.ZAdd,
        (_, KeyKind.Stream) => KeyEvent.XAdd,
        _ => KeyEvent.Set,
    };

    /// <summary>Returns the flag of an event's class in <see cref="KeyEventSetting"/>, and its name; null if the event is not published.</summary>
    public static (char Class, string Name)? Find(KeyEvent cause) => cause switch
    {
        KeyEvent.New => ('n', "new"),
        KeyEvent.Expired => ('x', "expired"),
        KeyEvent.Delete => ('g', "del"),
        KeyEvent.Expire => ('g', "expire"),
        KeyEvent.Persist => ('g', "persist"),
        KeyEvent.RenameFrom => ('g', "rename_from"),
        KeyEvent.RenameTo => ('g', "rename_to"),
        KeyEvent.CopyTo => ('g', "copy_to"),
        KeyEvent.Set => ('$', "set"),
        KeyEvent.SetRange => ('$', "setrange"),
        KeyEvent.Append => ('$', "append"),
        KeyEvent.IncrBy => ('$', "incrby"),
        KeyEvent.IncrByFloat => ('$', "incrbyfloat"),
        KeyEvent.PfAdd => ('$', "pfadd"),
        KeyEvent.HSet => ('h', "hset"),
        KeyEvent.HDel => ('h', "hdel"),
        KeyEvent.HIncrBy => ('h', "hincrby"),
        KeyEvent.HIncrByFloat => ('h', "hincrbyfloat"),
        KeyEvent.LPush => ('l', "lpush"),
        KeyEvent.RPush => ('l', "rpush"),
        KeyEvent.LPop => ('l', "lpop"),
        KeyEvent.RPop => ('l', "rpop"),
        KeyEvent.LInsert => ('l', "linsert"),
        KeyEvent.LSet => ('l', "lset"),
        KeyEvent.LRem => ('l', "lrem"),
        KeyEvent.LTrim => ('l', "ltrim"),
        KeyEvent.SAdd => ('s', "sadd"),
        KeyEvent.SRem => ('s', "srem"),
        KeyEvent.SPop => ('s', "spop"),
        KeyEvent.SInterStore => ('s', "sinterstore"),
        KeyEvent.SUnionStore => ('s', "sunionstore"),
        KeyEvent.SDiffStore => ('s', "sdiffstore"),
        KeyEvent.ZAdd => ('z', "zadd"),
        KeyEvent.ZIncr => ('z', "zincr"),
        KeyEvent.ZRem => ('z', "zrem"),
        KeyEvent.ZRemRangeByRank => ('z', "zremrangebyrank"),
        KeyEvent.ZRemRangeByScore => ('z', "zremrangebyscore"),
        KeyEvent.ZRemRangeByLex => ('z', "zremrangebylex"),
        KeyEvent.ZPopMin => ('z', "zpopmin"),
        KeyEvent.ZPopMax => ('z', "zpopmax"),
        KeyEvent.ZRangeStore => ('z', "zrangestore"),
        KeyEvent.ZInterStore => ('z', "zinterstore"),
        KeyEvent.ZUnionStore => ('z', "zunionstore"),
        KeyEvent.ZDiffStore => ('z', "zdiffstore"),
        KeyEvent.XAdd => ('t', "xadd"),
        KeyEvent.XTrim => ('t', "xtrim"),
        KeyEvent.XDel => ('t', "xdel"),
        KeyEvent.XSetId => ('t', "xsetid"),
        KeyEvent.XGroupCreate => ('t', "xgroup-create"),
        KeyEvent.XGroupSetId => ('t', "xgroup-setid"),
        KeyEvent.XGroupDestroy => ('t', "xgroup-destroy"),
        KeyEvent.XGroupCreateConsumer => ('t', "xgroup-createconsumer"),
        KeyEvent.XGroupDelConsumer => ('t', "xgroup-delconsumer"),
        _ => null,
    };
}
