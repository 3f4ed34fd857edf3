using RaftKv.Redis.Execution;

namespace RaftKv.Redis.Commands;

/// <summary>
/// All Redis commands. A row declares the name, the number of arguments (including the name; negative for a minimum), the
/// flags, the positions of the keys, the group in COMMAND DOCS, the help text and the handler. Routing, limits on keys,
/// MULTI and COMMAND follow from the row. Each family of commands has its rows in its own folder.
/// </summary>
internal static class CommandTable
{
    /// <summary>All commands, in the order of COMMAND.</summary>
    public static IReadOnlyList<RespCommand> All { get; } =
    [
        .. StringRows.Create(),
        .. SortedSetRows.Create(),
        .. GeoRows.Create(),
        .. SortRows.Create(),
        .. BitRows.Create(),
        .. HashRows.Create(),
        .. ListRows.Create(),
        .. SetRows.Create(),
        .. HyperLogLogRows.Create(),
        .. KeyRows.Create(),
        .. StreamRows.Create(),
        .. LockRows.Create(static () => Index!),
        .. TransactionRows.Create(),
        .. ScriptRows.Create(),
        .. ChannelRows.Create(),
        .. ConnectionRows.Create(),
        .. ServerRows.Create(static () => Index!),
    ];

    public static CommandIndex Index { get; } = new(All);
}
