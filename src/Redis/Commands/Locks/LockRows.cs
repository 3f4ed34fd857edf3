using RaftKv.Redis.Execution;
using static RaftKv.Redis.Commands.Rows;

namespace RaftKv.Redis.Commands;

/// <summary>The commands for locks, guards and leases.</summary>
internal static class LockRows
{
    /// <param name="commands">Returns all commands. It is not called before the table is complete.</param>
    public static RespCommand[] Create(Func<CommandIndex> commands) => Create(new FencedWrite(commands));

    private static RespCommand[] Create(FencedWrite fenced) =>
    [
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
            "Executes a write on the condition that a lock is held with a fencing token.", fenced.Encode) with
        {
            FindInnerCommand = fenced.InnerOf,
            TryPrepare = (s, a) => fenced.InnerOf(a)?.TryPrepare?.Invoke(s, a.From(RespCommand.InnerCommandIndex)) is not false,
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
    ];
}
