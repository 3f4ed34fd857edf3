using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Tests.Unit.State.Stacks;

/// <summary>The Redis commands of stacks.</summary>
internal static class StackCommands
{
    /// <summary>STACK.PUSH key item</summary>
    public static ReplyPlan Push(RespSession session, RespArguments a, CommandSink sink)
    {
        StackPushCommand.Encode(sink.BeginCommand(), a[1], a[2]);
        return ReplyPlan.Of(Replies.Ok);
    }

    /// <summary>STACK.PEEK key</summary>
    public static ReplyPlan Peek(RespSession session, RespArguments a, CommandSink sink)
    {
        StackPeekCommand.Encode(sink.BeginCommand(), a[1]);
        return ReplyPlan.Of(Replies.Value);
    }
}
