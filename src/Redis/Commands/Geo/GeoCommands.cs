using RaftKv.Engine.State.Commands.SortedSets;
using RaftKv.Engine.State.Encoding;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

/// <summary>
/// The commands that add and read positions, which are the scores of a sorted set. The state machine sees only scores, because trigonometry
/// differs between machines.
/// </summary>
internal static class GeoCommands
{
    /// <summary>More positions are too slow to format for a thread that serves sockets.</summary>
    private const int ManyMembers = 100;

    private static readonly ReplyFormat Positions = OfPoints(GeoText.WritePoint, static writer => writer.NullArray());

    private static readonly ReplyFormat Geohashes =
        OfPoints(static (writer, point) => writer.Bulk(point.ToGeohash()), static writer => writer.Null());

    /// <summary>GEOADD key [NX | XX] [CH] longitude latitude member [longitude latitude member ...]</summary>
    public static ReplyPlan GeoAdd(RespSession session, RespArguments a, CommandSink sink)
    {
        var (options, countsChanges, first) = (SortedSetAddOptions.None, false, 2);
        for (; first < a.Count; first++)
        {
            if (a.Is(first, "NX"u8))
                options |= SortedSetAddOptions.NeverChange;
            else if (a.Is(first, "XX"u8))
                options |= SortedSetAddOptions.NeverAdd;
            else if (a.Is(first, "CH"u8))
                countsChanges = true;
            else
                break;
        }

        if (first == a.Count || (a.Count - first) % 3 != 0 || options == (SortedSetAddOptions.NeverChange | SortedSetAddOptions.NeverAdd))
            return ReplyPlan.Fail(Replies.Syntax);
        var points = new GeoPoint[(a.Count - first) / 3];
        for (var i = 0; i < points.Length; i++)
        {
            if (GeoText.ReadPoint(a, first + (3 * i), out points[i]) is { } error)
                return ReplyPlan.Fail(error);
        }

        var into = sink.BeginCommand();
        SortedSetAddCommand.Encode(into, a[1], a[first + 2], points[0].Score, options);
        for (var i = 1; i < points.Length; i++)
            MemberList.Write(into, a[first + (3 * i) + 2], points[i].Score);
        return ReplyPlan.Of(countsChanges ? SortedSetReplies.AddedOrChanged : Replies.Number);
    }

    public static ReplyPlan GeoPos(RespSession session, RespArguments a, CommandSink sink) =>
        SortedSetCommands.Get(a, sink, Positions) with { IsSlow = a.Count > ManyMembers };

    public static ReplyPlan GeoHash(RespSession session, RespArguments a, CommandSink sink) =>
        SortedSetCommands.Get(a, sink, Geohashes) with { IsSlow = a.Count > ManyMembers };

    /// <summary>GEODIST key member member [unit]</summary>
    public static ReplyPlan GeoDist(RespSession session, RespArguments a, CommandSink sink)
    {
        var unit = 1d;
        if ((a.Count > 5 ? Replies.Syntax : a.Count == 5 ? GeoText.ReadUnit(a, 4, out unit) : null) is { } error)
            return ReplyPlan.Fail(error);
        var into = sink.BeginCommand();
        SortedSetGetCommand.Encode(into, a[1]);
        SortedSetGetCommand.AddMember(into, a[2]);
        SortedSetGetCommand.AddMember(into, a[3]);
        return ReplyPlan.Of(Distance(unit));
    }

    /// <summary>Reads the next item in the result of a <see cref="SortedSetGetCommand"/>. Returns null for an absent member.</summary>
    public static GeoPoint? ReadPoint(scoped ref ByteReader items) =>
        SortedSetGetCommand.ReadPlace(ref items) is { } place ? GeoPoint.FromScore(place.Score) : null;

    private static ReplyFormat OfPoints(Action<RespWriter, GeoPoint> write, Action<RespWriter> absent) => Replies.OfCollection((s, in _, set) =>
    {
        s.Writer.Array(SortedSetReplies.CountPlaces(set));
        for (var items = new ByteReader(set.Items); !items.AtEnd;)
        {
            if (ReadPoint(ref items) is { } point)
                write(s.Writer, point);
            else
                absent(s.Writer);
        }
    });

    private static ReplyFormat Distance(double metersOfUnit) => Replies.OfCollection((s, in _, set) =>
    {
        var items = new ByteReader(set.Items);
        if (ReadPoint(ref items) is { } from && ReadPoint(ref items) is { } to)
            GeoText.WriteDistance(s.Writer, from.DistanceTo(to) / metersOfUnit);
        else
            s.Writer.Null();
    });
}
