using System.Text.Json;
using System.Text.Json.Serialization;
using RaftKv.Identity;

namespace RaftKv.Samples.Bookings;

/// <summary>A user who can log in, and manages the members and bookings of some customers.</summary>
internal sealed class Account : RaftKvUser
{
    public List<string> Customers { get; set; } = [];
}

[JsonSourceGenerationOptions(JsonSerializerDefaults.Web)]
[JsonSerializable(typeof(Account))]
internal sealed partial class AccountJson : JsonSerializerContext;
