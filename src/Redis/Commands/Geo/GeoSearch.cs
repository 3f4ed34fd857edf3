using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.SortedSets;
using RaftKv.Engine.State.Encoding;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

/// <summary>
/// GEOSEARCH, GEORADIUS and their variants: reads the ranges of scores that cover the area, and keeps the members inside it. The ceilings of
/// one read limit the work. A search around a member first reads its position, and reads it again with the ranges.
/// </summary>
internal sealed class GeoSearch : ComputedCommand
{
    /// <summary>With ANY: members that the first read takes from each range at least, and the factor for each further read.</summary>
    private const int FirstPage = 16, PageGrowth = 8;

    private readonly GeoQuery _query;
    private List<ScoreRange> _ranges;
    private List<Match> _matches = [];
    private uint _page = uint.MaxValue;
    private int _count;
    private ulong _revision;

    private GeoSearch(GeoQuery query) => (_query, _ranges) = (query, query is { Error: null, Members: [] } ? query.Area.Cover() : []);

    public static ReplyPlan Encode(GeoQuery query, CommandSink sink)
    {
        var search = new GeoSearch(query);
        // Inside MULTI no second read can follow, so ANY reads whole ranges there.
        if (query is { TakesAny: true, Count: { } count, Error: null } && !sink.IsExec)
            search._page = (uint)Math.Max(count, FirstPage);
        else if (!query.NeedsSteps)
            return search.BeginOnlyRead(sink);
        return search.Begin(sink);
    }

    protected override void EncodeReads(CommandSink sink)
    {
        var into = sink.BeginCommand();
        SortedSetGetCommand.Encode(into, _query.Key);
        foreach (var member in _query.Members)
            SortedSetGetCommand.AddMember(into, member);
        foreach (var (min, end) in _ranges)
            SortedSetRangeCommand.Encode(sink.BeginCommand(), _query.Key, MemberRange.ByScore(min, end, excludesMax: true), _page);
    }

    protected override bool TryCompute(ResultCursor values, out string? error)
    {
        var first = values.Next();
        var area = _query.Area;
        error = first.Status == ResultStatus.Ok ? ReadCenter(new CollectionResult(first), ref area) ?? _query.Error : Replies.Describe(first);
        (_revision, _matches, _count) = (first.Revision, [], 0);
        if (error is not null || new CollectionResult(first).Count == 0)
            return true;
        // A member that has moved a little needs no other ranges.
        if (_query.Members.Count > 0 && area.Cover() is var needed && !needed.TrueForAll(IsRead))
        {
            _ranges = needed;
            return false;
        }

        var (found, count) = (new List<Match>(), _query.Count ?? int.MaxValue);
        if (!TryFilter(values, area, _query.TakesAny ? count : int.MaxValue, found))
        {
            _page = uint.CreateSaturating((long)_page * PageGrowth);
            return false;
        }

        IEnumerable<Match> ordered = _query.IsDescending == true ? found.OrderByDescending(static m => m.Distance)
            : _query.IsDescending == false || _query is { Count: not null, TakesAny: false } ? found.OrderBy(static m => m.Distance) : found;
        _matches = [.. ordered.Take(count)];
        _count = _matches.Count;
        return true;
    }

    protected override void EncodeStore(CommandSink sink)
    {
        if (_query.Target is not { } target)
            return;
        sink.AddCondition(_query.Key, _revision);
        DeleteCommand.Encode(sink.BeginCommand(), target);
        if (_count == 0)
            return;
        var into = sink.BeginCommand();
        SortedSetAddCommand.Encode(into, target, _matches[0].Member, StoredScore(_matches[0]));
        foreach (var match in _matches.Skip(1))
            MemberList.Write(into, match.Member, StoredScore(match));
        // The connection's memory counts the command, but not this list.
        _matches = [];

        double StoredScore(Match match) => _query.StoresDistance ? match.Distance / _query.Unit : match.Score;
    }

    protected override void Reply(RespWriter writer)
    {
        if (_query.Target is not null)
        {
            writer.Integer(_count);
            return;
        }

        var details = (_query.WithDistance ? 1 : 0) + (_query.WithScore ? 1 : 0) + (_query.WithPosition ? 1 : 0);
        writer.Array(_count);
        foreach (var (member, score, distance) in _matches)
        {
            if (details > 0)
                writer.Array(1 + details);
            writer.Bulk(member);
            if (_query.WithDistance)
                GeoText.WriteDistance(writer, distance / _query.Unit);
            if (_query.WithScore)
                writer.Integer((long)score);
            if (_query.WithPosition)
                GeoText.WritePoint(writer, GeoPoint.FromScore(score));
        }
    }

    private bool IsRead(ScoreRange range) => _ranges.Exists(read => read.Min <= range.Min && range.End <= read.End);

    /// <summary>Moves the area to the member that is its center, if there is one. Returns an error text, or null.</summary>
    private string? ReadCenter(CollectionResult set, ref GeoArea area)
    {
        if (set.Count == 0)
            return null;
        for (var items = new ByteReader(set.Items); !items.AtEnd;)
        {
            if (GeoCommands.ReadPoint(ref items) is not { } center)
                return "ERR could not decode requested zset member";
            area = area with { Center = center };
        }

        return _query.ErrorIfKeyExists;
    }

    /// <summary>Collects members in the area, up to a limit. Returns false if members that were not read could add to them.</summary>
    private bool TryFilter(ResultCursor values, GeoArea area, int limit, List<Match> found)
    {
        var hasMore = false;
        for (var i = 0; i < _ranges.Count; i++)
        {
            var page = new CollectionResult(values.Next());
            hasMore |= page.HasMore;
            for (var members = new MemberPage(page).Members; found.Count < limit && members.MoveNext();)
            {
                if (area.Measure(GeoPoint.FromScore(members.Score)) is { } distance)
                    found.Add(new(members.Member.ToArray(), members.Score, distance));
            }
        }

        return found.Count == limit || !hasMore;
    }

    /// <param name="Distance">Meters.</param>
    private readonly record struct Match(byte[] Member, double Score, double Distance);
}
