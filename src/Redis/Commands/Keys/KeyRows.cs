using RaftKv.Redis.Execution;
using static RaftKv.Redis.Commands.Rows;

namespace RaftKv.Redis.Commands;

/// <summary>The commands for keys of any kind, and for databases.</summary>
internal static class KeyRows
{
    public static RespCommand[] Create() =>
    [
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
        OnGroup("keys", 2, Read | CommandFlags.NoMulti, NoKeys, "generic", "Lists the keys that match a pattern.", KeyListing.Encode),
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
    ];

    /// <summary>A command that reads the header of a key of any kind.</summary>
    private static RespCommand OnHeader(string name, string summary, ReadPreparer prepare, string? keyUse = null) =>
        OnGroup(name, 2, FastRead, OneKey, "generic", summary, prepare, keyUse, KeyCommands.ReadHeader);

    private static RespCommand Exists(string name) =>
        OnGroup(name, -2, FastRead, AllKeys, "generic", "Counts how many of the keys exist.", KeyCommands.Exists, "RO") with
        {
            PrepareRead = KeyCommands.ExistsOne,
            ReadArity = 2,
        };

    private static RespCommand ObjectSubcommand(string name, string summary, ReadPreparer prepare, ReadEncoder? read = null) =>
        OnGroup($"object|{name}", 3, Read, new(2, 2, 1), "", summary, prepare, "RO", read ?? KeyCommands.ReadHeader) with { Usage = "<key>" };
}
