using RaftKv.Redis.Execution;
using static RaftKv.Redis.Commands.Rows;

namespace RaftKv.Redis.Commands;

/// <summary>The commands for positions in sorted sets.</summary>
internal static class GeoRows
{
    private const string GeoStepsInMulti =
        "ERR Inside MULTI a search cannot begin at a member or store its result, because it would not see the earlier commands";

    public static RespCommand[] Create() =>
    [
        OnCollection(new("geoadd", -5, Grow, OneKey, "geo", "Adds members with their positions to a sorted set."), GeoCommands.GeoAdd,
            static (s, a) => SortedSetCommands.CheckLevelAndMembers(s, a, step: 3)),
        OnPositions("geopos", -2, "Gets the positions of members.", GeoCommands.GeoPos),
        OnPositions("geohash", -2, "Gets the positions of members as geohashes.", GeoCommands.GeoHash),
        OnPositions("geodist", -4, "Returns the distance between two members.", GeoCommands.GeoDist),
        InArea(new("geosearch", -7, Read, OneKey, "geo", "Lists the members in a circle or a box."), GeoSyntax.Search),
        InArea(new("geosearchstore", -8, Grow, TwoKeys, "geo", "Stores the members in a circle or a box.") { KeyUse = "OW update, RO access" },
            GeoSyntax.SearchStore),
        InRadius("georadius", -6, "Lists or stores the members around a position.", GeoSyntax.Radius),
        InRadius("georadiusbymember", -5, "Lists or stores the members around a member.", GeoSyntax.RadiusByMember),
        InArea(new("georadius_ro", -6, Read, OneKey, "geo", "Lists the members around a position."), GeoSyntax.Radius),
        InArea(new("georadiusbymember_ro", -5, Read, OneKey, "geo", "Lists the members around a member."), GeoSyntax.RadiusByMember),
    ];

    private static RespCommand OnPositions(string name, int arity, string summary, CommandEncoder encode) =>
        OnCollection(new(name, arity, Read, OneKey, "geo", summary), encode, CollectionLevel.Check);

    private static RespCommand InRadius(string name, int arity, string summary, GeoSyntax syntax) =>
        InArea(MayStore(new(name, arity, Grow, OneKey, "geo", summary), a => GeoQuery.FindTarget(a, syntax)), syntax);

    private static RespCommand InArea(RespCommand command, GeoSyntax syntax) =>
        OnCollection(command, (_, a, sink) => GeoSearch.Encode(new(a, syntax, command.IsWrite), sink), CollectionLevel.Check) with
        {
            IsScan = true,
            ReadsBeforeWriting = command.IsWrite,
            RefusalInMulti = (s, a) => CollectionLevel.Check(s, a) ?? (new GeoQuery(a, syntax, command.IsWrite).NeedsSteps ? GeoStepsInMulti : null),
        };
}
