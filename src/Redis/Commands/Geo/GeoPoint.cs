namespace RaftKv.Redis.Commands;

/// <summary>
/// A position in degrees. The map is a grid of 2^26 columns and rows. A score has the bits of a column and a row in turns, as in Redis. The
/// eastern and northern edges of the map are one more column and row.
/// </summary>
/// <remarks>The order of the operations decides the last digit of a reply, which equals that of Redis (RedisComparisonTests).</remarks>
internal readonly record struct GeoPoint(double Longitude, double Latitude)
{
    public const double MaxLongitude = 180, MaxLatitude = 85.05112878;

    /// <summary>Meters.</summary>
    public const double EarthRadius = 6372797.560856;

    public const double RadiansPerDegree = Math.PI / 180;

    private const int GridSize = 1 << 26;

    public bool IsOnMap => Math.Abs(Longitude) <= MaxLongitude && Math.Abs(Latitude) <= MaxLatitude;

    public double Score => Interleave(ColumnOf(Longitude), RowOf(Latitude));

    /// <summary>Returns the center of a score's square. Any number is a position.</summary>
    public static GeoPoint FromScore(double score)
    {
        var bits = score < 0 ? (ulong)(long)score : (ulong)score;
        return new(CenterOf(Gather(bits >> 1), MaxLongitude), CenterOf(Gather(bits), MaxLatitude));
    }

    /// <summary>Returns the nearest column.</summary>
    public static uint ColumnOf(double longitude) => IndexOf(longitude, MaxLongitude);

    /// <summary>Returns the nearest row.</summary>
    public static uint RowOf(double latitude) => IndexOf(latitude, MaxLatitude);

    public static ulong Interleave(uint column, uint row) => (Spread(column) << 1) | Spread(row);

    /// <summary>Returns the meters on a great circle.</summary>
    public double DistanceTo(GeoPoint other)
    {
        var (from, to) = (Latitude * RadiansPerDegree, other.Latitude * RadiansPerDegree);
        var across = Math.Sin(((other.Longitude * RadiansPerDegree) - (Longitude * RadiansPerDegree)) / 2);
        if (across == 0)
            return EarthRadius * Math.Abs(to - from);
        var along = Math.Sin((to - from) / 2);
        var haversine = (along * along) + (Math.Cos(from) * Math.Cos(to) * across * across);
        return 2 * EarthRadius * Math.Asin(Math.Sqrt(Math.Min(haversine, 1)));
    }

    /// <summary>Returns the standard geohash, whose map reaches the poles. As in Redis, it has ten digits and a 0.</summary>
    public string ToGeohash() => string.Create(11, Interleave(ColumnOf(Longitude), IndexOf(Latitude, 90)), static (text, bits) =>
    {
        for (var i = 0; i < 10; i++)
            text[i] = "0123456789bcdefghjkmnpqrstuvwxyz"[(int)(bits >> (47 - (5 * i))) & 31];
        text[10] = '0';
    });

    private static uint IndexOf(double degrees, double max) => (uint)((Math.Clamp(degrees, -max, max) + max) / (2 * max) * GridSize);

    private static double CenterOf(double index, double max) =>
        Math.Clamp((EdgeOf(index, max) + EdgeOf(index + 1, max)) / 2, -max, max);

    private static double EdgeOf(double index, double max) => (index / GridSize * (2 * max)) - max;

    /// <summary>Moves bit i to bit 2i.</summary>
    private static ulong Spread(uint index)
    {
        var bits = 0UL;
        for (var i = 0; i < 32; i++)
            bits |= (index & (1UL << i)) << i;
        return bits;
    }

    /// <summary>Moves bit 2i to bit i.</summary>
    private static uint Gather(ulong bits)
    {
        var index = 0UL;
        for (var i = 0; i < 32; i++)
            index |= (bits >> i) & (1UL << i);
        return (uint)index;
    }
}
