using System.Text;
using RaftKv.Hosting.Audit;
using RaftKv.Redis.Audit;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// Logs each request that changes the cluster, its members, its tenants or their queues, or deletes a range. Other requests for keys
/// are not logged.
/// </summary>
/// <remarks>Invariant: of a refusal only the code is logged, because its sentence can quote a value (<c>PrintableLogTests</c>).</remarks>
internal sealed class ActionLog(AdministrationLog log)
{
    private const int MaxCharacters = 500;

    public async Task RunAsync(HttpContext context, RequestDelegate next)
    {
        var request = context.Request;
        if (HttpMethods.IsGet(request.Method) || HttpMethods.IsHead(request.Method) || context.GetEndpoint() is not RouteEndpoint endpoint
            || (RouteRights.Of(endpoint, request.Method) != RouteAccess.Administrator && !AuditTrail.IsTenantAction(NameOf(endpoint))))
        {
            await next(context);
            return;
        }

        // Any tenant can send these. They are recorded at their end and only if they may have had an effect, so its quota limits the records.
        var isOfTenant = AuditTrail.IsTenantAction(NameOf(endpoint));
        var (who, role) = AccessGuard.GrantOf(context) is not { } grant ? ("client", "client")
            : (grant.Name, isOfTenant ? $"client '{grant.Name}'" : grant.Hash is not null ? "administrator" : $"administrator '{grant.Name}'");
        var began = isOfTenant ? null : Begin();
        AuditTrail.SetRecorded();
        try
        {
            await next(context);
        }
        catch
        {
            (began ?? Begin())?.End("the node failed to answer");
            throw;
        }

        if (isOfTenant && !RequestNotes.IsPartlyDone(context)
            && context.Response.StatusCode is >= StatusCodes.Status400BadRequest and < StatusCodes.Status499ClientClosedRequest)
            return;
        var body = RequestNotes.FindBody(context) is { } kept ? $" {Encoding.UTF8.GetString(kept)}" : "";
        var problem = RequestNotes.FindProblem(context) is { } code ? $" {Problem.NameOf(code)}" : "";
        var action = Describe(hasSucceeded: problem.Length == 0) + body;
        var result = context.RequestAborted.IsCancellationRequested ? "the client disconnected before the end"
            : $"{context.Response.StatusCode}{problem}";
        log.Add(role, AddressOf(context), action.Length > MaxCharacters ? $"{action[..MaxCharacters]}..." : action, result);
        (began ?? Begin())?.End(result, action);

        string NameOf(Endpoint route) => route.Metadata.GetMetadata<RouteDescription>()?.Name ?? request.Method;

        AuditAction? Begin() => log.Trail?.Begin(who, AddressOf(context), NameOf(endpoint), Describe(hasSucceeded: false));

        // An operator may give the token itself in the place of its name.
        string Describe(bool hasSucceeded) => NameOf(endpoint) == "removeToken" && !hasSucceeded ? RouteOf(context)
            : $"{request.Method} {request.Path}{request.QueryString}";
    }

    /// <summary>Returns the method and the pattern of a request's route. The path itself can contain a token in the place of a name.</summary>
    public static string RouteOf(HttpContext context) =>
        $"{context.Request.Method} {(context.GetEndpoint() as RouteEndpoint)?.RoutePattern.RawText ?? "an unknown path"}";

    public static string AddressOf(HttpContext context) =>
        new System.Net.IPEndPoint(context.Connection.RemoteIpAddress ?? System.Net.IPAddress.None, context.Connection.RemotePort).ToString();
}
