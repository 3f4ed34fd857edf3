using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

/// <summary>
/// All Redis commands. A row declares the name, the number of arguments (including the name; negative for a minimum), the
/// flags, the positions of the keys, the group in COMMAND DOCS, the help text and the handler. Routing, limits on keys,
/// MULTI and COMMAND follow from the row.
/// </summary>
internal static partial class CommandTable
{
    // Flags as redis-server 7.0 reports them. "Always" commands run while a Redis server loads data or has lost its master.
    private const CommandFlags Read = CommandFlags.ReadOnly;
    private const CommandFlags FastRead = CommandFlags.ReadOnly | CommandFlags.Fast;
    private const CommandFlags Write = CommandFlags.Write;
    private const CommandFlags Grow = CommandFlags.Write | CommandFlags.DenyOom;
    private const CommandFlags FastGrow = CommandFlags.Write | CommandFlags.DenyOom | CommandFlags.Fast;
    private const CommandFlags FastWrite = CommandFlags.Write | CommandFlags.Fast;
    private const CommandFlags AlwaysFast = CommandFlags.Loading | CommandFlags.Stale | CommandFlags.Fast;
    private const CommandFlags Subscription = CommandFlags.NoScript | CommandFlags.Loading | CommandFlags.Stale | CommandFlags.NoMulti;
    private const CommandFlags Always = CommandFlags.Loading | CommandFlags.Stale;
    private const CommandFlags AlwaysNoScript = CommandFlags.Loading | CommandFlags.Stale | CommandFlags.NoScript;

    private static readonly KeyPositions NoKeys = new(0, 0, 0), OneKey = new(1, 1, 1), TwoKeys = new(1, 2, 1);
    private static readonly KeyPositions AllKeys = new(1, -1, 1), KeyValuePairs = new(1, -1, 2);

    /// <summary>Above this number of clients, CLIENT LIST is too slow for a thread that serves sockets.</summary>
    private const int ManyClients = 100;

