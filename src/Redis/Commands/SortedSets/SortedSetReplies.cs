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

/// <summary>A reply in each <see cref="MemberForm"/>. The formats are created once, so that a command allocates none.</summary>
internal sealed class MemberFormats(Func<MemberForm, ReplyFormat> create)
{
    private readonly ReplyFormat[] _formats = [.. Enum.GetValues<MemberForm>().Select(create)];

    public ReplyFormat Of(MemberForm form) => _formats[(int)form];
}

/// <summary>Replies for sorted sets.</summary>
internal static class SortedSetReplies
{
    public static readonly ReplyFormat AddedOrChanged = static (RespSession s, RespOperation _, in ReplyPlan _, ref ResultCursor results) =>
    {
        var result = results.Next();
        if (!Replies.TryWriteError(s, result))
            s.Writer.Integer(result.Number + SortedSetAddCommand.ReadResult(result).Changed);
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

    public static readonly MemberFormats Popped = new(static form => (s, _, in _, ref results) =>
    {
        var result = results.Next();
        if (result.Status == ResultStatus.NotFound)
            s.Writer.Array(0);
        else if (!Replies.TryWriteError(s, result))
            WriteMembers(s.Writer, SortedSetRemoveRangeCommand.ReadMembers(result, out var _), form);
        return true;
    });

    /// <summary>In the flat form the key and the only member are in one array.</summary>
    public static readonly MemberFormats PoppedWithKey = new(static form => (s, _, in _, ref results) =>
    {
        var result = results.Next();
        if (result.Status == ResultStatus.NotFound)
        {
            s.Writer.NullArray();
        }
        else if (!Replies.TryWriteError(s, result))
        {
            var members = SortedSetRemoveRangeCommand.ReadMembers(result, out var key);
            var isFlat = form == MemberForm.Flat && members.MoveNext();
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
    });

    public static readonly MemberFormats Combined = new(static form => (s, _, in _, ref results) =>
    {
        var result = results.Next();
        if (!Replies.TryWriteError(s, result))
            WriteMembers(s.Writer, SortedSetCombineCommand.ReadMembers(result), form);
        return true;
    });

    public static readonly ReplyFormat Count = Replies.OfCollection(static (s, in _, set) => s.Writer.Integer(set.Count));

    public static readonly ReplyFormat Matches = Replies.OfCollection(static (s, in _, set) => s.Writer.Integer(new MemberPage(set).Matches));

    public static readonly MemberFormats Range =
        new(static form => Replies.OfCollection((s, in _, set) => WriteMembers(s.Writer, new MemberPage(set).Members, form)));

    public static readonly MemberFormats Drawn =
        new(static form => Replies.OfCollection((s, in _, set) => WriteMembers(s.Writer, new MemberList(set.Items), form)));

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

    public static readonly ReplyFormat ScoresOrNulls = Replies.OfCollection(static (s, in _, set) =>
    {
        s.Writer.Array(CountPlaces(set));
        WriteScores(s.Writer, set);
    });

    /// <summary>Returns the plan of a reply with members.</summary>
    public static ReplyPlan Listing(MemberFormats formats, bool withScores) =>
        ReplyPlan.Of(formats.Of(withScores ? MemberForm.WithScores : MemberForm.Names));

    /// <summary>Replies with an error, unless the result is one.</summary>
    public static ReplyFormat LaterError(string error) => (RespSession s, RespOperation _, in ReplyPlan _, ref ResultCursor results) =>
    {
        if (!Replies.TryWriteError(s, results.Next()))
            s.Writer.Error(error);
        return true;
    };

    /// <summary>Counts the items in the result of a <see cref="SortedSetGetCommand"/>.</summary>
    public static int CountPlaces(CollectionResult collection)
    {
        var count = 0;
        for (var items = new ByteReader(collection.Items); !items.AtEnd; count++)
            _ = SortedSetGetCommand.ReadPlace(ref items);
        return count;
    }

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
