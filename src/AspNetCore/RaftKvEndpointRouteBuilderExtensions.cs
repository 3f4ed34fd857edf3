using System.Diagnostics.CodeAnalysis;
using Microsoft.AspNetCore.OutputCaching;
using RaftKv.AspNetCore.Mapping;
using RaftKv.Hosting;

namespace RaftKv.AspNetCore;

/// <summary>Gives an embedded node the console, the HTTP API and the metrics that <c>raftkv serve</c> has.</summary>
public static class RaftKvEndpointRouteBuilderExtensions
{
    /// <summary>
    /// Serves the console at <c>PREFIX/</c>, the HTTP API at <c>PREFIX/v1</c> and metrics for Prometheus at <c>PREFIX/metrics</c>. The command
    /// <c>raftkv</c> reaches them with <c>--endpoint https://HOST/PREFIX</c>.
    /// </summary>
    /// <remarks>
    /// Every request gets status 403 until you choose an access rule on the result:
    /// <list type="bullet">
    /// <item><c>RequireAuthorization(policy)</c> makes each user who meets the policy an administrator of the cluster and of all tenants. A
    /// fallback policy or a policy of a surrounding route group is no such choice.</item>
    /// <item><see cref="RaftKvEndpointConventionBuilder.AllowTokens"/> admits RaftKv's own tokens, alone or beside a policy.</item>
    /// <item><c>AllowAnonymous()</c> makes every client an administrator, if there is no other rule. Use it for development only.</item>
    /// </list>
    /// Requests from web pages of other origins are refused, whatever the application's CORS policy allows.
    /// </remarks>
    /// <param name="endpoints">The application, or one of its route groups.</param>
    /// <param name="prefix">Path of the routes, such as <c>/raftkv</c>.</param>
    /// <exception cref="InvalidOperationException">The application has no node: it has not called <c>AddRaftKv</c>.</exception>
    public static RaftKvEndpointConventionBuilder MapRaftKv(this IEndpointRouteBuilder endpoints, [StringSyntax("Route")] string prefix)
    {
        ArgumentNullException.ThrowIfNull(endpoints);
        ArgumentNullException.ThrowIfNull(prefix);
        var node = endpoints.ServiceProvider.GetService<RaftKvNode>() ?? throw new InvalidOperationException(
            "MapRaftKv needs a node in this application: call AddRaftKv. A client without data has no console; map it in the instances with data.");
        RequestDelegate serve = new MappedNode(node, endpoints.ServiceProvider).ServeAsync;
        var group = endpoints.MapGroup(prefix)
            .WithMetadata(AccessRule.OwnMetadataStart, new OutputCacheAttribute { NoStore = true }, new SuppressLinkGenerationMetadata())
            .ExcludeFromDescription();
        // Backups, restores and event streams last as long as they need.
        group.DisableRequestTimeout();
        group.Map("/", serve);
        // A script would follow a redirect, and take the login page for the answer.
        group.Map($"/{{**{InnerPath.Parameter}}}", serve).DisableCookieRedirect();
        var routes = new RaftKvEndpointConventionBuilder(group);
        routes.Finally(endpoint => AnonymousRoutes.Report(endpoint, node, endpoints.ServiceProvider));
        return routes;
    }
}