    /// <summary>All commands, in the order of COMMAND.</summary>
    public static IReadOnlyList<RespCommand> All { get; } =
    [
        // Strings.
        OnGroup("get", 2, FastRead, OneKey, "string", "Gets the value of a key.", StringCommands.Get),
        OnGroup("set", -3, Grow, OneKey, "string", "Sets the value of a key, with optional conditions and expiry.", StringCommands.Set, "OW update"),
        OnGroup("setnx", 3, FastGrow, OneKey, "string", "Sets the value of a key if it does not exist.", StringCommands.SetNx, "OW insert"),
        OnGroup("setex", 4, Grow, OneKey, "string", "Sets the value of a key and its expiry in seconds.", StringCommands.SetEx, "OW update"),
        OnGroup("psetex", 4, Grow, OneKey, "string", "Sets the value of a key and its expiry in milliseconds.", StringCommands.PSetEx, "OW update"),
        OnGroup("getset", 3, FastGrow, OneKey, "string",
            "Sets the value of a key and returns the previous value.", StringCommands.GetSet, "RW access update"),
        OnGroup("getdel", 2, FastWrite, OneKey, "string", "Gets the value of a key and deletes it.", StringCommands.GetDel, "RW access delete"),
        OnGroup("getex", -2, FastWrite, OneKey, "string",
            "Gets the value of a key and changes its expiry.", StringCommands.GetEx, "RW access update"),
        OnGroup("mget", -2, FastRead, AllKeys, "string", "Gets the values of several keys atomically.", StringCommands.MGet),
        OnGroup("mset", -3, Grow, KeyValuePairs, "string", "Sets several keys atomically.", StringCommands.MSet, "OW update"),
        OnGroup("msetnx", -3, Grow | CommandFlags.NoMulti, KeyValuePairs, "string",
            "Sets several keys atomically if none of them exists.", StringCommands.MSetNx, "OW insert"),
        OnGroup("append", 3, FastGrow, OneKey, "string", "Appends to the value of a key.", StringCommands.Append, "RW insert"),
        OnGroup("strlen", 2, FastRead, OneKey, "string", "Returns the length of a value.", StringCommands.StrLen, "RO"),
        OnGroup("getrange", 4, Read, OneKey, "string", "Returns a part of a value.", StringCommands.GetRange),
        OnGroup("substr", 4, Read, OneKey, "string", "Returns a part of a value.", StringCommands.GetRange),
        OnGroup("setrange", 4, Grow, OneKey, "string", "Overwrites a part of a value.", StringCommands.SetRange),
        OnGroup("incr", 2, FastGrow, OneKey, "string", "Adds one to an integer.", StringCommands.Incr, "RW access update"),
        OnGroup("decr", 2, FastGrow, OneKey, "string", "Subtracts one from an integer.", StringCommands.Decr, "RW access update"),
        OnGroup("incrby", 3, FastGrow, OneKey, "string", "Adds to an integer.", StringCommands.IncrBy, "RW access update"),
        OnGroup("decrby", 3, FastGrow, OneKey, "string", "Subtracts from an integer.", StringCommands.DecrBy, "RW access update"),
        OnGroup("incrbyfloat", 3, FastGrow, OneKey, "string", "Adds to a decimal number.", StringCommands.IncrByFloat, "RW access update"),

        OnGroup("lcs", -3, Read | CommandFlags.NoMulti, TwoKeys, "string",
            "Returns the longest common subsequence of two values.", LcsCommand.Encode),

        .. SortedSetRows(),
        .. GeoRows(),
        .. SortRows(),

        // Bits.
        OnGroup("getbit", 3, FastRead, OneKey, "bitmap", "Returns a bit of a value.", BitCommands.GetBit),
        OnGroup("bitcount", -2, Read, OneKey, "bitmap", "Counts the ones in a value.", BitCommands.BitCount),
        OnGroup("bitpos", -3, Read, OneKey, "bitmap", "Finds the first one, or the first zero, in a value.", BitCommands.BitPos),
        OnGroup("setbit", 4, Grow | CommandFlags.NoMulti, OneKey, "bitmap",
            "Sets a bit of a value and returns the previous bit.", BitCommands.SetBit, "RW access update") with
        {
            ReadsBeforeWriting = true,
        },
        OnGroup("bitfield", -2, Grow | CommandFlags.NoMulti, OneKey, "bitmap",
            "Reads, sets and adds to integers of any width in a value.", BitCommands.Bitfield, "RW access update") with
        {
            ReadsBeforeWriting = true,
        },
        OnGroup("bitfield_ro", -2, FastRead, OneKey, "bitmap", "Reads integers of any width in a value.", BitCommands.ReadBitfield),
        OnGroup("bitop", -4, Grow | CommandFlags.NoMulti, new(2, -1, 1), "bitmap",
            "Combines values bit by bit and stores the result.", BitCommands.BitOp, "OW update, RO access") with
        {
            ReadsBeforeWriting = true,
        },

        // Hashes.
        OnHash("hset", -4, FastGrow, "Sets fields of a hash.", HashCommands.HSet),
        OnHash("hmset", -4, FastGrow, "Sets fields of a hash.", HashCommands.HMSet),
        OnHash("hsetnx", 4, FastGrow, "Sets a field if it does not exist.", HashCommands.HSetNx, "RW insert"),
        OnHash("hdel", -3, FastWrite, "Removes fields, and the key with its last field.", HashCommands.HDel, "RW delete"),
        OnHash("hincrby", 4, FastGrow, "Adds to an integer in a field.", HashCommands.HIncrBy, "RW access update"),
        OnHash("hincrbyfloat", 4, FastGrow, "Adds to a decimal number in a field.", HashCommands.HIncrByFloat, "RW access update"),
        OnHash("hget", 3, FastRead, "Gets the value of a field.", HashCommands.HGet),
        OnHash("hmget", -3, FastRead, "Gets the values of several fields.", HashCommands.HMGet),
        OnHash("hlen", 2, FastRead, "Counts the fields of a hash.", HashCommands.HLen, "RO"),
        OnHash("hexists", 3, FastRead, "Returns whether a field exists.", HashCommands.HExists, "RO"),
        OnHash("hstrlen", 3, FastRead, "Returns the length of a field's value.", HashCommands.HStrLen, "RO"),
        OnHash("hgetall", 2, Read, "Lists all fields with their values.", HashCommands.HGetAll),
        OnHash("hkeys", 2, Read, "Lists all fields.", HashCommands.HKeys),
        OnHash("hvals", 2, Read, "Lists the values of all fields.", HashCommands.HVals),
        OnHash("hrandfield", -2, Read, "Returns random fields.", HashCommands.HRandField),
        OnHash("hscan", -3, Read, "Lists fields with their values a page at a time.", HashCommands.Scan.Encode) with
        {
            TryPrepare = CollectionScan.TryPrepare,
            IsScan = true,
        },
        .. ListRows(),

        .. SetRows(),
        .. HyperLogLogRows(),

        // Keys.
        OnGroup("del", -2, Write, AllKeys, "generic", "Deletes keys.", KeyCommands.Del, "RM delete"),
        OnGroup("unlink", -2, FastWrite, AllKeys, "generic", "Deletes keys.", KeyCommands.Del, "RM delete"),
        Exists("exists"),
        Exists("touch"),
        OnHeader("type", "Returns the type of a key: string, hash, list, set, zset, stream, lock or none.", KeyCommands.Type, "RO"),
        OnGroup("rename", 3, Write, TwoKeys, "generic", "Renames a key.", KeyCommands.Rename, "RW access delete, OW update"),
        OnGroup("renamenx", 3, FastWrite, TwoKeys, "generic",
            "Renames a key if the new name does not exist.", KeyCommands.RenameNx, "RW access delete, OW insert"),
        OnGroup("copy", -3, Grow, TwoKeys, "generic", "Copies a key.", KeyCommands.Copy, "RO access, OW update") with
        {
            RefusalInMulti = DatabaseCommands.RefuseCopyInMulti,
        },
        OnGroup("keys", 2, Read | CommandFlags.NoMulti, NoKeys, "generic", "Lists the keys that match a pattern.", ScanCommands.Keys),
        OnGroup("scan", -2, Read, NoKeys, "generic", "Lists keys a page at a time.", ScanCommands.Scan) with
        {
            TryPrepare = ScanCommands.TryFetchCursor,
            IsScan = true,
        },
        OnGroup("randomkey", 1, Read, NoKeys, "generic", "Returns a random key.", ScanCommands.RandomKey),
        OnGroup("dbsize", 1, FastRead, NoKeys, "server", "Counts the keys.", ScanCommands.DbSize),
        OnGroup("flushdb", -1, Write, NoKeys, "server", "Deletes all keys of the database.", FlushCommands.FlushDb),
        OnGroup("flushall", -1, Write, NoKeys, "server", "Deletes all keys of all databases.", FlushCommands.FlushAll) with
        {
            RefusalInMulti = FlushCommands.RefuseInMulti,
        },
        OnGroup("move", 3, FastWrite | CommandFlags.NoMulti, OneKey, "generic",
            "Moves a key to another database.", DatabaseCommands.Move, "RW access update"),
        OnNode("swapdb", 3, AlwaysNoScript | CommandFlags.Fast, "server", "Not supported.", DatabaseCommands.SwapDb),
        Container("object", "generic", "Describes the representation of a value.",
        [
            ObjectSubcommand("encoding", "Returns the encoding that Redis would use: int, embstr, raw, listpack or hashtable.",
                KeyDescription.ObjectEncoding, KeyDescription.Read),
            ObjectSubcommand("refcount", "Returns 1.", KeyCommands.ObjectRefCount),
            ObjectSubcommand("idletime", "Returns 0, because the last use is not recorded.", KeyCommands.ObjectIdleTime),
            ObjectSubcommand("freq", "Returns an error, like Redis without an LFU policy.", KeyCommands.ObjectFreq),
        ]) with { Flags = Read, Keys = new(2, 2, 1) },
        Container("memory", "server", "Describes the size of a key.",
        [
            OnGroup("memory|usage", -3, Read, new(2, 2, 1), "", "Returns the bytes of a key and its value.", KeyDescription.MemoryUsage, "RO",
                KeyDescription.Read) with { Usage = "<key> [SAMPLES <count>]" },
        ]),

        // Streams.
        .. StreamRows(),

        // Expiry.
        OnGroup("expire", -3, FastWrite, OneKey, "generic", "Sets the time to live of a key in seconds.", KeyCommands.Expire),
        OnGroup("pexpire", -3, FastWrite, OneKey, "generic", "Sets the time to live of a key in milliseconds.", KeyCommands.PExpire),
        OnGroup("expireat", -3, FastWrite, OneKey, "generic", "Sets the expiry of a key in Unix seconds.", KeyCommands.ExpireAt),
        OnGroup("pexpireat", -3, FastWrite, OneKey, "generic", "Sets the expiry of a key in Unix milliseconds.", KeyCommands.PExpireAt),
        OnHeader("ttl", "Returns the time to live in seconds.", KeyCommands.Ttl),
        OnHeader("pttl", "Returns the time to live in milliseconds.", KeyCommands.PTtl),
        OnHeader("expiretime", "Returns the expiry in Unix seconds.", KeyCommands.ExpireTime),
        OnHeader("pexpiretime", "Returns the expiry in Unix milliseconds.", KeyCommands.PExpireTime),
        OnGroup("persist", 2, FastWrite, OneKey, "generic", "Removes the expiry of a key.", KeyCommands.Persist),

        // Locks.
        OnGroup("lock.acquire", -4, FastGrow | CommandFlags.NoMulti, OneKey, "generic",
            "Acquires a lock, or a permit of a semaphore, and returns its fencing token.", LockCommands.Acquire),
        OnGroup("lock.renew", 4, FastWrite | CommandFlags.NoMulti, OneKey, "generic", "Extends the time to live of a lock.", LockCommands.Renew) with
        {
            IgnoresQuota = true,
        },
        OnGroup("lock.release", 3, FastWrite | CommandFlags.NoMulti, OneKey, "generic", "Releases a lock.", LockCommands.Release) with
        {
            IgnoresQuota = true,
        },
        OnGroup("lock.info", 2, FastRead | CommandFlags.NoMulti, OneKey, "generic", "Returns the holder of a lock.", LockCommands.Info),
        OnGroup("lock.with", -4, Grow, OneKey, "generic",
            "Executes a write on the condition that a lock is held with a fencing token.", LockCommands.With) with
        {
            FindInnerCommand = LockCommands.InnerOf,
            TryPrepare = static (s, a) => LockCommands.InnerOf(a)?.TryPrepare?.Invoke(s, a.From(RespCommand.InnerCommandIndex)) is not false,
        },
        OnGroup("lock.guard", 3, Write | CommandFlags.NoMulti, TwoKeys, "generic",
            "Allows only the holder of a lock to change the keys with a prefix.", LockCommands.Guard),
        OnGroup("lock.unguard", 2, Write | CommandFlags.NoMulti, OneKey, "generic",
            "Removes a guard, so that all clients may change the keys.", LockCommands.Unguard),
        OnGroup("lease.grant", 3, FastGrow | CommandFlags.NoMulti, OneKey, "generic",
            "Creates a lease and returns its token. Keys can end with the lease.", LeaseCommands.Grant),
        OnGroup("lease.keepalive", 4, FastWrite | CommandFlags.NoMulti, OneKey, "generic",
            "Extends the time to live of a lease.", LeaseCommands.KeepAlive) with
        {
            IgnoresQuota = true,
        },
        OnGroup("lease.revoke", 3, Write | CommandFlags.NoMulti, OneKey, "generic", "Ends a lease and deletes its keys.", LeaseCommands.Revoke) with
        {
            IgnoresQuota = true,
        },
        OnGroup("lease.set", 5, Grow, new(1, 3, 2), "generic", "Sets the value of a key that ends with a lease.", LeaseCommands.Set),
        OnGroup("lease.list", 1, Read | CommandFlags.NoMulti, NoKeys, "generic",
            "Lists the leases, and the locks with a single holder.", LeaseCommands.List),

        // Transactions.
        OnNode("multi", 1, AlwaysNoScript | CommandFlags.Fast, "transactions", "Begins a transaction.", MultiExecCommands.Multi) with
        {
            RunsInsideMulti = true,
        },
        new RespCommand("exec", 1, AlwaysNoScript, NoKeys, "transactions", "Executes the transaction as one log entry.")
        {
            IsExec = true,
            RunsInsideMulti = true,
            IsSlowWhen = static (session, _) => session.MultiExec.IsSlow(session),
        },
        OnNode("discard", 1, AlwaysNoScript | CommandFlags.Fast, "transactions", "Discards the transaction.", MultiExecCommands.Discard) with
        {
            RunsInsideMulti = true,
        },
        OnGroup("watch", -2, AlwaysNoScript | CommandFlags.Fast, AllKeys,
            "transactions", "Makes EXEC fail if one of the keys changes.", MultiExecCommands.Watch) with
        {
            Handle = MultiExecCommands.WatchInside,
            KeyUse = "RO",
            IsWatch = true,
            RunsInsideMulti = true,
        },
        OnNode("unwatch", 1, AlwaysNoScript | CommandFlags.Fast, "transactions", "Removes all watched keys.", MultiExecCommands.Unwatch),

        // Channels.
        Subscribe("subscribe", "Subscribes to channels."),
        Subscribe("psubscribe", "Subscribes to all channels that match patterns."),
        OnNode("unsubscribe", -1, Subscription, "pubsub", "Ends subscriptions to channels.", PubSubCommands.Unsubscribe) with
        {
            IsAllowedWhileSubscribed = true,
        },
        OnNode("punsubscribe", -1, Subscription, "pubsub", "Ends subscriptions to patterns.", PubSubCommands.Unsubscribe) with
        {
            IsAllowedWhileSubscribed = true,
        },
        OnNode("publish", 3, AlwaysFast, "pubsub", "Sends a message to the subscribers of a channel.", PubSubCommands.Publish) with
        {
            Encode = PubSubCommands.PublishInTransaction,
            AskNodes = PubSubCommands.PublishToNodes,
            AsksNodesWhen = PubSubCommands.AsksNodes,
            NeedsGroupWhen = static (_, _) => false,
            HasNoKeys = true,
            NeedsWriteAccess = true,
            IsSlowWhen = PubSubCommands.IsSlow,
        },
        Container("pubsub", "pubsub", "Describes the subscriptions on this node.",
        [
            Subcommand("pubsub|channels", -2, Always, "[<pattern>]", "Lists the channels that have subscribers.", PubSubCommands.ListChannels) with
            {
                IsSlow = true,
            },
            Subcommand("pubsub|numsub", -2, Always,
                "[<channel> ...]", "Counts the subscribers of channels, without patterns.", PubSubCommands.CountSubscribers) with
            {
                IsSlow = true,
            },
            Subcommand("pubsub|numpat", 2, Always, "", "Counts the patterns that have subscribers.", PubSubCommands.CountPatterns),
        ]) with { Flags = AlwaysFast },

        // Connection.
        OnNode("ping", -1, CommandFlags.Fast, "connection", "Returns PONG or the argument.", ConnectionCommands.Ping) with
        {
            IsAllowedWhileSubscribed = true,
        },
        OnNode("echo", 2, CommandFlags.Fast, "connection", "Returns the argument.", ConnectionCommands.Echo),
        OnNode("hello", -1, AlwaysFast | CommandFlags.NoScript | CommandFlags.NoMulti, "connection",
            "Selects the protocol version, and optionally a tenant.", ConnectionCommands.Hello) with
        {
            Encode = AuthCommands.Hello,
            NeedsGroupWhen = static (_, a) => ConnectionCommands.HasAuth(a),
            IsAllowedWithoutToken = true,
        },
        OnGroup("auth", -2, AlwaysFast | CommandFlags.NoScript | CommandFlags.NoMulti, NoKeys, "connection",
            "Authenticates the connection with the name and a token of a tenant.", AuthCommands.Auth) with
        {
            IsAllowedWithoutToken = true,
        },
        OnNode("select", 2, AlwaysFast, "connection", "Selects one of the tenant's databases, 0 to 15.", ConnectionCommands.Select) with
        {
            IsSelect = true,
        },
        OnNode("quit", -1, AlwaysFast | CommandFlags.NoScript, "connection", "Closes the connection.", ConnectionCommands.Quit) with
        {
            RunsInsideMulti = true,
            IsAllowedWithoutToken = true,
            IsAllowedWhileSubscribed = true,
        },
        OnNode("reset", 1, AlwaysFast | CommandFlags.NoScript, "connection", "Resets the state of the connection.", ConnectionCommands.Reset) with
        {
            RunsInsideMulti = true,
            IsAllowedWithoutToken = true,
            IsAllowedWhileSubscribed = true,
        },
        Container("client", "connection", "Describes clients and changes their settings.",
        [
            Subcommand("client|getname", 2, AlwaysNoScript, "", "Returns the name of the connection.", ClientCommands.GetName),
            Subcommand("client|id", 2, AlwaysNoScript, "", "Returns the number of the connection.", ClientCommands.Id),
            Subcommand("client|info", 2, AlwaysNoScript, "", "Describes the connection.", ClientCommands.Info),
            Subcommand("client|list", -2, CommandFlags.Admin | AlwaysNoScript,
                "[TYPE <normal|master|replica|pubsub>] [ID <id> ...]", "Describes the tenant's connections.", ClientCommands.List) with
            {
                IsSlowWhen = static (s, _) => s.Clients.Count > ManyClients,
            },
            Subcommand("client|no-evict", 3, CommandFlags.Admin | AlwaysNoScript, "<ON|OFF>",
                "No effect: clients are not evicted in favour of keys.", ClientCommands.Ignore),
            Subcommand("client|no-touch", 3, AlwaysNoScript, "<ON|OFF>", "No effect: the last use of a key is not recorded.", ClientCommands.Ignore),
            Subcommand("client|reply", 3, AlwaysNoScript, "<ON|OFF|SKIP>", "Turns replies on or off.", ClientCommands.Reply),
            Subcommand("client|setinfo", 4, AlwaysNoScript,
                "<LIB-NAME|LIB-VER> <value>", "Sets the name or version of the client's library.", ClientCommands.SetInfo),
            Subcommand("client|setname", 3, AlwaysNoScript, "<name>", "Sets the name of the connection.", ClientCommands.SetName),
            Subcommand("client|unblock", -3, CommandFlags.Admin | AlwaysNoScript,
                "<id> [TIMEOUT|ERROR]", "Ends the wait of a client of the tenant for data.", ClientCommands.Unblock) with
            {
                IsSlowWhen = static (s, _) => s.Clients.Count > ManyClients,
                NeedsWriteAccess = true,
            },
        ]),

        // Server.
        Container("command", "server", "Describes commands.",
        [
            Subcommand("command|count", 2, Always, "", "Counts the commands.", IntrospectionCommands.Count),
            Subcommand("command|docs", -2, Always, "[<command> ...]", "Returns the documentation of commands.", IntrospectionCommands.Docs),
            Subcommand("command|getkeys", -4, Always,
                "<command> <arg> ...", "Returns the keys among the arguments of a command.", IntrospectionCommands.GetKeys),
            Subcommand("command|getkeysandflags", -4, Always,
                "<command> <arg> ...", "Returns the keys among the arguments of a command, with their flags.", IntrospectionCommands.GetKeysAndFlags),
            Subcommand("command|info", -2, Always, "[<command> ...]", "Returns arity, flags and key positions.", IntrospectionCommands.Info),
            Subcommand("command|list", -2, Always,
                "[FILTERBY <MODULE|ACLCAT|PATTERN> <value>]", "Lists the names of commands.", IntrospectionCommands.List),
        ]) with { Arity = -1, Flags = Always, Handle = IntrospectionCommands.Command },
        Container("config", "server", "Returns settings.",
        [
            Subcommand("config|get", -3, CommandFlags.Admin | AlwaysNoScript,
                "<pattern> ...", "Returns settings and their values.", ConfigCommands.Get),
            Subcommand("config|resetstat", 2, CommandFlags.Admin | AlwaysNoScript, "",
                "No effect: the counters belong to all tenants.", ConfigCommands.ResetStat),
            Subcommand("config|set", -4, CommandFlags.Admin | AlwaysNoScript,
                "<setting> <value> ...", "Accepts only the value that a setting already has.", ConfigCommands.Set),
        ]) with { Flags = CommandFlags.Admin | AlwaysNoScript },
        Container("function", "scripting", "Functions are not supported.",
        [
            Subcommand("function|dump", 2, CommandFlags.NoScript, "", "Returns an empty dump.", FunctionCommands.Dump),
            Subcommand("function|flush", -2, CommandFlags.NoScript, "[ASYNC|SYNC]", "No effect: there are no functions.", FunctionCommands.Flush),
            Subcommand("function|list", -2, CommandFlags.NoScript,
                "[LIBRARYNAME <pattern>] [WITHCODE]", "Returns an empty list.", FunctionCommands.List),
            Subcommand("function|stats", 2, CommandFlags.NoScript, "", "Reports that no function runs.", FunctionCommands.Stats),
        ]),
        OnNode("info", -1, Always, "server", "Returns information about the node.", InfoCommand.Info) with
        {
            Encode = InfoCommand.InfoWithKeys,
            NeedsGroupWhen = InfoCommand.CanCountKeys,
            IsLocalInMulti = true,
        },
        OnNode("save", 1, CommandFlags.Admin | CommandFlags.NoScript | CommandFlags.NoMulti, "server",
            "Returns OK, because every answered write is on disk.", ServerCommands.Save),
        OnNode("shutdown", -1, CommandFlags.Admin | AlwaysNoScript | CommandFlags.NoMulti, "server", "Not supported.", ServerCommands.Shutdown),
        OnNode("time", 1, AlwaysFast, "server", "Returns the node's wall clock.", ServerCommands.Time),
        OnNode("wait", 3, CommandFlags.NoScript, "generic", "Returns the number of other nodes that have every answered write.", ServerCommands.Wait),
    ];

