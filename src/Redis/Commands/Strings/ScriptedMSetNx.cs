using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

/// <summary>MSETNX in a script. It reads its keys first, because a failed condition would undo the script's whole commit.</summary>
internal sealed class ScriptedMSetNx(byte[][] arguments) : ReadThenWrite
{
    protected override void EncodeReads(CommandSink sink)
    {
        for (var i = 1; i < arguments.Length; i += 2)
            GetCommand.Encode(sink.BeginCommand(), arguments[i], headerOnly: true);
    }

    protected override string? EncodeWrites(RespSession session, ref ResultCursor values, CommandSink sink)
    {
        for (var i = 1; i < arguments.Length; i += 2)
        {
            if (values.Next().Status != ResultStatus.NotFound)
                return null;
        }

        for (var i = 1; i < arguments.Length; i += 2)
        {
            sink.AddCondition(arguments[i], 0);
            PutCommand.Encode(sink.BeginCommand(), arguments[i], arguments[i + 1]);
        }

        return null;
    }

    protected override void Reply(RespWriter writer) => writer.Integer(IsWriting ? 1 : 0);
}
