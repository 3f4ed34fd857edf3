using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.SortedSets;
using RaftKv.Engine.State.Encoding;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

/// <summary>How a reply lists members of a sorted set.</summary>
internal enum MemberForm
{
    /// <summary>Without scores.</summary>
    Names,

    /// <summary>Each member is followed by its score.</summary>
    Flat,

    /// <summary>Each member is an array with its score.</summary>
    Pairs,

    /// <summary>Flat in RESP2, pairs in RESP3.</summary>
    WithScores,
}

/// <summary>Replies for sorted sets. For those with members, <see cref="ReplyPlan.FirstNumber"/> is a <see cref="MemberForm"/>.</summary>
internal static class SortedSetReplies
{
    /// <summary>FirstNumber is 1 if changed scores count, too.</summary>
    public static readonly ReplyFormat Added = static (RespSession s, RespOperation _, in ReplyPlan plan, ref ResultCursor results) =>
    {
        var result = results.Next();
        if (!Replies.TryWriteError(s, result))
            s.Writer.Integer(result.Number + (plan.FirstNumber * SortedSetAddCommand.ReadResult(result).Changed));
        return true;
    };

    public static readonly ReplyFormat Sum = static (RespSession s, RespOperation _, in ReplyPlan _, ref ResultCursor results) =>
    {
        var result = results.Next();
        if (result.Status == ResultStatus.ConditionFailed)
            s.Writer.Null();
        else if (result.Status == ResultStatus.Overflow)
            s.Writer.Error("ERR resulting score is not a number (NaN)");
        else if (!Replies.TryWriteError(s, result))
            Scores.Write(s.Writer, SortedSetAddCommand.ReadResult(result).Score);
        return true;
    };

    public static readonly ReplyFormat Removed = static (RespSession s, RespOperation _, in ReplyPlan _, ref ResultCursor results) =>
    {
        var result = results.Next();
        if (result.Status == ResultStatus.NotFound || !Replies.TryWriteError(s, result))
            s.Writer.Integer(result.Status == ResultStatus.Ok ? result.Number : 0);
        return true;
    };

    public static readonly ReplyFormat Popped = static (RespSession s, RespOperation _, in ReplyPlan plan, ref ResultCursor results) =>
    {
        var result = results.Next();
        if (result.Status == ResultStatus.NotFound)
            s.Writer.Array(0);
        else if (!Replies.TryWriteError(s, result))
            WriteMembers(s.Writer, SortedSetRemoveRangeCommand.ReadMembers(result, out var _), (MemberForm)plan.FirstNumber);
        return true;
    };

    /// <summary>In the flat form the key and the only member are in one array.</summary>
    public static readonly ReplyFormat PoppedWithKey = static (RespSession s, RespOperation _, in ReplyPlan plan, ref ResultCursor results) =>
    {
        var result = results.Next();
        if (result.Status == ResultStatus.NotFound)
        {
            s.Writer.NullArray();
        }
        else if (!Replies.TryWriteError(s, result))
        {
            var members = SortedSetRemoveRangeCommand.ReadMembers(result, out var key);
            var isFlat = (MemberForm)plan.FirstNumber == MemberForm.Flat && members.MoveNext();
            s.Writer.Array(isFlat ? 3 : 2);
            s.Writer.Bulk(key);
            if (isFlat)
            {
                s.Writer.Bulk(members.Member);
                Scores.Write(s.Writer, members.Score);
            }
            else
            {
                WriteMembers(s.Writer, members, MemberForm.Pairs);
            }
        }

        return true;
    };

    public static readonly ReplyFormat Combined = static (RespSession s, RespOperation _, in ReplyPlan plan, ref ResultCursor results) =>
    {
        var result = results.Next();
        if (!Replies.TryWriteError(s, result))
            WriteMembers(s.Writer, SortedSetCombineCommand.ReadMembers(result), (MemberForm)plan.FirstNumber);
        return true;
    };

    /// <summary>The error in <see cref="ReplyPlan.State"/>, unless the result is one.</summary>
    public static readonly ReplyFormat LaterError = static (RespSession s, RespOperation _, in ReplyPlan plan, ref ResultCursor results) =>
    {
        if (!Replies.TryWriteError(s, results.Next()))
            s.Writer.Error((string)plan.State!);
        return true;
    };

    public static readonly ReplyFormat Count = Replies.OfCollection(static (s, in _, set) => s.Writer.Integer(set.Count));

    public static readonly ReplyFormat Matches = Replies.OfCollection(static (s, in _, set) => s.Writer.Integer(new MemberPage(set).Matches));

    public static readonly ReplyFormat Range =
        Replies.OfCollection(static (s, in plan, set) => WriteMembers(s.Writer, new MemberPage(set).Members, (MemberForm)plan.FirstNumber));

    public static readonly ReplyFormat Drawn =
        Replies.OfCollection(static (s, in plan, set) => WriteMembers(s.Writer, new MemberList(set.Items), (MemberForm)plan.FirstNumber));

    public static readonly ReplyFormat MemberOrNull = Replies.OfCollection(static (s, in _, set) =>
    {
        var members = new MemberList(set.Items);
        if (members.MoveNext())
            s.Writer.Bulk(members.Member);
        else
            s.Writer.Null();
    });

    public static readonly ReplyFormat IndexOrNull = Replies.OfCollection(static (s, in _, set) =>
    {
        var items = new ByteReader(set.Items);
        if (SortedSetGetCommand.ReadPlace(ref items) is { } place)
            s.Writer.Integer(place.Index);
        else
            s.Writer.Null();
    });

    public static readonly ReplyFormat ScoreOrNull = Replies.OfCollection(static (s, in _, set) => WriteScores(s.Writer, set));

    /// <summary>FirstNumber is the number of members in the command.</summary>
    public static readonly ReplyFormat ScoresOrNulls = Replies.OfCollection(static (s, in plan, set) =>
    {
        s.Writer.Array(plan.FirstNumber);
        WriteScores(s.Writer, set);
    });

    /// <summary>Returns the plan of a reply with members.</summary>
    public static ReplyPlan Listing(ReplyFormat format, bool withScores) =>
        ReplyPlan.Of(format) with { FirstNumber = (long)(withScores ? MemberForm.WithScores : MemberForm.Names) };

    private static void WriteMembers(RespWriter writer, MemberList members, MemberForm form)
    {
        if (!members.TryCount(out var count))
            throw new InvalidDataException("A result has a malformed list of members.");
        form = form != MemberForm.WithScores ? form : writer.Protocol < 3 ? MemberForm.Flat : MemberForm.Pairs;
        writer.Array(form == MemberForm.Flat ? 2 * count : count);
        while (members.MoveNext())
        {
            if (form == MemberForm.Pairs)
                writer.Array(2);
            writer.Bulk(members.Member);
            if (form != MemberForm.Names)
                Scores.Write(writer, members.Score);
        }
    }

    private static void WriteScores(RespWriter writer, CollectionResult set)
    {
        for (var items = new ByteReader(set.Items); !items.AtEnd;)
        {
            if (SortedSetGetCommand.ReadPlace(ref items) is { } place)
                Scores.Write(writer, place.Score);
            else
                writer.Null();
        }
    }
}