    public static CommandIndex Index { get; } = new(All);

    private static RespCommand OnGroup(
        string name, int arity, CommandFlags flags, KeyPositions keys, string group, string summary, CommandEncoder encode, string? keyUse = null) =>
        new(name, arity, flags, keys, group, summary) { Encode = encode, KeyUse = keyUse };

    /// <summary>A command that reads one record: a plain value, unless <paramref name="read"/> encodes another read.</summary>
    private static RespCommand OnGroup(
        string name, int arity, CommandFlags flags, KeyPositions keys, string group, string summary, ReadPreparer prepare, string? keyUse = null,
        ReadEncoder? read = null) =>
        new(name, arity, flags, keys, group, summary)
        {
            KeyUse = keyUse,
            PrepareRead = prepare,
            Encode = (session, arguments, sink) =>
            {
                var plan = prepare(arguments);
                if (plan.Error is not null)
                    return plan;
                if (read is null)
                    GetCommand.Encode(sink.BeginCommand(), arguments[keys.First]);
                else
                    read(session, sink, arguments[keys.First]);
                return plan;
            },
        };

    /// <summary>A command that reads the header of a key of any kind.</summary>
    private static RespCommand OnHeader(string name, string summary, ReadPreparer prepare, string? keyUse = null) =>
        OnGroup(name, 2, FastRead, OneKey, "generic", summary, prepare, keyUse, KeyCommands.ReadHeader);

