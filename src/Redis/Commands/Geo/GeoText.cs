using System.Globalization;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

/// <summary>Positions, distances and units in arguments and replies. Methods that read return an error text, or null.</summary>
internal static class GeoText
{
    private const int MaxLength = 32;

    /// <summary>Reads a longitude, and the latitude behind it.</summary>
    public static string? ReadPoint(RespArguments a, int at, out GeoPoint point)
    {
        point = default;
        if (!Scores.TryParse(a[at], out var longitude) || !Scores.TryParse(a[at + 1], out var latitude))
            return Replies.NotAFloat;
        point = new(longitude, latitude);
        return point.IsOnMap ? null : $"ERR invalid longitude,latitude pair {Show(longitude)},{Show(latitude)}";

        static string Show(double degrees) =>
            double.IsFinite(degrees) ? degrees.ToString("F6", CultureInfo.InvariantCulture) : degrees > 0 ? "inf" : "-inf";
    }

    public static string? ReadUnit(RespArguments a, int at, out double meters)
    {
        meters = a.Is(at, "M"u8) ? 1 : a.Is(at, "KM"u8) ? 1000 : a.Is(at, "FT"u8) ? 0.3048 : a.Is(at, "MI"u8) ? 1609.34 : 0;
        return meters > 0 ? null : "ERR unsupported unit provided. please use M, KM, FT, MI";
    }

    public static void WriteDistance(RespWriter writer, double distance) => writer.Bulk(Format(distance, "F4", stackalloc byte[MaxLength]));

    public static void WritePoint(RespWriter writer, GeoPoint point)
    {
        writer.Array(2);
        WriteDegrees(writer, point.Longitude);
        WriteDegrees(writer, point.Latitude);
    }

    private static void WriteDegrees(RespWriter writer, double degrees)
    {
        var text = Format(degrees, "F17", stackalloc byte[MaxLength]).TrimEnd((byte)'0').TrimEnd((byte)'.');
        if (writer.Protocol < 3)
        {
            writer.Bulk(text);
            return;
        }

        writer.Raw(","u8);
        writer.Raw(text);
        writer.Raw("\r\n"u8);
    }

    private static ReadOnlySpan<byte> Format(double number, string format, Span<byte> text)
    {
        number.TryFormat(text, out var length, format, CultureInfo.InvariantCulture);
        return text[..length];
    }
}
