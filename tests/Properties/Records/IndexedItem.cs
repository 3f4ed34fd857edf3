using System.Text.Json;
using System.Text.Json.Serialization;
using RaftKv.Tests.Harness.Io;

namespace RaftKv.Tests.Properties.Records;

/// <summary>A record with a property of each kind of order. Most values come from short lists, so they often equal each other or a bound.</summary>
internal sealed record IndexedItem(string? Name, long? Stock, double Weight, decimal Price, DateTimeOffset? Due, DateOnly Day, Guid Id)
{
    public static readonly string[] Columns = [nameof(Name), nameof(Stock), nameof(Weight), nameof(Price), nameof(Due), nameof(Day), nameof(Id)];

    private static readonly DateTimeOffset Noon = new(2024, 2, 29, 12, 0, 0, TimeSpan.Zero);

    public static IndexedItem Draw(SqliteTwin twin) => new(
        twin.Random.Chance(100) ? null : DrawText(twin),
        twin.Pick<long?>(null, 0, 9, 10, -10, long.MinValue, long.MaxValue, long.MaxValue - 1, (long)twin.Random.Next() >> twin.Random.Below(64)),
        twin.Pick(1, -1) * twin.Pick(0, 0.1, 0.11, 1, 1e21, double.Epsilon, double.MaxValue, Math.ScaleB(3, twin.Random.Between(-900, 900))),
        twin.Pick(0m, 0.00m, 1m, 1.0m, 10m, -1.5m, -1.50m, -1.55m, decimal.MaxValue, twin.Random.Between(-9_999, 9_999) / 100m),
        twin.Pick<DateTimeOffset?>(null, DateTimeOffset.MinValue, DateTimeOffset.MaxValue, DrawTime(twin), DrawTime(twin), DrawTime(twin)),
        DateOnly.FromDayNumber(twin.Pick(0, 719_161, 719_162, twin.Random.Below(3_000_000))),
        DrawGuid(twin));

    /// <summary>UTF-16 has the last two letters in another order than Unicode. Only ASCII has both cases, because SQLite knows no others.</summary>
    public static string DrawText(SqliteTwin twin) => string.Concat(Enumerable.Range(0, twin.Random.Between(0, 2))
        .Select(_ => twin.Pick("a", "A", "B", "_", "\0", "\u0001", "\"", "{", "}", "1", "\u00e9", "\uff5e", "\U0001F600")));

    /// <summary>Returns the form in which SQLite orders a value rightly.</summary>
    public static object? ToSql(object? value) => value switch
    {
        decimal number => (double)number,
        DateTimeOffset time => time.UtcTicks,
        _ => value,
    };

    /// <summary>Returns the values in the order of <see cref="Columns"/>.</summary>
    public object?[] GetValues() => [Name, Stock, Weight, Price, Due, Day, Id];

    public override string ToString() => JsonSerializer.Serialize(this, ItemJson.Default.IndexedItem);

    private static DateTimeOffset DrawTime(SqliteTwin twin) => Noon
        .AddTicks(twin.Random.Between(-2, 2) * twin.Pick(1, TimeSpan.TicksPerHour, 20_000 * TimeSpan.TicksPerDay))
        .ToOffset(TimeSpan.FromMinutes(twin.Pick(0, 330, -720)));

    private static Guid DrawGuid(SqliteTwin twin)
    {
        var bytes = new byte[16];
        bytes[twin.Random.Below(16)] = twin.Pick<byte>(0, 1, 0x80, 0xFF);
        return new Guid(bytes);
    }
}

[JsonSourceGenerationOptions(JsonSerializerDefaults.Web)]
[JsonSerializable(typeof(IndexedItem))]
internal sealed partial class ItemJson : JsonSerializerContext;
