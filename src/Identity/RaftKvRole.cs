using System.Text.Json;
using System.Text.Json.Serialization;
using Microsoft.AspNetCore.Identity;
using RaftKv.Hosting.Indexes;

namespace RaftKv.Identity;

/// <summary>A role of ASP.NET Core Identity, stored as one record.</summary>
public class RaftKvRole : IdentityRole, IStampedRecord
{
    /// <summary>Claims that all members get.</summary>
    public IList<RaftKvClaim> Claims { get; set; } = [];

    /// <summary>
    /// Names the role in <see cref="RaftKvUser.Memberships"/>. The store sets it when it creates the role, so a later role with the same id or
    /// name inherits no members.
    /// </summary>
    public string? MembershipKey { get; set; }

    /// <summary>Stored properties that this version of the type lacks. An update keeps them. Null if there are none.</summary>
    [JsonExtensionData]
    public IDictionary<string, JsonElement>? UnknownProperties { get; set; }

    void IStampedRecord.RenewStamp() => ConcurrencyStamp = Guid.NewGuid().ToString();
}

[JsonSerializable(typeof(RaftKvRole))]
internal sealed partial class RoleJson : JsonSerializerContext;
