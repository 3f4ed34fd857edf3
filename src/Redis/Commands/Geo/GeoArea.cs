namespace RaftKv.Redis.Commands;

/// <summary>The scores from <paramref name="Min"/> up to <paramref name="End"/>, which is excluded.</summary>
internal readonly record struct ScoreRange(ulong Min, ulong End);

/// <summary>
/// A circle or a box around a center. The width of a box is measured at the latitude of each point, so a box spans more degrees near a pole.
/// Invariant: the score of each point in the area is in one of the ranges of <see cref="Cover"/> (RespGeoTests).
/// </summary>
/// <param name="HalfWidth">Meters. The radius of a circle.</param>
/// <param name="HalfHeight">Meters. Null for a circle.</param>
internal readonly record struct GeoArea(GeoPoint Center, double HalfWidth, double? HalfHeight)
{
    /// <summary>More cells fit the area better, but each costs a search in the sorted set.</summary>
    private const int MaxCells = 25;

    /// <summary>Degrees that are added on each side, against errors of rounding: about a meter.</summary>
    private const double Margin = 1e-5;

    /// <summary>Returns the meters from the center to a point; null if the point is outside.</summary>
    public double? Measure(GeoPoint point)
    {
        if (HalfHeight is null)
            return Center.DistanceTo(point) is var distance && distance <= HalfWidth ? distance : null;
        var corner = Center with { Latitude = point.Latitude };
        return corner.DistanceTo(Center) <= HalfHeight && point.DistanceTo(corner) <= HalfWidth ? Center.DistanceTo(point) : null;
    }

    /// <summary>
    /// Returns ascending ranges of scores that contain the area. A cell is a square of 2^n columns and rows, whose scores are one range. The
    /// smallest n is chosen with which few cells cover the area's bounds.
    /// </summary>
    public List<ScoreRange> Cover()
    {
        var height = ((HalfHeight ?? HalfWidth) / GeoPoint.EarthRadius / GeoPoint.RadiansPerDegree) + Margin;
        var (south, north) = (GeoPoint.RowOf(Center.Latitude - height), GeoPoint.RowOf(Center.Latitude + height));
        var strips = FindColumns(Math.Min(FindWidth(Math.Abs(Center.Latitude) + height) + Margin, GeoPoint.MaxLongitude));
        var shift = 1;
        while (strips.Sum(s => CountCells(s.West, s.East)) * CountCells(south, north) > MaxCells)
            shift++;
        var cells = new SortedSet<ulong>();
        foreach (var (west, east) in strips)
        {
            for (var column = west >> shift; column <= east >> shift; column++)
            {
                for (var row = south >> shift; row <= north >> shift; row++)
                    cells.Add(GeoPoint.Interleave(column << shift, row << shift));
            }
        }

        var (ranges, size) = (new List<ScoreRange>(), 1UL << (2 * shift));
        foreach (var cell in cells)
        {
            if (ranges.Count > 0 && ranges[^1].End == cell)
                ranges[^1] = ranges[^1] with { End = cell + size };
            else
                ranges.Add(new(cell, cell + size));
        }

        return ranges;

        long CountCells(uint first, uint last) => (last >> shift) - (first >> shift) + 1L;
    }

    /// <summary>Returns the degrees of longitude that the area reaches on each side of its center.</summary>
    /// <param name="farthest">The greatest distance of the area from the equator, in degrees.</param>
    private double FindWidth(double farthest)
    {
        // A circle touches two meridians, unless it contains a pole. A box is widest at its edge that is nearest to a pole.
        var (parts, latitude) = HalfHeight is null ? (1, Center.Latitude) : (2, Math.Min(farthest, GeoPoint.MaxLatitude));
        var angle = HalfWidth / GeoPoint.EarthRadius / parts;
        var sine = Math.Sin(Math.Min(angle, Math.PI / 2)) / Math.Cos(latitude * GeoPoint.RadiansPerDegree);
        return sine < 0.9999 ? parts * Math.Asin(sine) / GeoPoint.RadiansPerDegree : GeoPoint.MaxLongitude;
    }

    /// <summary>Returns the columns around the center: two strips if they cross the date line.</summary>
    private (uint West, uint East)[] FindColumns(double width)
    {
        var (west, east) = (Center.Longitude - width, Center.Longitude + width);
        var turn = west <= -GeoPoint.MaxLongitude ? 360 : east >= GeoPoint.MaxLongitude ? -360 : 0;
        var near = (GeoPoint.ColumnOf(west), GeoPoint.ColumnOf(east));
        return turn == 0 ? [near] : [near, (GeoPoint.ColumnOf(west + turn), GeoPoint.ColumnOf(east + turn))];
    }
}
