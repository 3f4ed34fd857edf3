using RaftKv.Hosting.Audit;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Tenants;
using RaftKv.Redis.Audit;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// Logs each request that changes the cluster, its members, its tenants or their queues, or deletes a range. Other requests for keys
/// are not logged. <see cref="LoggedRequest"/> decides which parts of a request appear.
/// </summary>
/// <remarks>Invariant: of a refusal only the code is logged, because its sentence can quote a value (<c>PrintableLogTests</c>).</remarks>
internal sealed class ActionLog(AdministrationLog log, TenantDirectory? tenants, Func<ClusterDescription> cluster)
{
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
        var logged = new LoggedRequest(context, tenants, cluster);
        var began = isOfTenant ? null : Begin(await logged.DescribeAsync(isAccepted: false));
        AuditTrail.SetRecorded();
        try
        {
            await next(context);
        }
        catch
        {
            await EndAsync("the node failed to answer", isAccepted: true);
            throw;
        }

        // Any other request may have had an effect, so its record must name what it was for.
        var (problem, status) = (RequestNotes.FindProblem(context), context.Response.StatusCode);
        var isRefused = problem?.Outcome == ProblemOutcome.Refused;
        if (isOfTenant && isRefused && status < StatusCodes.Status499ClientClosedRequest)
            return;
        var result = context.RequestAborted.IsCancellationRequested ? "the client disconnected before the end"
            : problem is null ? $"{status}" : $"{status} {Problem.NameOf(problem.Code)}";
        await EndAsync(result, isAccepted: !isRefused);

        async Task EndAsync(string outcome, bool isAccepted)
        {
            var action = await logged.DescribeAsync(isAccepted);
            log.Add(role, AddressOf(context), action, outcome);
            (began ?? Begin(action))?.End(outcome, action);
        }

        string NameOf(Endpoint route) => route.Metadata.GetMetadata<RouteDescription>()?.Name ?? request.Method;

        AuditAction? Begin(string detail) => log.Trail?.Begin(who, AddressOf(context), NameOf(endpoint), detail);
    }

    public static string AddressOf(HttpContext context) =>
        new System.Net.IPEndPoint(context.Connection.RemoteIpAddress ?? System.Net.IPAddress.None, context.Connection.RemotePort).ToString();
}
