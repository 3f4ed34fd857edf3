using Microsoft.AspNetCore.Http.Features;
using RaftKv.AspNetCore.Http;

namespace RaftKv.AspNetCore.Mapping;

/// <summary>
/// Moves the prefix of <c>MapRaftKv</c> into the path base, so that handlers see the same paths as in <c>raftkv serve</c>.
/// Invariant: the application's middleware gets the request back as it was (MappedApplicationTests).
/// </summary>
internal static class InnerPath
{
    /// <summary>Name of the route parameter with the path behind the prefix.</summary>
    public const string Parameter = "raftKvPath";

    /// <summary>True if a request is for the prefix itself, where the console is.</summary>
    public static bool IsPage(HttpContext context) => context.GetRouteValue(Parameter) is null;

    /// <summary>Returns the application's path of a request, with a name from the query in it (<see cref="NameInQuery"/>).</summary>
    public static PathString GetPathWithName(HttpContext context)
    {
        var (path, inner) = (context.Request.Path.Value ?? "", $"/{context.GetRouteValue(Parameter)}");
        var named = NameInQuery.FindDecodedPath(inner, context.Request.QueryString.Value ?? "");
        return new(named is not null && path.EndsWith(inner, StringComparison.Ordinal) ? path[..^inner.Length] + named : path);
    }

    public static async Task RunAsync(HttpContext context, RequestDelegate next)
    {
        var (request, line) = (context.Request, context.Features.GetRequiredFeature<IHttpRequestFeature>());
        var (whole, inner) = (request.PathBase.Value + request.Path.Value, $"/{context.GetRouteValue(Parameter)}");
        if (IsPage(context) && !whole.EndsWith('/'))
        {
            // The page's addresses are relative. So is this one, because a proxy may have removed a part of the path.
            context.Response.Redirect($"./{Uri.EscapeDataString(whole[(whole.LastIndexOf('/') + 1)..])}/{request.QueryString}");
            return;
        }

        if (!whole.EndsWith(inner, StringComparison.Ordinal) || FindRaw(line.RawTarget, inner) is not { } raw)
        {
            await new Problem(ProblemCode.InvalidRequest, "the application has rewritten the path behind the prefix of MapRaftKv")
                .WriteAsync(context);
            return;
        }

        var (endpoint, outer) = (context.GetEndpoint(), (line.PathBase, line.Path, line.RawTarget, request.RouteValues));
        (line.PathBase, line.Path, line.RawTarget, request.RouteValues) = (whole[..^inner.Length], inner, raw + line.QueryString, []);
        context.SetEndpoint(null);
        try
        {
            await next(context);
        }
        finally
        {
            (line.PathBase, line.Path, line.RawTarget, request.RouteValues) = outer;
            context.SetEndpoint(endpoint);
        }
    }

    /// <summary>
    /// Returns the inner path as the client has sent it, because keys are bytes; null if the request line does not end with it. Segments are
    /// counted from the end: a path base can come from a header.
    /// </summary>
    private static string? FindRaw(string target, string inner)
    {
        // The server of WebApplicationFactory has no request line.
        if (target.Length == 0 || inner == "/")
            return new PathString(inner).ToUriComponent();
        var raw = "/" + string.Join('/', target.Split('?')[0].Split('/').TakeLast(inner.AsSpan().Count('/')));
        return PathString.FromUriComponent(raw).Value == inner ? raw : null;
    }
}
