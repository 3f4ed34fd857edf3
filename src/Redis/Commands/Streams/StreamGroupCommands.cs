using RaftKv.Engine.State.Commands.Streams;
using RaftKv.Engine.State.Streams;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

/// <summary>The subcommands of XGROUP.</summary>
internal static class StreamGroupCommands
{
    private static readonly RefusalFormat Refusal = static (w, refusal) => w.Error(refusal.Problem switch
    {
        StreamProblem.GroupExists => "BUSYGROUP Consumer Group name already exists",
        StreamProblem.NoGroup => StreamErrors.NoGroup(refusal),
        _ => "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM option to create an "
            + "empty stream automatically.",
    });

    private static readonly ReplyFormat Ok = StreamReplies.Of(Refusal, static (w, in _, _) => w.Ok());

    private static readonly ReplyFormat Number = StreamReplies.Of(Refusal, static (w, in _, result) => w.Integer(result.Number));

    private static readonly ReplyFormat OneIfExisted = StreamReplies.Of(
        static (w, refusal) => (refusal.Problem == StreamProblem.NoGroup ? StreamReplies.Zero : Refusal)(w, refusal),
        static (w, in _, _) => w.Integer(1));

    /// <summary>XGROUP CREATE key group id|$ [MKSTREAM] [ENTRIESREAD count]</summary>
    public static ReplyPlan Create(RespSession session, RespArguments a, CommandSink sink) => Place(a, sink, GroupChange.Create);

    /// <summary>XGROUP SETID key group id|$ [ENTRIESREAD count]</summary>
    public static ReplyPlan SetId(RespSession session, RespArguments a, CommandSink sink) => Place(a, sink, GroupChange.Move);

    public static ReplyPlan Destroy(RespSession session, RespArguments a, CommandSink sink)
    {
        StreamGroupCommand.Encode(sink.BeginCommand(), a[2], a[3], GroupChange.Destroy);
        return ReplyPlan.Of(OneIfExisted);
    }

    public static ReplyPlan CreateConsumer(RespSession session, RespArguments a, CommandSink sink)
    {
        StreamGroupCommand.Encode(sink.BeginCommand(), a[2], a[3], GroupChange.AddConsumer, consumer: a[4]);
        sink.HasDates = true;
        return ReplyPlan.Of(Number);
    }

    public static ReplyPlan DelConsumer(RespSession session, RespArguments a, CommandSink sink)
    {
        StreamGroupCommand.Encode(sink.BeginCommand(), a[2], a[3], GroupChange.RemoveConsumer, consumer: a[4]);
        return ReplyPlan.Of(Number);
    }

    private static ReplyPlan Place(RespArguments a, CommandSink sink, GroupChange change)
    {
        var (entriesRead, isMove) = (StreamGroup.Unknown, change == GroupChange.Move);
        for (var i = 5; i < a.Count; i++)
        {
            if (!isMove && a.Is(i, "MKSTREAM"u8))
                change = GroupChange.CreateWithStream;
            else if (i + 1 == a.Count || !a.Is(i, "ENTRIESREAD"u8))
                return ReplyPlan.Fail(CommandIndex.DescribeWrongSubcommand(a));
            else if (!RespNumbers.TryParse(a[++i], out entriesRead))
                return ReplyPlan.Fail(Replies.NotAnInteger);
            else if (entriesRead < StreamGroup.Unknown)
                return ReplyPlan.Fail("ERR value for ENTRIESREAD must be positive or -1");
        }

        var isId = isMove ? StreamArguments.TryReadIdOrEnd(a[4], out var id) : StreamArguments.TryReadId(a[4], out id);
        var error = a.Count > 8 ? CommandIndex.DescribeWrongSubcommand(a) : isId || a[4] is [(byte)'$'] ? null : StreamArguments.InvalidId;
        if (error is not null)
        {
            return isMove ? StreamReplies.FailIfGroupExists(sink, a[2], a[3], error, Refusal)
                : StreamReplies.FailIfStreamExists(sink, a[2], error, change == GroupChange.Create ? Refusal : Fail(error));
        }

        StreamGroupCommand.Encode(sink.BeginCommand(), a[2], a[3], change, isId ? id : null, entriesRead);
        return ReplyPlan.Of(Ok);
    }

    private static RefusalFormat Fail(string error) => (w, _) => w.Error(error);
}
