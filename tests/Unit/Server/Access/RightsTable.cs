namespace RaftKv.Tests.Unit.Server.Access;

internal enum Port
{
    Http,
    Redis,
    Client,
}

/// <summary>The least right that an operation needs. An administrator has all but the last.</summary>
internal enum Right
{
    Anybody,
    AnyToken,
    Metrics,
    Reader,
    Writer,
    Administrator,
    Nobody,
}

/// <summary>
/// Who may use each HTTP route, each Redis command, and each command and directory call of a .NET client. A new operation needs a decision:
/// <see cref="RoleTests"/> fails until it has a row.
/// </summary>
internal static class RightsTable
{
    private static readonly (Port Port, Right Right, string Names)[] Rows =
    [
        (Port.Http, Right.Anybody, """
            deleteCookie getConsole getConsoleIcon getConsoleScript getConsoleStyle getHealth getOpenApi getReadiness getServing
            """),
        (Port.Http, Right.AnyToken, """
            getAccess
            """),
        (Port.Http, Right.Metrics, """
            getMetrics
            """),
        (Port.Http, Right.Reader, """
            countKeys getKey getKeys getLock getMessageValue getTenantOutcome listElements listGuards listIndexes listKeys listLocks listPrefixes
            listQueues listSubscriptions lookUpRecords peekMessages setCookie watch
            """),
        (Port.Http, Right.Writer, """
            acquireLock cancelMessage createLease deleteKey deleteRange discardDeadLetter guardKeys keepLease pauseQueue putKey releaseLock
            renewLock resumeQueue retryDeadLetters revokeLease transact unguardKeys
            """),
        (Port.Http, Right.Administrator, """
            addGroup changeGroup changeTenant createBackup createNamedToken createTenant createToken drainNode dropTenant findTenants
            getAvailability getCluster getEncryption getGroup getLive getOutcome getRestore getTenant getTenantOrigins giveUpNode importKeys
            listAudit listFailovers listGroups listMoves listNodes listPartitions listTenants listTokens listTransactions movePartition removeGroup
            removeNode removeToken restore retryDeadLettersOfTenants revokeTokens rotateDataKey setReplicationFactor skipEntry surveyQueues
            undrainNode upgradeCluster
            """),
        (Port.Client, Right.Reader, """
            AwaitLock Batch CountRange describeTenant ElementBrowse ElementGet ElementRequire ElementScan EndReservation Get ListGuards ListRange
            Preview QueueBrowse QueueList QueuePeek QueuePoll RangeRequire ReadTenure ReadTransaction ReserveKeys SampleKeys Scan SortedSetGet
            SortedSetRange SortedSetRequire StreamRange Watch
            """),
        (Port.Client, Right.Writer, """
            AcquireLock AcquireLockBeyondQuota AcquireLockWithinAllowance CompareAndSet Custom Delete DeleteListed DeleteRecord ElementPut
            ElementRemove Expire GroupBatch GuardSet HashIncrement Increment ListPop ListPush OpenSession Put PutBeyondQuota PutRecord
            PutWithinAllowance QueueAdd QueueAddBeyondQuota QueueAddWithinAllowance QueueCancel QueueClear QueueComplete QueueDeadLetter
            QueueExchange QueueMove QueuePost QueueRemove QueueSettle QueueTake QueueWork ReleaseLock RenewLock ResolveOutcome SetGuard SortedSetAdd
            SortedSetRemove SortedSetRemoveRange StreamAdd TakePermits WithdrawClaim
            """),
        (Port.Client, Right.Administrator, """
            changeTenant createTenant createToken dropTenant listMoves listTenants movePartition revokeTokens WatchGroup
            """),
        (Port.Client, Right.Nobody, """
            Activate Append BeginExport BeginImport Clear CompareStates ConfirmResults Count Cut DescribeCut Digest DropPartition ElementRandom
            EndTransactions Expected ExpireDue Export FenceTransaction FindApplicationKey ForgetChanges GetAny GetDelete GetExpire
            HashIncrementFloat HyperLogLogAdd HyperLogLogMerge Import IncrementFloat KeepClaims KeyAt ListFind ListInsert ListMove ListRemove
            ListSet ListTransactions ListTrim NoteOutage NumberMessages OrderTime Pause PrepareTransaction PutAny QueueImport QueueMeasure
            QueueRedeem RaiseRevisions ReadCut ReadHistory Rehearsal Release Rename RenewLocks Replace Required RestoreDates ResumeCut SetCombine
            SetFeatureLevel SetMemoryCeiling SetMove SetPartition SetPop SetRange SetStore SettleTransaction SetWallLead SkipEntry SortedSetCombine
            SortedSetRandom SortedSetStoreCombined SortedSetStoreRange StreamClaim StreamDeliver StreamGroup StreamGroupRemove StreamImport
            StreamInfo StreamPending StreamRemove StreamSetId StreamTrim SummarizeCut UpdateCut Usage
            """),
        (Port.Redis, Right.Anybody, """
            auth quit reset
            """),
        (Port.Redis, Right.Reader, """
            bitcount bitfield_ro bitpos client|getname client|help client|id client|info client|list client|no-evict client|no-touch client|reply
            client|setinfo client|setname command command|count command|docs command|getkeys command|getkeysandflags command|help command|info
            command|list config|get config|help config|resetstat config|set dbsize discard echo eval eval_ro evalsha evalsha_ro exec exists
            expiretime function|dump function|flush function|help function|list function|stats geodist geohash geopos georadius_ro
            georadiusbymember_ro geosearch get getbit getrange hello hexists hget hgetall hkeys hlen hmget hrandfield hscan hstrlen hvals info keys
            lcs lease.list lindex llen lock.info lpos lrange memory|help memory|usage mget multi object|encoding object|freq object|help
            object|idletime object|refcount pexpiretime pfcount ping psubscribe pttl pubsub|channels pubsub|help pubsub|numpat pubsub|numsub
            pubsub|shardchannels pubsub|shardnumsub punsubscribe randomkey save scan scard script|exists script|help script|load sdiff select
            shutdown sinter sintercard sismember smembers smismember sort_ro srandmember sscan ssubscribe strlen subscribe substr sunion
            sunsubscribe swapdb time touch ttl type unsubscribe unwatch wait watch xgroup|help xinfo|consumers xinfo|groups xinfo|help xinfo|stream
            xlen xpending xrange xread xrevrange zcard zcount zdiff zinter zintercard zlexcount zmscore zrandmember zrange zrangebylex zrangebyscore
            zrank zrevrange zrevrangebylex zrevrangebyscore zrevrank zscan zscore zunion
            """),
        (Port.Redis, Right.Writer, """
            append bitfield bitop blmove blmpop blpop brpop brpoplpush bzmpop bzpopmax bzpopmin client|unblock copy decr decrby del expire expireat
            flushall flushdb geoadd georadius georadiusbymember geosearchstore getdel getex getset hdel hincrby hincrbyfloat hmset hset hsetnx incr
            incrby incrbyfloat lease.grant lease.keepalive lease.revoke lease.set linsert lmove lmpop lock.acquire lock.guard lock.release
            lock.renew lock.unguard lock.with lpop lpush lpushx lrem lset ltrim move mset msetnx persist pexpire pexpireat pfadd pfmerge psetex
            publish rename renamenx rpop rpoplpush rpush rpushx sadd script|flush script|kill sdiffstore set setbit setex setnx setrange sinterstore
            smove sort spop spublish srem sunionstore unlink xack xadd xautoclaim xclaim xdel xgroup|create xgroup|createconsumer xgroup|delconsumer
            xgroup|destroy xgroup|setid xreadgroup xsetid xtrim zadd zdiffstore zincrby zinterstore zmpop zpopmax zpopmin zrangestore zrem
            zremrangebylex zremrangebyrank zremrangebyscore zunionstore
            """),
    ];

    /// <summary>Has one entry for each operation; a second one is an error.</summary>
    public static Dictionary<(Port Port, string Name), Right> All { get; } = Rows
        .SelectMany(row => row.Names.Split([' ', '\r', '\n'], StringSplitOptions.RemoveEmptyEntries), (row, name) => (row, name))
        .ToDictionary(item => (item.row.Port, item.name), item => item.row.Right);
}
