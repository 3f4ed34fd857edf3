using RaftKv.Redis.Execution;
using static RaftKv.Redis.Commands.Rows;

namespace RaftKv.Redis.Commands;

/// <summary>The commands for the bits of strings.</summary>
internal static class BitRows
{
    public static RespCommand[] Create() =>
    [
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
    ];
}