    private static KeyPositions CountedKeys(RespArguments a) => KeyPositions.Counted(a, 1);

    private static RespCommand OnHash(string name, int arity, CommandFlags flags, string summary, CommandEncoder encode, string? keyUse = null) =>
        OnCollection(new(name, arity, flags, OneKey, "hash", summary) { KeyUse = keyUse }, encode,
            flags == FastGrow ? HashCommands.CheckLevelAndFields : CollectionLevel.Check);

    /// <summary>A command for collections. A refusal that Redis does not have discards a whole MULTI, as a key that is too long does.</summary>
    /// <param name="check">Returns such a refusal, or null. It must include <see cref="CollectionLevel.Check"/>.</param>
    private static RespCommand OnCollection(RespCommand command, CommandEncoder encode, Func<RespSession, RespArguments, string?> check) =>
        command with
        {
            TryPrepare = CollectionLevel.TryAwait,
            RefusalInMulti = check,
            Encode = (session, arguments, sink) => check(session, arguments) is { } error ? ReplyPlan.Fail(error) : encode(session, arguments, sink),
        };

    private static RespCommand OnNode(string name, int arity, CommandFlags flags, string group, string summary, LocalHandler handler) =>
        new(name, arity, flags, NoKeys, group, summary) { Handle = handler };

