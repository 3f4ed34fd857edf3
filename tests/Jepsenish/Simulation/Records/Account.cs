using System.Globalization;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using RaftKv.Identity;

namespace RaftKv.Tests.Jepsenish.Simulation.Records;

/// <summary>A user whose JSON depends only on the seed. Identity takes its stamps and the end of a lockout from the real machine.</summary>
internal sealed class Account : RaftKvUser
{
    public static readonly JsonTypeInfo<Account> Json = JsonSerializerOptions.Web.GetTypeInfo<Account>();

    /// <summary>Counts the writes. A GUID is the store's new stamp, and any other value is a stored one.</summary>
    public override string? ConcurrencyStamp { get; set => field = Guid.TryParse(value, out _) ? StampAfter(field) : value; }

    public override string? SecurityStamp { get; set => field = value is null ? null : "constant"; }

    public override DateTimeOffset? LockoutEnd { get; set => field = value is null ? null : DateTimeOffset.UnixEpoch.AddYears(200); }

    public static Account Named(string name) => new() { Id = name, UserName = name, Email = $"{name}@example.com" };

    private static string StampAfter(string? stamp) =>
        (int.Parse(stamp ?? "0", CultureInfo.InvariantCulture) + 1).ToString("D8", CultureInfo.InvariantCulture);
}
