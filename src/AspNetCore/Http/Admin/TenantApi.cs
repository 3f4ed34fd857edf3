using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Tenants;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// Tenants: GET /v1/tenants; GET, PUT (create), PATCH (change) and DELETE /v1/tenants/NAME; POST (create) and DELETE
/// (revoke all) /v1/tenants/NAME/tokens.
/// Errors: 400 for an invalid name or setting, 404 for an unknown tenant, 409 for an existing one, 503 if groups do not
/// answer.
/// </summary>
internal static class TenantApi
{
    public static void Map(IEndpointRouteBuilder app, TenantDirectory tenants)
    {
        app.MapGet("/v1/tenants", (HttpContext context) => ApiResponse.WriteAsync(context, async () =>
            ApiResponse.Ok(await tenants.ListAsync(context.RequestAborted).ToListAsync(context.RequestAborted))))
            .WithMetadata(new RouteDescription("listTenants", "Returns all tenants, the default one first.", typeof(List<TenantDescription>)));
        app.MapGet("/v1/tenant-origins", (HttpContext context) => ApiResponse.WriteAsync(context, async () =>
            ApiResponse.Ok(await tenants.ReadOriginsAsync(context.RequestAborted))))
            .WithMetadata(new RouteDescription("getTenantOrigins", "Returns where each tenant was created.", typeof(TenantOrigins)));
        app.MapGet("/v1/tenants/{name}",
            (HttpContext context, string name) => ApiResponse.WriteAsync(context,
            async () => ApiResponse.Ok(await tenants.DescribeAsync(name, context.RequestAborted))))
            .WithMetadata(new RouteDescription("getTenant", "Returns a tenant.", typeof(TenantDescription)));
        app.MapPut("/v1/tenants/{name}", (HttpContext context, string name) => ApiResponse.WriteAsync(context, async () =>
        {
            await tenants.CreateAsync(name, (await ReadAsync(context)).Over(new TenantSettings()), context.RequestAborted);
            return ApiResponse.Created(await PartialEffect.MarkFailureAsync(tenants.DescribeAsync(name, context.RequestAborted)));
        })).WithMetadata(new RouteDescription("createTenant", "Creates a tenant.")
        {
            Body = typeof(TenantRequest),
            Answers = [new(StatusCodes.Status201Created, typeof(TenantDescription))],
        });
        app.MapPatch("/v1/tenants/{name}", (HttpContext context, string name) => ApiResponse.WriteAsync(context, async () =>
        {
            await tenants.AlterAsync(name, (await ReadAsync(context)).Over, context.RequestAborted);
            return ApiResponse.Ok(await PartialEffect.MarkFailureAsync(tenants.DescribeAsync(name, context.RequestAborted)));
        })).WithMetadata(new RouteDescription("changeTenant", "Changes settings of a tenant.", typeof(TenantDescription))
        {
            Body = typeof(TenantRequest),
        });
        app.MapDelete("/v1/tenants/{name}", (HttpContext context, string name) => ApiResponse.WriteAsync(context, async () =>
            // Clients shorten /v1/tenants/NAME/keys/.. to this path. It must not drop the tenant of a key with the name "..".
            context.Request.Path.Value!.EndsWith('/') ? throw new ArgumentException("The path must end with the name of the tenant, without a slash.")
            : await tenants.DropAsync(name, context.RequestAborted) ? ApiResponse.NoContent : throw new UnknownTenantException(name)))
            .WithMetadata(new RouteDescription("dropTenant", "Drops a tenant with all its keys."));
        app.MapPost("/v1/tenants/{name}/tokens", (HttpContext context, string name) => ApiResponse.WriteAsync(context, () =>
            ApiResponse.CreateOnceAsync(async () =>
                ApiResponse.Created(new TenantToken(await tenants.CreateTokenAsync(name, context.RequestAborted))))))
            .WithMetadata(new RouteDescription("createToken", "Creates another token of a tenant, which is shown only now.")
            {
                Answers = [new(StatusCodes.Status201Created, typeof(TenantToken))],
            });
        app.MapDelete("/v1/tenants/{name}/tokens", (HttpContext context, string name) => ApiResponse.WriteAsync(context, async () =>
        {
            await tenants.RevokeTokensAsync(name, context.RequestAborted);
            return await TokenApi.AnswerRemovalAsync(context, tenants, name, context.RequestAborted);
        })).WithMetadata(new RouteDescription("revokeTokens", $"Revokes all tokens of a tenant. {TokenApi.UnconfirmedNote}"));
    }

    private static async Task<TenantRequest> ReadAsync(HttpContext context) =>
        await ApiResponse.ReadJsonAsync<TenantRequest>(context) ?? new TenantRequest();
}
