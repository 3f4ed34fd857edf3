using System.Net;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// Prevents web pages from using the node through the browser of a user who can reach it. Pages of the origins in <see
/// cref="WebSettings.Origins"/> are allowed and get CORS headers (https://fetch.spec.whatwg.org). The node's own page, the
/// console, is allowed too.
/// </summary>
/// <remarks>
/// Invariant: no page of another origin changes data. Browsers send <c>Origin</c> with each request that may change
/// data (BrowserGuardTests).
/// Invariant: no page of another origin reads data. Browsers hide responses without CORS headers from it. DNS
/// rebinding, where the page's own name resolves to this machine, is detected by the name in <c>Host</c>
/// (BrowserGuardTests).
/// </remarks>
internal sealed class BrowserGuard(WebSettings settings, bool requiresToken)
{
    private const string Localhost = "localhost";

    private readonly HashSet<string> _origins = new(settings.Origins, StringComparer.Ordinal);
    private readonly HashSet<string> _names =
        new([Localhost, Environment.MachineName, Dns.GetHostName(), .. settings.HostNames], StringComparer.OrdinalIgnoreCase);

    public Task RunAsync(HttpContext context, RequestDelegate next)
    {
        // With a token, DNS rebinding is harmless: the page does not have it.
        if (!requiresToken && HasUnknownName(context))
            return new Problem(ProblemCode.PageRefused, DescribeUnknownName(context.Request)).WriteAsync(context);
        if (context.Request.Headers.Origin.ToString() is not { Length: > 0 } origin)
            return next(context);
        if (!_origins.Contains(origin))
        {
            var isRead = HttpMethods.IsGet(context.Request.Method) || HttpMethods.IsHead(context.Request.Method);
            return isRead || FindRefusal(context.Request) is not { } reason
                ? next(context)
                : new Problem(ProblemCode.PageRefused, $"{reason}; to allow another page, add its origin to --cors-origins (corsOrigins)")
                    .WriteAsync(context);
        }

        var answer = context.Response.Headers;
        answer.AccessControlAllowOrigin = origin;
        answer.AccessControlAllowCredentials = "true";
        answer.AccessControlExposeHeaders = $"ETag, {KeyApi.ExpiryHeader}, {IgnoredInput.Header}, {OutcomeApi.ReceiptHeader}, {NameInQuery.Header}";
        answer.Vary = "Origin";
        if (!HttpMethods.IsOptions(context.Request.Method))
            return next(context);
        answer.AccessControlAllowMethods = "GET, HEAD, POST, PUT, PATCH, DELETE";
        answer.AccessControlAllowHeaders = context.Request.Headers.AccessControlRequestHeaders;
        answer.AccessControlMaxAge = "600";
        context.Response.StatusCode = StatusCodes.Status204NoContent;
        return Task.CompletedTask;
    }

    /// <summary>True if a request reaches a loopback address under a foreign name, as with DNS rebinding.</summary>
    public bool HasUnknownName(HttpContext context) =>
        !RouteRights.IsPublic(context.Request.Path) && IsLoopback(context.Connection.LocalIpAddress) && !IsOwn(context.Request.Host.Host);

    /// <summary>
    /// Returns the reason to refuse a change; null for a page of this node. With DNS rebinding a page of another server has the node's origin
    /// too, but neither a token nor a name of this node.
    /// </summary>
    private string? FindRefusal(HttpRequest request) =>
        PageOrigin.FindRefusal(request, requiresToken, hasLogin: false)
        ?? (requiresToken || IsOwn(request.Host.Host) ? null : DescribeUnknownName(request));

    private static string DescribeUnknownName(HttpRequest request) =>
        $"the host name '{request.Host.Host}' is unknown to this node; use an IP address or localhost, or add the name to --http-names (httpNames)";

    private static bool IsLoopback(IPAddress? address) =>
        address is not null && IPAddress.IsLoopback(address.IsIPv4MappedToIPv6 ? address.MapToIPv4() : address);

    /// <summary>
    /// True for an IP address, which cannot be the name of a page, and for names of this node. Browsers always send a
    /// name.
    /// </summary>
    private bool IsOwn(string host)
    {
        var name = host.TrimEnd('.');
        return name.Length == 0 || IPAddress.TryParse(name, out _) || _names.Contains(name)
            || name.EndsWith("." + Localhost, StringComparison.OrdinalIgnoreCase);
    }
}
