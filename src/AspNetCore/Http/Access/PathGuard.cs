using Microsoft.AspNetCore.Http.Features;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// Keeps a name with dots from choosing another route. Kestrel and many proxies resolve <c>.</c> and <c>..</c> before routing: a client that
/// deletes the key <c>../../carts</c> would drop the tenant carts.
/// </summary>
internal static class PathGuard
{
    private const string Remedy = $"Let the proxy pass paths unchanged, or send the name in the query: keys{NameInQuery.Suffix}?name=KEY.";

    /// <summary>Headers in which proxies repeat the path that they have received.</summary>
    private static readonly string[] OriginalPaths = ["X-Original-URI", "X-Original-URL", "X-Forwarded-Uri", "X-Envoy-Original-Path"];

    /// <summary>Refuses a path with such a segment, and one from which a proxy is known to have removed it.</summary>
    public static Task RunAsync(HttpContext context, RequestDelegate next)
    {
        var target = context.Features.GetRequiredFeature<IHttpRequestFeature>().RawTarget;
        var segments = target.Split('?')[0].Replace("%2e", ".", StringComparison.OrdinalIgnoreCase).Split('/');
        if (Array.Find(segments, s => s is "." or "..") is { } segment)
            return RefuseAsync(context, $"The path has the segment '{segment}'; in a name or a key, write each slash as %2F.");
        foreach (var header in OriginalPaths)
        {
            if (context.Request.Headers[header] is [{ } original, ..] && HasNameWithDots(original) && !HasNameWithDots(target))
                return RefuseAsync(context, $"The header {header} shows that a proxy has resolved dots in the path. {Remedy}");
        }

        return next(context);
    }

    private static bool HasNameWithDots(string target) =>
        Uri.UnescapeDataString(target.Split('?')[0]).Split('/').SkipWhile(s => s != "v1").Any(s => s is "." or "..");

    private static Task RefuseAsync(HttpContext context, string reason) => new Problem(ProblemCode.InvalidRequest, reason).WriteAsync(context);
}