    private static RespCommand Exists(string name) =>
        OnGroup(name, -2, FastRead, AllKeys, "generic", "Counts how many of the keys exist.", KeyCommands.Exists, "RO") with
        {
            PrepareRead = KeyCommands.ExistsOne,
            ReadArity = 2,
        };

    private static RespCommand Subscribe(string name, string summary) =>
        OnNode(name, -2, Subscription, "pubsub", summary, PubSubCommands.Subscribe) with
        {
            Encode = KeyEventCommands.Subscribe,
            NeedsGroupWhen = KeyEventCommands.HasKeyEventChannel,
            IsAllowedWhileSubscribed = true,
        };

    /// <summary>A command with subcommands, to which HELP is added.</summary>
    private static RespCommand Container(string name, string group, string summary, IReadOnlyList<RespCommand> subcommands)
    {
        var all = new List<RespCommand>();
        var help = Subcommand($"{name}|help", 2, Always, "", "Prints this help.", (session, _) => IntrospectionCommands.Help(session, name, all));
        all.AddRange(subcommands.Append(help).Select(s => s with { Group = group }));
        return new(name, -2, CommandFlags.None, NoKeys, group, summary) { Subcommands = new CommandIndex(all) };
    }

    private static RespCommand Subcommand(string name, int arity, CommandFlags flags, string usage, string summary, LocalHandler handler) =>
        OnNode(name, arity, flags, "", summary, handler) with { Usage = usage };

    private static RespCommand ObjectSubcommand(string name, string summary, ReadPreparer prepare, ReadEncoder? read = null) =>
        OnGroup($"object|{name}", 3, Read, new(2, 2, 1), "", summary, prepare, "RO", read ?? KeyCommands.ReadHeader) with { Usage = "<key>" };

    private delegate void ReadEncoder(RespSession session, CommandSink sink, ReadOnlySpan<byte> key);
}
