using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.AspNetCore.Routing;
using Microsoft.AspNetCore.Server.Kestrel.Core.Features;
using RaftKv.Hosting;
using RaftKv.Hosting.Export;
using RaftKv.Hosting.Tenants;

namespace RaftKv.AspNetCore.Http;

/// <summary>Imports: POST /v1/tenants/NAME/import with JSON lines as the body.</summary>
internal static class ImportApi
{
    public static void Map(IEndpointRouteBuilder app, TenantDirectory tenants) =>
        app.MapPost("/v1/tenants/{name}/import", (HttpContext context, string name) =>
                ApiResponse.WriteAsync(context, () => ImportAsync(context, tenants, name)))
            .WithMetadata(new RouteDescription("importKeys", "Stores the JSON lines of an export.", typeof(ImportReport))
            {
                Body = typeof(byte[]),
                Parameters =
                [
                    new("overwrite", typeof(bool), "True to replace keys that exist."),
                    new("addIndexes", typeof(bool), "True to add the indexes of the file also to a tenant that has data."),
                ],
            });

    private static async Task<(int Status, byte[] Body)> ImportAsync(HttpContext context, TenantDirectory tenants, string name)
    {
        if (context.Features.Get<IHttpMaxRequestBodySizeFeature>() is { IsReadOnly: false } limit)
            limit.MaxRequestBodySize = null;
        if (context.Features.Get<IHttpMinRequestBodyDataRateFeature>() is { } rate)
            rate.MinDataRate = null;
        IgnoredInput.RequireNone(context);
        using var memory = tenants.Memory.Input.Begin(name);
        var options = new ImportOptions
        {
            Tenant = name,
            Overwrite = ApiResponse.IsTrue(context, "overwrite"),
            AddIndexes = ApiResponse.IsTrue(context, "addIndexes"),
            HoldMemory = HoldAsync,
        };
        return await ApiResponse.WaitAsync(context, async cancellation =>
        {
            try
            {
                return ApiResponse.Ok(await tenants.ImportAsync(context.Request.Body, options, cancellation));
            }
            catch (ImportException)
            {
                // A client reads the answer only when it has sent the whole body.
                memory.Shrink(0);
                await context.Request.Body.CopyToAsync(Stream.Null, cancellation);
                throw;
            }
        });

        async ValueTask HoldAsync(long bytes)
        {
            if (bytes <= memory.Bytes)
                memory.Shrink(bytes);
            else if (!await memory.TryResizeAsync(bytes, context.RequestAborted))
                throw new UnavailableException(UnavailableCause.Overloaded, "The node has no memory for this long line.");
        }
    }
}
