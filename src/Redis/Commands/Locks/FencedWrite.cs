using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

/// <summary>
/// LOCK.WITH name token COMMAND ...: executes a write on the condition that the lock is held with this fencing token. The reply is that of the write.
/// </summary>
internal sealed class FencedWrite(Func<CommandIndex> commands)
{
    public ReplyPlan Encode(RespSession session, RespArguments a, CommandSink sink)
    {
        if (!LockCommands.TryReadToken(a[2], out var token))
            return ReplyPlan.Fail("ERR the fencing token must be a number above 0 that LOCK.ACQUIRE returned");
        if (InnerOf(a) is not { } inner)
            return ReplyPlan.Fail(DescribeRefusal(a.From(RespCommand.InnerCommandIndex)));

        var plan = inner.Encode!(session, a.From(RespCommand.InnerCommandIndex), sink);
        // A write in two steps would check the token only in one of them.
        if (plan.Steps is SeparableRename rename)
            plan = rename.InPlace;
        if (plan.Steps is not null)
            return ReplyPlan.Fail(Replies.ApartWithLock);
        if (plan.Error is null)
            sink.AddCondition(a[1], token | BatchCommand.LockFlag);
        return plan;
    }

    /// <summary>
    /// Returns the write behind LOCK.WITH; null if it is no write, has no key, can wait, reads first, or has a wrong number of arguments.
    /// </summary>
    public RespCommand? InnerOf(RespArguments a)
    {
        var command = a.Count > RespCommand.InnerCommandIndex ? commands().Find(a.From(RespCommand.InnerCommandIndex)) : null;
        // The later attempts of a command that waits would not check the token.
        return command is { IsWrite: true, Encode: not null, FindInnerCommand: null } and ({ Keys.First: > 0 } or { FindKeys: not null })
            && (command.Flags & CommandFlags.NoMulti) == 0 && !command.ReadsBeforeWriting && !command.CanWait(a.From(RespCommand.InnerCommandIndex))
            && command.AcceptsCount(a.Count - RespCommand.InnerCommandIndex) ? command : null;
    }

    /// <summary>Returns why LOCK.WITH refuses a command.</summary>
    private string DescribeRefusal(RespArguments inner) => commands().Find(inner) switch
    {
        { } command when command.CanWait(inner) => "ERR LOCK.WITH cannot wait for data; use the form of the command that does not block",
        { ReadsBeforeWriting: true } command when (command.Flags & CommandFlags.NoMulti) == 0 && command.AcceptsCount(inner.Count)
            && command.WritesWhen?.Invoke(inner) is not false =>
            "ERR LOCK.WITH cannot store the result of a sort or a search, which takes several steps; read the result, then write it with LOCK.WITH",
        _ => "ERR LOCK.WITH needs a command that writes keys: LOCK.WITH name token SET key value",
    };
}
