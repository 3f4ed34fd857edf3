using System.Security.Claims;
using Microsoft.AspNetCore.Identity;

namespace RaftKv.Identity;

/// <summary>The security stamps of a customer's users. Identity copies them into each login, and its tokens depend on them.</summary>
/// <remarks>A record has <c>STAMP.FIRST</c>, where FIRST is the user's first stamp. Identity sees <c>STAMP.FIRST@TENANT</c>.</remarks>
internal static class TenantStamps
{
    /// <summary>Precedes the tenant. No name of a tenant has it.</summary>
    private const char BeforeTenant = '@';

    private const char BeforeFirst = '.';

    /// <summary>Returns the stamp that Identity sees, so that a copy of the user in another tenant refuses its tokens.</summary>
    public static string Bind(string stored, string tenant) => $"{stored}{BeforeTenant}{tenant}";

    /// <summary>Returns the stamp to store in place of another. Its lasting part tells the user from another one with the same id.</summary>
    public static string Renew(string? stored, string stamp) => $"{stamp}{BeforeFirst}{FirstOf(stored) ?? stamp}";

    public static bool AreOfOneUser(string? stored, string? bound) =>
        bound?.LastIndexOf(BeforeTenant) is >= 0 and var end && FirstOf(bound[..end]) == FirstOf(stored);

    /// <summary>Returns the tenants from whose stores the identities of a principal were made.</summary>
    public static IEnumerable<string> FindOrigins(ClaimsPrincipal user, IdentityOptions options) =>
        user.FindAll(options.ClaimsIdentity.SecurityStampClaimType).Select(static claim => claim.Value.Split(BeforeTenant))
            .Where(static parts => parts.Length > 1).Select(static parts => parts[^1]).Distinct();

    /// <summary>An imported user can have a plain stamp, which is then its first.</summary>
    private static string? FirstOf(string? stored) => stored?[(stored.LastIndexOf(BeforeFirst) + 1)..];
}
