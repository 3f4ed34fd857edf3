using RaftKv.Engine.State.Commands.Lists;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;
using static RaftKv.Redis.Commands.Rows;

namespace RaftKv.Redis.Commands;

/// <summary>The rows of lists.</summary>
internal static class ListRows
{
    private const string Inserts = "RW insert", Moves = $"{Takes}, {Inserts}";

    public static RespCommand[] Create() =>
    [
        OnList("lpush", -3, FastGrow, "Adds elements at the start of a list.", ListCommands.Push(ListEnd.First), Inserts),
        OnList("rpush", -3, FastGrow, "Adds elements at the end of a list.", ListCommands.Push(ListEnd.Last), Inserts),
        OnList("lpushx", -3, FastGrow, "Adds elements at the start of a list that exists.", ListCommands.Push(ListEnd.First, true), Inserts),
        OnList("rpushx", -3, FastGrow, "Adds elements at the end of a list that exists.", ListCommands.Push(ListEnd.Last, true), Inserts),
        OnList("lpop", -2, FastWrite, "Removes and returns the first elements.", ListPops.Pop(ListEnd.First, "lpop"), Takes),
        OnList("rpop", -2, FastWrite, "Removes and returns the last elements.", ListPops.Pop(ListEnd.Last, "rpop"), Takes),
        OnList("llen", 2, FastRead, "Counts the elements of a list.", ListCommands.LLen, "RO"),
        OnList("lindex", 3, Read, "Gets the element at an index.", ListCommands.LIndex),
        OnList("lset", 4, Grow, "Replaces the element at an index.", ListCommands.LSet),
        OnList("lrange", 4, Read, "Lists the elements in a range of indexes.", ListCommands.LRange),
        OnList("ltrim", 4, Write, "Removes the elements outside a range of indexes.", ListCommands.LTrim, "RW delete"),
        OnList("linsert", 5, Grow, "Adds an element before or after another one.", ListCommands.LInsert, Inserts),
        OnList("lrem", 4, Write, "Removes elements that equal a value.", ListCommands.LRem, "RW delete"),
        OnList("lpos", -3, Read, "Finds the indexes of elements that equal a value.", ListCommands.LPos),
        OnLists("lmove", 5, Grow, TwoKeys, "Moves an element from one list to another.", ListPops.Move(waits: false), Moves),
        OnLists("rpoplpush", 3, Grow, TwoKeys, "Moves the last element of a list to the start of another.", ListPops.Move(waits: false), Moves),
        OnLists("lmpop", -4, Write, NoKeys, "Removes and returns elements of the first list that exists.", ListPops.MultiPop(waits: false), Takes,
            static a => KeyPositions.Counted(a, 1)),
        OnLists("blpop", -3, Write | Blocks, new(1, -2, 1), "Waits for a first element and takes it.", ListPops.BlockingPop(ListEnd.First), Takes),
        OnLists("brpop", -3, Write | Blocks, new(1, -2, 1), "Waits for a last element and takes it.", ListPops.BlockingPop(ListEnd.Last), Takes),
        OnLists("blmove", 6, Grow | Blocks, TwoKeys, "Like LMOVE, and waits for an element.", ListPops.Move(waits: true), Moves),
        OnLists("brpoplpush", 4, Grow | Blocks, TwoKeys, "Like RPOPLPUSH, and waits for an element.", ListPops.Move(waits: true), Moves),
        OnLists("blmpop", -5, Write | CommandFlags.Blocking, NoKeys, "Like LMPOP, and waits for elements.", ListPops.MultiPop(waits: true), Takes,
            static a => KeyPositions.Counted(a, 2)),
    ];

    private static RespCommand OnList(string name, int arity, CommandFlags flags, string summary, CommandEncoder encode, string? keyUse = null) =>
        OnCollection(new(name, arity, flags, OneKey, "list", summary) { KeyUse = keyUse }, encode, CollectionLevel.Check);

    private static RespCommand OnLists(
        string name, int arity, CommandFlags flags, KeyPositions keys, string summary, CommandEncoder encode, string keyUse,
        Func<RespArguments, KeyPositions>? findKeys = null) =>
        InOnePartition(new(name, arity, flags, keys, "list", summary) { KeyUse = keyUse, FindKeys = findKeys }, encode);
}
