using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

/// <summary>The arguments with which a search begins.</summary>
internal enum GeoSyntax
{
    /// <summary>GEORADIUS key longitude latitude radius unit</summary>
    Radius,

    /// <summary>GEORADIUSBYMEMBER key member radius unit</summary>
    RadiusByMember,

    /// <summary>GEOSEARCH key. The area is among the options.</summary>
    Search,

    /// <summary>GEOSEARCHSTORE target key</summary>
    SearchStore,
}

/// <summary>The arguments of a search. Redis checks the key and the members between the arguments, so errors wait for the read.</summary>
internal sealed class GeoQuery
{
    private readonly GeoSyntax _syntax;
    private bool _hasPoint;
    private bool _hasRadius;

    /// <param name="canStore">False for the forms that only read.</param>
    public GeoQuery(RespArguments a, GeoSyntax syntax, bool canStore)
    {
        _syntax = syntax;
        Key = a[syntax == GeoSyntax.SearchStore ? 2 : 1].ToArray();
        Target = syntax == GeoSyntax.SearchStore ? a[1].ToArray() : null;
        if (syntax == GeoSyntax.Radius)
            Error = ReadPoint(a, 2) ?? ReadRadius(a, 4);
        if (syntax == GeoSyntax.RadiusByMember)
        {
            Members.Add(a[2].ToArray());
            ErrorIfKeyExists = ReadRadius(a, 3);
        }

        for (var i = FirstOption(syntax); i < a.Count && Error is null; i++)
            Error = ReadOption(a, ref i, canStore);
        Error ??= CheckOptions(a[0]);
    }

    public byte[] Key { get; }

    /// <summary>Key for the result; null if it is returned.</summary>
    public byte[]? Target { get; private set; }

    /// <summary>Members that must exist. The last one is the center.</summary>
    public List<byte[]> Members { get; } = [];

    /// <summary>Its center applies only without <see cref="Members"/>.</summary>
    public GeoArea Area { get; private set; }

    /// <summary>Meters of the unit of distances.</summary>
    public double Unit { get; private set; }

    /// <summary>Maximum number of results; null for all.</summary>
    public int? Count { get; private set; }

    /// <summary>True if the results need not be the nearest ones.</summary>
    public bool TakesAny { get; private set; }

    /// <summary>Null if no order is named.</summary>
    public bool? IsDescending { get; private set; }

    public bool WithDistance { get; private set; }

    public bool WithScore { get; private set; }

    public bool WithPosition { get; private set; }

    public bool StoresDistance { get; private set; }

    public string? Error { get; }

    /// <summary>Comes before <see cref="Error"/>.</summary>
    public string? ErrorIfKeyExists { get; }

    /// <summary>True if one read cannot be enough.</summary>
    public bool NeedsSteps => Error is null && (Target is not null || Members.Count > 0);

    private bool IsSearch => _syntax is GeoSyntax.Search or GeoSyntax.SearchStore;

    /// <summary>Returns the index of the key behind the last STORE or STOREDIST of a search in a radius; 0 if there is none.</summary>
    public static int FindTarget(RespArguments a, GeoSyntax syntax)
    {
        var target = 0;
        for (var i = FirstOption(syntax); i + 1 < a.Count; i++)
            target = a.Is(i, "STORE"u8) || a.Is(i, "STOREDIST"u8) ? ++i : target;
        return target;
    }

    private static int FirstOption(GeoSyntax syntax) =>
        syntax switch { GeoSyntax.Radius => 6, GeoSyntax.RadiusByMember => 5, GeoSyntax.Search => 2, _ => 3 };

