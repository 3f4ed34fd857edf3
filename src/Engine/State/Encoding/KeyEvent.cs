namespace RaftKv.Engine.State.Encoding;

/// <summary>
/// What a command has done to a key, named after the keyspace notifications of Redis. On the wire from feature level 3: numbers never change,
/// and readers skip unknown ones.
/// </summary>
public enum KeyEvent : byte
{
    /// <summary>A write by a command without an event of its own, such as a custom one.</summary>
    Write = 0,

    /// <summary>A write that is not announced, such as the acknowledgement of a stream's entry.</summary>
    Silent = 1,

    /// <summary>The key was absent. The event of the write follows.</summary>
    New = 2,

    Expired = 3,

    // Any kind
    Delete = 4,
    Expire = 5,
    Persist = 6,
    RenameFrom = 7,
    RenameTo = 8,
    CopyTo = 9,

    // Strings
    Set = 10,
    SetRange = 11,
    Append = 12,
    IncrBy = 13,
    IncrByFloat = 14,
    PfAdd = 15,

    // Hashes
    HSet = 16,
    HDel = 17,
    HIncrBy = 18,
    HIncrByFloat = 19,

    // Lists
    LPush = 20,
    RPush = 21,
    LPop = 22,
    RPop = 23,
    LInsert = 24,
    LSet = 25,
    LRem = 26,
    LTrim = 27,

    // Sets
    SAdd = 28,
    SRem = 29,
    SPop = 30,
    SInterStore = 31,
    SUnionStore = 32,
    SDiffStore = 33,

    // Sorted sets
    ZAdd = 34,
    ZIncr = 35,
    ZRem = 36,
    ZRemRangeByRank = 37,
    ZRemRangeByScore = 38,
    ZRemRangeByLex = 39,
    ZPopMin = 40,
    ZPopMax = 41,
    ZRangeStore = 42,
    ZInterStore = 43,
    ZUnionStore = 44,
    ZDiffStore = 45,

    // Streams
    XAdd = 46,
    XTrim = 47,
    XDel = 48,
    XSetId = 49,
    XGroupCreate = 50,
    XGroupSetId = 51,
    XGroupDestroy = 52,
    XGroupCreateConsumer = 53,
    XGroupDelConsumer = 54,

    /// <summary>No event. It ends the list of the first change by a command of a shared batch, which is no part of an earlier change.</summary>
    NextCommand = 55,
}
