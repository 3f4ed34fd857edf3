using System.Text;
using System.Text.RegularExpressions;
using RaftKv.Hosting.Audit;
using RaftKv.Hosting.Tenants;
using RaftKv.Redis.Audit;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// Logs each request that changes the cluster, its members, its tenants or their queues, or deletes a range. Other requests for keys
/// are not logged.
/// </summary>
/// <remarks>Invariant: of a refusal only the code is logged, because its sentence can quote a value (<c>PrintableLogTests</c>).</remarks>
internal sealed partial class ActionLog(AdministrationLog log)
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
        var body = RequestNotes.FindBody(context) is { } kept ? $" {HideTokens(Encoding.UTF8.GetString(kept))}" : "";
        var problem = RequestNotes.FindProblem(context) is { } code ? $" {Problem.NameOf(code)}" : "";
        var action = Describe(hasSucceeded: problem.Length == 0 && !context.RequestAborted.IsCancellationRequested) + body;
        var result = context.RequestAborted.IsCancellationRequested ? "the client disconnected before the end"
            : $"{context.Response.StatusCode}{problem}";
        log.Add(role, AddressOf(context), action.Length > MaxCharacters ? $"{action[..MaxCharacters]}..." : action, result);
        (began ?? Begin())?.End(result, action);

        string NameOf(Endpoint route) => route.Metadata.GetMetadata<RouteDescription>()?.Name ?? request.Method;

        AuditAction? Begin() => log.Trail?.Begin(who, AddressOf(context), NameOf(endpoint), Describe(hasSucceeded: false));

        // A token that an operator has chosen has no known form, and its likeliest wrong place is the name of a token.
        string Describe(bool hasSucceeded) => hasSucceeded ? $"{request.Method} {request.Path}{HideTokens($"{request.QueryString}")}"
            : NameOf(endpoint) == "removeToken" ? RouteOf(context)
            : RequestOf(context) + HideTokens($"{request.QueryString}");
    }

    /// <summary>Returns the method and the pattern of a request's route, for a request whose path may have a token of any form.</summary>
    public static string RouteOf(HttpContext context) =>
        $"{context.Request.Method} {(context.GetEndpoint() as RouteEndpoint)?.RoutePattern.RawText ?? "an unknown path"}";

    /// <summary>Returns the method and the path of a request that has not succeeded. A token can stand in the place of any name.</summary>
    public static string RequestOf(HttpContext context) => $"{context.Request.Method} {HideTokens($"{context.Request.Path}")}";

    public static string AddressOf(HttpContext context) =>
        new System.Net.IPEndPoint(context.Connection.RemoteIpAddress ?? System.Net.IPAddress.None, context.Connection.RemotePort).ToString();

    /// <summary>Replaces each word that has the form of a token of the cluster. A GUID or a hash has only hexadecimal digits, and stays.</summary>
    private static string HideTokens(string text) => EscapeOrWord().Replace(text, static match =>
        TenantTokens.HasGeneratedForm(Encoding.ASCII.GetBytes(match.Value)) && !match.Value.All(char.IsAsciiHexDigit) ? "(token)" : match.Value);

    [GeneratedRegex(@"%[0-9A-Fa-f]{2}|\\u[0-9A-Fa-f]{4}|\\.|[A-Za-z0-9_-]+")]
    private static partial Regex EscapeOrWord();
}
