using RaftKv.AspNetCore.Http;

namespace RaftKv.AspNetCore.Mapping;

/// <summary>Refuses requests from web pages of other origins, to which the browser may add the cookie of an administrator.</summary>
/// <remarks>
/// Invariant: another origin can only link to the console. Reads are refused too, because the application's CORS policy may show their
/// responses to the page (MappedAccessTests).
/// </remarks>
internal static class OriginGuard
{
    public static Task RunAsync(HttpContext context, RequestDelegate next) => IsOwn(context.Request) || IsLinkToConsole(context)
        ? next(context)
        : new Problem(ProblemCode.PageRefused, "requests from web pages of other origins are refused").WriteAsync(context);

    /// <summary>
    /// True for the application's own pages, and for clients that are no browsers. <c>Sec-Fetch-Site</c> is right even behind a proxy that changes
    /// the host, but browsers send it only with HTTPS and to localhost.
    /// </summary>
    private static bool IsOwn(HttpRequest request) => request.Headers["Sec-Fetch-Site"].ToString() is { Length: > 0 } site
        ? site is "same-origin" or "none"
        : request.Headers.Origin.Count == 0 || HasOrigin(request, request.Scheme) || HasOrigin(request, Uri.UriSchemeHttps);

    private static bool HasOrigin(HttpRequest request, string scheme) =>
        string.Equals(request.Headers.Origin, $"{scheme}://{request.Host}", StringComparison.OrdinalIgnoreCase);

    private static bool IsLinkToConsole(HttpContext context) =>
        InnerPath.IsPage(context) && HttpMethods.IsGet(context.Request.Method) && context.Request.Headers["Sec-Fetch-Mode"] == "navigate";
}
