using Microsoft.AspNetCore.Authorization;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Identity;
using Microsoft.AspNetCore.Mvc;
using Microsoft.Extensions.Options;

namespace RaftKv.Identity;

/// <summary>Fails each policy of an endpoint if the request's final user belongs to another tenant than the request.</summary>
/// <remarks>Invariant: a tenant that was decided before the last scheme ran serves no user of another (<c>IdentityTenantTests</c>).</remarks>
internal sealed class TenantAuthorization(IHttpContextAccessor requests, IOptions<IdentityOptions> identity) : IAuthorizationHandler
{
    public Task HandleAsync(AuthorizationHandlerContext context)
    {
        var http = context.Resource switch
        {
            HttpContext request => request,
            ActionContext action => action.HttpContext,
            Endpoint => requests.HttpContext,
            _ => null,
        };
        if (http is not null && RequestTenant.HasConflict(http))
            context.Fail(new(this, "With this user, the resolver does not name the tenant of the request."));
        // A policy with several schemes merges their roles.
        if (TenantTickets.FindOrigins(context.User, identity.Value).Count() > 1)
            context.Fail(new(this, "The user has the logins of two tenants."));
        return Task.CompletedTask;
    }
}