    /// <summary>Reads an option, and moves to its last argument.</summary>
    private string? ReadOption(RespArguments a, ref int i, bool canStore)
    {
        var left = a.Count - i - 1;
        if (a.Is(i, "WITHDIST"u8))
            WithDistance = true;
        else if (a.Is(i, "WITHHASH"u8))
            WithScore = true;
        else if (a.Is(i, "WITHCOORD"u8))
            WithPosition = true;
        else if (a.Is(i, "ANY"u8))
            TakesAny = true;
        else if (a.Is(i, "ASC"u8) || a.Is(i, "DESC"u8))
            IsDescending = a.Is(i, "DESC"u8);
        else if (left >= 1 && a.Is(i, "COUNT"u8))
            return ReadCount(a[++i]);
        else if (IsSearch)
            return ReadSearchOption(a, ref i, left);
        else if (canStore && left >= 1 && (a.Is(i, "STORE"u8) || a.Is(i, "STOREDIST"u8)))
            (StoresDistance, Target) = (a.Is(i, "STOREDIST"u8), a[++i].ToArray());
        else
            return Replies.Syntax;
        return null;
    }

    private string? ReadSearchOption(RespArguments a, ref int i, int left)
    {
        var (at, error) = (i + 1, (string?)null);
        if (Target is not null && a.Is(i, "STOREDIST"u8))
            StoresDistance = true;
        else if (left >= 1 && !_hasPoint && a.Is(i, "FROMMEMBER"u8))
            Members.Add(a[++i].ToArray());
        else if (left >= 2 && Members.Count == 0 && a.Is(i, "FROMLONLAT"u8))
            (error, i) = (ReadPoint(a, at), i + 2);
        else if (left >= 2 && Area.HalfHeight is null && a.Is(i, "BYRADIUS"u8))
            (error, i) = (ReadRadius(a, at), i + 2);
        else if (left >= 3 && !_hasRadius && a.Is(i, "BYBOX"u8))
            (error, i) = (ReadBox(a, at), i + 3);
        else
            error = Replies.Syntax;
        return error;
    }

    private string? ReadCount(ReadOnlySpan<byte> text)
    {
        if (!RespNumbers.TryParse(text, out var count))
            return Replies.NotAnInteger;
        Count = int.CreateSaturating(count);
        return count > 0 ? null : "ERR COUNT must be > 0";
    }

    private string? ReadPoint(RespArguments a, int at)
    {
        var error = GeoText.ReadPoint(a, at, out var point);
        (Area, _hasPoint) = (Area with { Center = point }, true);
        return error;
    }

    private string? ReadRadius(RespArguments a, int at)
    {
        if (!Scores.TryParse(a[at], out var radius))
            return "ERR need numeric radius";
        var error = GeoText.ReadUnit(a, at + 1, out var unit);
        (Area, Unit, _hasRadius) = (Area with { HalfWidth = radius * unit }, unit, true);
        return radius < 0 ? "ERR radius cannot be negative" : error;
    }

    private string? ReadBox(RespArguments a, int at)
    {
        if (!Scores.TryParse(a[at], out var width))
            return "ERR need numeric width";
        if (!Scores.TryParse(a[at + 1], out var height))
            return "ERR need numeric height";
        var error = GeoText.ReadUnit(a, at + 2, out var unit);
        (Area, Unit) = (Area with { HalfWidth = width * unit / 2, HalfHeight = height * unit / 2 }, unit);
        return width < 0 || height < 0 ? "ERR height or width cannot be negative" : error;
    }

    private string? CheckOptions(ReadOnlySpan<byte> name)
    {
        var storing = IsSearch ? "GEOSEARCHSTORE" : "STORE option in GEORADIUS";
        if (Target is not null && (WithDistance || WithScore || WithPosition))
            return $"ERR {storing} is not compatible with WITHDIST, WITHHASH and WITHCOORD options";
        if (IsSearch && !_hasPoint && Members.Count == 0)
            return $"ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for {QuotedBytes.Quote(name)}";
        if (IsSearch && !_hasRadius && Area.HalfHeight is null)
            return $"ERR exactly one of BYRADIUS and BYBOX can be specified for {QuotedBytes.Quote(name)}";
        return TakesAny && Count is null ? "ERR the ANY argument requires COUNT argument" : null;
    }
}
