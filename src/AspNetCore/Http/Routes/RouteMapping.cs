using Microsoft.AspNetCore.Routing.Patterns;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// Maps handlers that take the first parameter of their path. ASP.NET Core's own methods would compile code for each of them at a node's
/// first request.
/// </summary>
internal static class RouteMapping
{
    public static IEndpointConventionBuilder MapGet(this IEndpointRouteBuilder routes, string path, Func<HttpContext, string, Task> handler) =>
        routes.MapGet(path, Bind(path, handler));

    public static IEndpointConventionBuilder MapPut(this IEndpointRouteBuilder routes, string path, Func<HttpContext, string, Task> handler) =>
        routes.MapPut(path, Bind(path, handler));

    public static IEndpointConventionBuilder MapPost(this IEndpointRouteBuilder routes, string path, Func<HttpContext, string, Task> handler) =>
        routes.MapPost(path, Bind(path, handler));

    public static IEndpointConventionBuilder MapPatch(this IEndpointRouteBuilder routes, string path, Func<HttpContext, string, Task> handler) =>
        routes.MapPatch(path, Bind(path, handler));

    public static IEndpointConventionBuilder MapDelete(this IEndpointRouteBuilder routes, string path, Func<HttpContext, string, Task> handler) =>
        routes.MapDelete(path, Bind(path, handler));

    private static RequestDelegate Bind(string path, Func<HttpContext, string, Task> handler)
    {
        var parameter = RoutePatternFactory.Parse(path).Parameters[0].Name;
        return context => handler(context, (string)context.GetRouteValue(parameter)!);
    }
}
