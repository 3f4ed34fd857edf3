using System.Text.Json;
using System.Text.Json.Serialization;
using Microsoft.AspNetCore.Identity;
using RaftKv.Hosting.Indexes;

namespace RaftKv.Identity;

/// <summary>A user of ASP.NET Core Identity, stored as one record. Derive from it to add properties.</summary>
/// <remarks>Change the properties below through <see cref="UserManager{TUser}"/>. They contain secrets: do not send a user to a caller.</remarks>
public class RaftKvUser : IdentityUser, IStampedRecord
{
    /// <summary>The user's own claims, without those of its roles.</summary>
    public IList<RaftKvClaim> Claims { get; set; } = [];

    /// <summary>The <see cref="RaftKvRole.MembershipKey"/> of each role. Keys of deleted roles stay, and mean nothing.</summary>
    public IList<string> Memberships { get; set; } = [];

    /// <summary>Accounts at external providers.</summary>
    public IList<RaftKvLogin> Logins { get; set; } = [];

    /// <summary>Authentication tokens, such as those of external providers.</summary>
    public IList<RaftKvUserToken> Tokens { get; set; } = [];

    /// <summary>The passkeys.</summary>
    public IList<RaftKvPasskey> Passkeys { get; set; } = [];

    /// <summary>Secret of the authenticator app; null if there is none.</summary>
    public string? AuthenticatorKey { get; set; }

    /// <summary>Unused codes that replace the second factor.</summary>
    public IList<string> RecoveryCodes { get; set; } = [];

    /// <summary>Stored properties that this version of the type lacks. An update keeps them. Null if there are none.</summary>
    [JsonExtensionData]
    public IDictionary<string, JsonElement>? UnknownProperties { get; set; }

    void IStampedRecord.RenewStamp() => ConcurrencyStamp = Guid.NewGuid().ToString();
}

/// <summary>The account of a <see cref="RaftKvUser"/> at an external provider.</summary>
public sealed class RaftKvLogin
{
    /// <summary>Name of the provider.</summary>
    public required string Provider { get; init; }

    /// <summary>The provider's id of the account.</summary>
    public required string Key { get; init; }

    /// <summary>Name of the provider for people.</summary>
    public string? DisplayName { get; init; }
}

/// <summary>An authentication token of a <see cref="RaftKvUser"/>.</summary>
public sealed class RaftKvUserToken
{
    /// <summary>Name of the provider.</summary>
    public required string Provider { get; init; }

    /// <summary>Name of the token.</summary>
    public required string Name { get; init; }

    /// <summary>The token.</summary>
    public string? Value { get; init; }
}

/// <summary>A passkey of a <see cref="RaftKvUser"/>.</summary>
public sealed class RaftKvPasskey
{
    /// <summary>The credential's id in base64url.</summary>
    public required string Id { get; init; }

    /// <summary>The public key and its state.</summary>
    public required IdentityPasskeyData Data { get; init; }
}
