using Microsoft.AspNetCore.Http.Features;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// Refuses paths with a segment <c>.</c> or <c>..</c>. Kestrel resolves them before routing: a client that deletes the
/// key <c>../../carts</c> without escaping its slashes would drop the tenant carts.
/// </summary>
internal static class PathGuard
{
    public static Task RunAsync(HttpContext context, RequestDelegate next)
    {
        var target = context.Features.GetRequiredFeature<IHttpRequestFeature>().RawTarget;
        var segments = target.Split('?')[0].Replace("%2e", ".", StringComparison.OrdinalIgnoreCase).Split('/');
        return Array.Find(segments, s => s is "." or "..") is { } segment
            ? new Problem(ProblemCode.InvalidRequest, $"The path has the segment '{segment}'; in a name or a key, write each slash as %2F.")
                .WriteAsync(context)
            : next(context);
    }
}
