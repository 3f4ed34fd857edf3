using RaftKv.Hosting.Locks;
using RaftKv.Hosting.Tenants;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// Guarded keys: GET (list), PUT ({"prefix":"orders/","lock":"orders"}) and DELETE (with ?prefix=orders/)
/// /v1/tenants/NAME/guards.
/// </summary>
internal static class GuardApi
{
    public static void Map(IEndpointRouteBuilder routes, TenantDirectory tenants)
    {
        routes.MapGet("/v1/tenants/{name}/guards", (HttpContext context, string name) => ApiResponse.WriteAsync(context, async () =>
            ApiResponse.Ok((await tenants.Open(context, name).ListGuardsAsync(context.RequestAborted)).ToList())))
            .WithMetadata(new RouteDescription("listGuards", "Returns guarded keys.", typeof(List<GuardDescription>)));
        routes.MapPut("/v1/tenants/{name}/guards", (HttpContext context, string name) => ApiResponse.WriteAsync(context, async () =>
        {
            var guard = await ApiResponse.ReadJsonAsync<GuardDescription>(context)
                ?? throw new ArgumentException("The body must contain a prefix and a lock: {\"prefix\":\"orders/\",\"lock\":\"orders\"}.");
            await tenants.Open(context, name).GuardAsync(guard.Prefix, guard.Lock, context.RequestAborted);
            return ApiResponse.NoContent;
        })).WithMetadata(new RouteDescription("guardKeys", "Lets only the holder of a lock write the keys with a prefix.")
        {
            Body = typeof(GuardDescription),
        });
        routes.MapDelete("/v1/tenants/{name}/guards", (HttpContext context, string name) => ApiResponse.WriteAsync(context, async () =>
        {
            if (!context.Request.Query.ContainsKey("prefix"))
                throw new ArgumentException("The parameter 'prefix' is missing.");
            var prefix = context.Request.Query["prefix"].ToString();
            return await tenants.Open(context, name).UnguardAsync(prefix, context.RequestAborted) ? ApiResponse.NoContent
                : throw new ProblemException(ProblemCode.UnknownGuard, $"No guard has the prefix '{prefix}'.");
        })).WithMetadata(new RouteDescription("unguardKeys", "Ends a guard.")
        {
            Parameters = [new("prefix", typeof(string), "Prefix of the guard.") { IsRequired = true }],
        });
    }
}
