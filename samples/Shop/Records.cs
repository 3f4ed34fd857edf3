using System.Text.Json;
using System.Text.Json.Serialization;

namespace RaftKv.Samples.Shop;

internal sealed record Order(string Id, string Product);

/// <summary>An order that was paid. <paramref name="Attempt"/> is above 1 if a cashier had begun with it before.</summary>
internal sealed record Booking(string Order, string Product, long Cents, string Instance, int Attempt);

internal sealed record Report(DateTimeOffset Minute, long Bookings);

[JsonSourceGenerationOptions(JsonSerializerDefaults.Web)]
[JsonSerializable(typeof(Order))]
[JsonSerializable(typeof(Booking))]
[JsonSerializable(typeof(Report))]
[JsonSerializable(typeof(long))]
internal sealed partial class ShopJson : JsonSerializerContext;
