using System.Security.Claims;
using Microsoft.AspNetCore.Authentication;
using Microsoft.AspNetCore.Authorization;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Identity;
using Microsoft.AspNetCore.Mvc;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using RaftKv.Hosting;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Identity;

/// <summary>Fails each policy of an endpoint if the request's final user belongs to another tenant than the request.</summary>
/// <remarks>Invariant: a tenant that was decided before the last scheme ran serves no user of another (<c>IdentityTenantTests</c>).</remarks>
internal sealed class TenantAuthorization(IHttpContextAccessor requests, IOptions<IdentityOptions> identity) : IAuthorizationHandler
{
    public async Task HandleAsync(AuthorizationHandlerContext context)
    {
        var http = context.Resource switch
        {
            HttpContext request => request,
            ActionContext action => action.HttpContext,
            Endpoint => requests.HttpContext,
            _ => null,
        };
        var origins = TenantTickets.FindOrigins(context.User, identity.Value).ToList();
        // A policy with several schemes merges their roles.
        if (origins.Count > 1)
            context.Fail(new(this, "The user has the logins of two tenants."));
        if (http is null)
            return;
        if (RequestTenant.HasConflict(http))
        {
            context.Fail(new(this, "With this user, the resolver does not name the tenant of the request."));
        }
        else if (origins is [var origin] && TenantScope.Probe(http.RequestServices) == origin && await IsOfDroppedTenantAsync(http, context.User))
        {
            context.Fail(new(this, "The tenant of the login was dropped."));
            var scheme = http.Features.Get<IAuthenticateResultFeature>()?.AuthenticateResult?.Ticket?.AuthenticationScheme;
            if (scheme == IdentityConstants.ApplicationScheme && !http.Response.HasStarted)
                await http.SignOutAsync(scheme);
        }
    }

    /// <summary>A ticket is read synchronously, and so checks only the tenant's name. A later tenant can have that too.</summary>
    private async Task<bool> IsOfDroppedTenantAsync(HttpContext http, ClaimsPrincipal user)
    {
        try
        {
            var origin = await TenantTickets.FindOriginAsync(http.RequestServices.GetRequiredService<CurrentTenant>().Tenant, http.RequestAborted);
            return !user.FindAll(identity.Value.ClaimsIdentity.SecurityStampClaimType)
                .Any(claim => claim.Value.EndsWith(origin, StringComparison.Ordinal));
        }
        catch (UnknownTenantException)
        {
            return true;
        }
    }
}
