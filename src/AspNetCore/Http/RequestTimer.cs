using System.Diagnostics;
using RaftKv.Hosting.Requests;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// Counts, measures and traces HTTP requests. Their spans continue the trace of the client, if it sends <c>traceparent</c>, and calls of
/// tenants are below them. Event streams are left out, because they last as long as their clients want, and so are probes.
/// The console's own requests are left out too: they would hide a low load on its charts.
/// </summary>
internal sealed class RequestTimer(RequestMetrics metrics)
{
    private const string TenantRoutes = "/v1/tenants/{name}";

    /// <summary>Header of each request of the console's script.</summary>
    private const string ConsoleHeader = "RaftKv-Console";

    public async Task RunAsync(HttpContext context, RequestDelegate next)
    {
        RequestMetrics.EnterRequest();
        var isCounted = !EventStream.IsRequested(context) && !RouteRights.IsPublic(context.Request.Path)
            && !ConsolePage.HasPath(context.Request.Path) && !context.Request.Headers.ContainsKey(ConsoleHeader) && !IsStream(context.GetEndpoint());
        if (isCounted)
            metrics.CountWebRequest();
        if (!isCounted || !metrics.MeasuresRequests)
        {
            await next(context);
            return;
        }

        var started = Stopwatch.GetTimestamp();
        // The name of a route, not the path: paths contain names of clients, and each name would be another series.
        var route = (context.GetEndpoint() as RouteEndpoint)?.RoutePattern.RawText;
        // Routes accept a method in any case, and each spelling would be another series too.
        var operation = route is null ? "unknown" : $"{HttpMethods.GetCanonicalizedValue(context.Request.Method)} {route}";
        ActivityContext.TryParse(context.Request.Headers.TraceParent, context.Request.Headers.TraceState, isRemote: true, out var caller);
        // The activity of ASP.NET Core has a source only if the application traces it. Otherwise a span below it would have no parent.
        if (Activity.Current is { Source.Name.Length: > 0 } traced)
            caller = traced.Context;
        Activity.Current = null;
        var span = metrics.StartRequest(operation, started, caller);
        Activity.Current = span;
        int? answered = null;
        try
        {
            await next(context);
            // A handler whose client is gone returns without a response, and leaves the initial status 200.
            var isUntouched = context.Response is { HasStarted: false, StatusCode: StatusCodes.Status200OK };
            if (!isUntouched || !context.RequestAborted.IsCancellationRequested)
                answered = context.Response.StatusCode;
        }
        finally
        {
            var status = answered ?? (context.RequestAborted.IsCancellationRequested
                ? StatusCodes.Status499ClientClosedRequest : StatusCodes.Status500InternalServerError);
            span?.SetTag("http.route", route).SetTag("http.response.status_code", status);
            // For OpenTelemetry, 4xx is no error of a server's span.
            metrics.RecordRequest(
                TenantOf(context, route, status), operation, started, status < StatusCodes.Status400BadRequest ? null : $"{status}",
                span: span, isClientError: status < StatusCodes.Status500InternalServerError);
        }
    }

    /// <summary>
    /// Returns the tenant that a request counts for; null for none. A path can have any name, and invented names must not take the series
    /// of tenants. So an error counts only for a tenant that is known from other measurements.
    /// </summary>
    private string? TenantOf(HttpContext context, string? route, int status) =>
        route?.StartsWith(TenantRoutes, StringComparison.Ordinal) is true
        && context.Request.RouteValues["name"] is string name
        && status != StatusCodes.Status401Unauthorized
        && RouteRights.Of(context.GetEndpoint(), context.Request.Method) != RouteAccess.None
        && (status < StatusCodes.Status400BadRequest || metrics.Tenants.Contains(name))
            ? name
            : null;

    /// <summary>True for a route that sends events, also to a client that does not name their type, such as curl.</summary>
    private static bool IsStream(Endpoint? endpoint) =>
        endpoint?.Metadata.GetMetadata<RouteDescription>()?.Answers is [{ MediaType: EventStream.ContentType }];
}
