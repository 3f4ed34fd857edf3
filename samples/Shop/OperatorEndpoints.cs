using System.Security.Cryptography;
using System.Text;
using Microsoft.AspNetCore.Mvc;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;

namespace RaftKv.Samples.Shop;

/// <summary>Administration of the cluster. An embedded node has no port for the command <c>raftkv</c>, so its service offers the calls.</summary>
internal static class OperatorEndpoints
{
    /// <summary>Maps <c>/operator</c> for callers that have the key. A real service uses its own authorization.</summary>
    public static void MapOperator(this WebApplication app, string key)
    {
        var node = app.Services.GetRequiredService<RaftKvNode>();
        var backups = app.Configuration["Backups"] ?? "shop-data/backups";
        var routes = app.MapGroup("/operator").AddEndpointFilter(async (context, next) =>
        {
            try
            {
                return HasKey(context.HttpContext.Request, key) ? await next(context) : Results.Unauthorized();
            }
            catch (RaftKvException e) when (e is not (UnavailableException or OutcomeUnknownException))
            {
                return Results.Conflict(e.Message);
            }
        });

        routes.MapPost("/backup", () => node.BackupAsync(backups));
        routes.MapPost("/restore", ([FromQuery] string[] tenant, string? @as, DateTimeOffset? at, bool replace = false) =>
            node.RestoreAsync(backups, new RestoreOptions { Tenants = tenant, As = @as, At = at, Replace = replace }));

        routes.MapGet("/nodes", () => node.Members.ListAsync());
        routes.MapDelete("/nodes/{name}", (string name, CancellationToken stop) => node.Members.RemoveAsync(name, stop));
        routes.MapGet("/groups", () => node.Groups.ListAsync());

        routes.MapGet("/tenants/{name}", (string name) => node.Tenants.DescribeAsync(name));
        routes.MapDelete("/tenants/{name}", (string name) => node.Tenants.DropAsync(name));
        routes.MapPost("/tenants/{name}/tokens", (string name) => node.Tenants.CreateTokenAsync(name));
        routes.MapPost("/tenants/{name}/move", (string name, int partition, uint group) => node.Tenants.MoveAsync(name, partition, group));
        routes.MapPatch("/tenants/{name}", (string name, int? partitions, long? maxBytes, int? maxOperationsPerSecond) =>
            node.Tenants.AlterAsync(name, now => now with
            {
                Partitions = partitions ?? now.Partitions,
                MaxBytes = maxBytes ?? now.MaxBytes,
                MaxOperationsPerSecond = maxOperationsPerSecond ?? now.MaxOperationsPerSecond,
            }));
    }

    private static bool HasKey(HttpRequest request, string key) =>
        CryptographicOperations.FixedTimeEquals(Encoding.UTF8.GetBytes($"{request.Headers.Authorization}"), Encoding.UTF8.GetBytes($"Bearer {key}"));
}
