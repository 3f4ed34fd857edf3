using System.Globalization;
using RaftKv.Engine.State;
using RaftKv.Redis.Commands;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>GEO where the replies cannot be compared with those of Redis.</summary>
public sealed class RespGeoTests : IDisposable
{
    private readonly RespFixture _fixture = new(schedule: static item => item.Execute());
    private readonly RespFixture.Client _client;

    public RespGeoTests()
    {
        _fixture.Executor.FeatureLevel = FeatureLevel.Current;
        _client = _fixture.Connect();
    }

    public void Dispose() => _fixture.Dispose();

    [Fact]
    public void The_cover_of_an_area_has_each_of_its_points_also_at_the_poles_and_the_date_line()
    {
        var (random, inside) = (new Random(1), 0);
        for (var i = CaseCount.Or(1_000); i > 0; i--)
        {
            var center = new GeoPoint(Draw(GeoPoint.MaxLongitude), Draw(GeoPoint.MaxLatitude));
            var area = new GeoArea(center, Meters(), random.Next(2) == 0 ? null : Meters());
            var ranges = area.Cover();
            Assert.All(ranges.Zip(ranges.Skip(1)), pair => Assert.True(pair.First.End < pair.Second.Min));
            for (var k = 0; k < 100; k++)
            {
                var longitude = Math.IEEERemainder(center.Longitude + Near(area.HalfWidth * (k % 2 == 0 ? 1 : 12)), 360);
                var latitude = center.Latitude + Near(area.HalfHeight ?? area.HalfWidth);
                var score = new GeoPoint(k % 10 == 0 ? Draw(GeoPoint.MaxLongitude) : longitude, latitude).Score;
                if (area.Measure(GeoPoint.FromScore(score)) is null)
                    continue;
                inside++;
                if (!ranges.Exists(r => r.Min <= score && score < r.End))
                    Assert.Fail($"{area} lacks {GeoPoint.FromScore(score)}");
            }
        }

        Assert.True(inside > 10_000, $"{inside}");

        double Meters() => Math.Pow(10, (random.NextDouble() * 8.5) - 1);

        double Near(double meters) => ((random.NextDouble() * 2) - 1) * meters / 100_000;

        double Draw(double max) =>
            (random.Next(2) == 0 ? max : -max) * random.Next(4) switch { 0 => 1, 1 => 1 - (1 / Meters() / 10), _ => random.NextDouble() };
    }

    [Fact]
    public void ANY_reads_on_until_it_has_enough_members()
    {
        // The members outside of the circle are in its cells, and have lower scores.
        _client.Do(["GEOADD", "g", .. Enumerable.Range(0, 300).SelectMany(i => new[] { "9.999", "49.9995", $"out{i}" }), "9.9991", "49.9996", "in"]);
        Assert.Equal("*1\r\n$2\r\nin\r\n", Do("GEOSEARCH g FROMLONLAT 10 50 BYRADIUS 85 m COUNT 1 ANY"));
        Assert.StartsWith("*20\r\n", Do("GEOSEARCH g FROMLONLAT 10 50 BYRADIUS 1 km COUNT 20 ANY"), StringComparison.Ordinal);
    }

    [Fact]
    public void STOREDIST_stores_distances_in_the_unit_of_the_search()
    {
        Do("GEOADD g 0 0 a 1 0 b");
        Assert.Equal(":2\r\n", Do("GEOSEARCHSTORE to g FROMMEMBER a BYRADIUS 200 km STOREDIST"));
        Assert.Equal(111.226, double.Parse(Do("ZSCORE to b").Split("\r\n")[1], CultureInfo.InvariantCulture), 0.001);
    }

    [Theory]
    [InlineData(1, "GEOSEARCH g FROMMEMBER me BYRADIUS 9 km DESC COUNT 1", "*1\r\n$4\r\neast\r\n")]
    [InlineData(2, "GEOSEARCHSTORE to g FROMMEMBER me BYRADIUS 9 km", ":2\r\n")]
    public void A_search_follows_a_member_that_moves_between_its_steps(int steps, string search, string expected)
    {
        using var fixture = new RespFixture(MemoryExecutorMode.Manual, schedule: static item => item.Execute());
        fixture.Executor.FeatureLevel = FeatureLevel.Current;
        var (client, other) = (fixture.Connect(), fixture.Connect());
        other.Do("GEOADD g 10 50 me 10.01 50 west 10.02 50 west2 100.01 50 east".Split(' '));
        fixture.Executor.Turn();
        client.Do(search.Split(' '));
        for (var i = 0; i < steps; i++)
            fixture.Executor.Turn(1);
        other.Do("GEOADD", "g", "100", "50", "me");
        fixture.Executor.TurnLast();
        fixture.Executor.Turn();
        Assert.Equal(expected, client.Received());
    }

    [Theory]
    [InlineData("GEOSEARCH g FROMMEMBER a BYRADIUS 1 m")]
    [InlineData("GEORADIUSBYMEMBER_RO g a 1 m")]
    [InlineData("GEORADIUS g 1 1 1 m STORE to")]
    [InlineData("GEOSEARCHSTORE to g FROMLONLAT 1 1 BYRADIUS 1 m")]
    public void A_search_with_several_steps_discards_a_transaction(string search)
    {
        Do("MULTI");
        Assert.StartsWith("-ERR Inside MULTI a search cannot", Do(search), StringComparison.Ordinal);
        Assert.StartsWith("-EXECABORT", Do("EXEC"), StringComparison.Ordinal);
    }

    private string Do(string command) => _client.Do(command.Split(' '));
}
