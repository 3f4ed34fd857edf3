using System.Text.Json;
using System.Text.Json.Serialization;

namespace RaftKv.Samples.Bookings;

[JsonConverter(typeof(JsonStringEnumConverter<Role>))]
internal enum Role
{
    Guest,
    Regular,
}

internal sealed record Member(string Name, string Email, string[]? Teams = null, Role Role = Role.Regular);

internal sealed record Booking(string Room, string Member, DateTimeOffset Start, DateTimeOffset End);

internal sealed record Item<T>(string Id, T Value);

/// <summary>A part of a list. The caller sends <paramref name="Next"/> back for the following part; it is null after the last.</summary>
internal sealed record Page<T>(IEnumerable<Item<T>> Items, string? Next);

[JsonSourceGenerationOptions(JsonSerializerDefaults.Web)]
[JsonSerializable(typeof(Page<Member>))]
[JsonSerializable(typeof(Page<Booking>))]
[JsonSerializable(typeof(Page<string>))]
[JsonSerializable(typeof(long))]
internal sealed partial class BookingsJson : JsonSerializerContext;
