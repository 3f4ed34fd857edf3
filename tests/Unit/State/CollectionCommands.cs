using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Lists;
using RaftKv.Engine.State.Commands.SortedSets;
using static RaftKv.Tests.Unit.State.HashDriver;

namespace RaftKv.Tests.Unit.State;

/// <summary>Commands for tests that compare several kinds of collections.</summary>
internal static class CollectionCommands
{
    /// <summary>Appends values that consist of one byte.</summary>
    public static Action<PooledBuffer> PushValues(string key, int count, int length, byte filler = 1) => into =>
    {
        var value = new byte[length];
        Array.Fill(value, filler);
        ListPushCommand.Encode(into, Bytes(key), ListEnd.Last, value);
        for (var i = 1; i < count; i++)
            ListPushCommand.AddValue(into, value);
    };

    public static Action<PooledBuffer> MoveValue(string from, string to) =>
        into => ListMoveCommand.Encode(into, Bytes(from), ListEnd.First, Bytes(to), ListEnd.Last);

    /// <summary>Adds members to the sorted set "z". Their scores are their numbers.</summary>
    public static Action<PooledBuffer> AddMembers(int first, int count, int length = 0) => into =>
    {
        SortedSetAddCommand.Encode(into, "z"u8, Bytes($"{first}".PadRight(length)), first);
        for (var i = first + 1; i < first + count; i++)
            MemberList.Write(into, Bytes($"{i}".PadRight(length)), i);
    };

    public static Action<PooledBuffer> RemoveMembers(long count) =>
        into => SortedSetRemoveRangeCommand.Encode(into, "z"u8, MemberRange.All.Limit(0, count));
}
