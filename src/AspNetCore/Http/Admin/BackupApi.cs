using System.Globalization;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.AspNetCore.Server.Kestrel.Core.Features;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// POST /v1/backup?tenant=NAME&amp;rate=BYTES: a backup of the cluster as a stream. Without <c>tenant</c>, it has all tenants; the parameter can
/// be repeated. If the backup fails on the way, its last piece has the reason.
/// </summary>
internal static class BackupApi
{
    /// <summary>Minimum rate of the client. It may write to a slow disk, wait for an object store, or ask its user for a password.</summary>
    private static readonly MinDataRate Slowest = new(JsonPieces.Slowest.BytesPerSecond, gracePeriod: TimeSpan.FromMinutes(2));

    public static void Map(IEndpointRouteBuilder app, Func<CancellationToken, Task<ClusterBackup>> backups) =>
        app.MapPost("/v1/backup", (HttpContext context) => ApiResponse.WriteAsync(
            context,
            async () =>
            {
                await WriteAsync(context, await backups(context.RequestAborted));
                return ApiResponse.NoContent;
            },
            begins: true)).WithMetadata(new RouteDescription("createBackup", "Returns a backup of the cluster as of one moment.")
            {
                Answers = [new(StatusCodes.Status200OK, MediaType: HttpBody.Bytes)],
                Parameters =
                [
                    new("tenant", typeof(string), "Name of a tenant. Defaults to all tenants; can be repeated."),
                    new("rate", typeof(long), "Maximum bytes of keys and values that are read in a second; 1,000,000 or more. Defaults to no limit."),
                ],
            });

    private static async Task WriteAsync(HttpContext context, ClusterBackup backups)
    {
        var stopping = context.RequestServices.GetRequiredService<IHostApplicationLifetime>().ApplicationStopping;
        var options = ReadOptions(context.Request.Query);
        if (context.Features.Get<IHttpMinResponseDataRateFeature>() is { } rate)
            rate.MinDataRate = Slowest;
        try
        {
            await backups.WriteAsync(context.Response.Body, options, _ => Begin(context), stopping, context.RequestAborted);
        }
        catch (RaftKvException e) when (context.Response.HasStarted)
        {
            // The last piece of the backup has the reason.
            RequestNotes.SetProblem(context, Problem.Of(e));
        }
    }

    private static void Begin(HttpContext context)
    {
        ConnectionWait.SetWaitsForClient(context);
        context.Response.ContentType = HttpBody.Bytes;
    }

    private static BackupOptions ReadOptions(IQueryCollection query)
    {
        if (query.Keys.FirstOrDefault(k => k is not ("tenant" or "rate")) is { } unknown)
            throw new ArgumentException($"The parameter '{unknown}' is unknown; allowed: tenant, rate.");
        var rate = 0L;
        if (query.TryGetValue("rate", out var text)
            && (!long.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out rate) || rate < BackupOptions.MinBytesPerSecond))
            throw new ArgumentException(
                $"The parameter 'rate' is '{text}'; it must be a number of bytes, {BackupOptions.MinBytesPerSecond} or more.");
        return new() { Tenants = [.. query["tenant"].OfType<string>()], MaxBytesPerSecond = rate };
    }
}
