using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

/// <summary>FUNCTION, for test suites and tools that list and delete functions. The node has no functions.</summary>
internal static class FunctionCommands
{
    /// <summary>FUNCTION FLUSH [ASYNC | SYNC]</summary>
    public static void Flush(RespSession session, RespArguments a)
    {
        if (a.Count > 3)
            session.Writer.Error(CommandIndex.DescribeWrongSubcommand(a));
        else if (a.Count == 3 && !a.Is(2, "SYNC"u8) && !a.Is(2, "ASYNC"u8))
            session.Writer.Error("ERR FUNCTION FLUSH only supports SYNC|ASYNC option");
        else
            session.Writer.Ok();
    }

    /// <summary>FUNCTION LIST [LIBRARYNAME pattern] [WITHCODE]</summary>
    public static void List(RespSession session, RespArguments a)
    {
        for (var i = 2; i < a.Count; i++)
        {
            if (a.Is(i, "WITHCODE"u8))
                continue;
            if (!a.Is(i, "LIBRARYNAME"u8))
            {
                session.Writer.Error($"ERR Unknown argument {CommandIndex.Quote(a[i])}");
                return;
            }

            if (++i == a.Count)
            {
                session.Writer.Error("ERR library name argument was not given");
                return;
            }
        }

        session.Writer.Array(0);
    }

    /// <summary>
    /// FUNCTION DUMP: the bytes that Redis 7.0 returns without libraries, which are a format version and a checksum.
    /// </summary>
    public static void Dump(RespSession session, RespArguments a) =>
        session.Writer.Bulk([0x0A, 0x00, 0x5D, 0x9B, 0x5C, 0x40, 0x0F, 0x7F, 0xA2, 0xDA]);

    public static void Stats(RespSession session, RespArguments a)
    {
        session.Writer.Map(2);
        session.Writer.Bulk("running_script"u8);
        session.Writer.Null();
        session.Writer.Bulk("engines"u8);
        session.Writer.Map(0);
    }
}
