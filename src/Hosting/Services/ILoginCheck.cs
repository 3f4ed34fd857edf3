using System.Security.Claims;

namespace RaftKv.Hosting;

/// <summary>A store of users that can tell whether a login still has its user. Requests and the connections of hubs ask the same one.</summary>
internal interface ILoginCheck
{
    /// <summary>False if the login comes from another tenant than the scope's, or if that one no longer has its user.</summary>
    /// <exception cref="RaftKvException">The tenant did not answer.</exception>
    Task<bool> HasUserAsync(IServiceProvider scope, string tenant, ClaimsPrincipal login, CancellationToken cancellationToken);
}
