using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Lists;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;

namespace RaftKv.Tests.Harness.State;

/// <summary>The commands on lists for <see cref="CommandGenerator"/>.</summary>
internal static class ListGenerator
{
    public static void Encode(PooledBuffer into, Random random, byte[] key, byte[] other, byte[] value)
    {
        var (end, start, stop) = ((ListEnd)random.Next(2), random.Next(-4, 4), random.Next(-4, 4));
        switch (random.Next(13))
        {
            case 0:
                ListPopCommand.Encode(into, key, end, random.Next(3));
                ListPopCommand.AddKey(into, other);
                break;
            case 1:
                ListMoveCommand.Encode(into, key, end, other, (ListEnd)random.Next(2));
                break;
            case 2:
                ListSetCommand.Encode(into, key, start, value);
                break;
            case 3:
                ListInsertCommand.Encode(into, key, end, "1"u8, value);
                break;
            case 4:
                ListRemoveCommand.Encode(into, key, end, random.Next(1, 3), "1"u8);
                break;
            case 5:
                ListTrimCommand.Encode(into, key, start, stop);
                break;
            case 6:
                ListRangeCommand.Encode(into, key, start, stop, (uint)random.Next(4), (uint)random.Next(2_000));
                break;
            case 7:
                ListFindCommand.Encode(into, key, end, random.Next(2), random.Next(1, 3), random.Next(1, 9), "1"u8);
                break;
            case 8:
                // Names that are no positions.
                using (var whole = new PooledBuffer())
                {
                    whole.WriteByte(CollectionHead.SmallForm);
                    ElementList.Write(whole, [], value);
                    ElementList.Write(whole, other, "1"u8);
                    PutAnyCommand.Encode(into, key, ValueKind.List, whole.Span);
                }

                break;
            default:
                ListPushCommand.Encode(into, key, end, value, random.Next(5) == 0, random.Next(3) == 0 ? random.Next(1, 5) : long.MaxValue);
                ListPushCommand.AddValue(into, "1"u8);
                break;
        }
    }
}
