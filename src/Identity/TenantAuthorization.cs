using Microsoft.AspNetCore.Authorization;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Mvc;

namespace RaftKv.Identity;

/// <summary>Fails each policy of an endpoint if the request's final user belongs to another tenant than the request.</summary>
/// <remarks>Invariant: a tenant that was decided before the last scheme ran serves no user of another (<c>IdentityTenantTests</c>).</remarks>
internal sealed class TenantAuthorization(IHttpContextAccessor requests) : IAuthorizationHandler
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
        return Task.CompletedTask;
    }
}
