using System.Collections.Concurrent;
using System.Globalization;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.AspNetCore.Server.Kestrel.Core.Features;
using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// Restores: POST /v1/restores with a backup as the body. tenant=NAME (also repeated) chooses tenants, and as=NAME gives one of them another
/// name, and copyTokens=true also its tokens. replace=true replaces existing tenants. rate=BYTES limits the rate.
/// GET /v1/restores/ID returns the progress of the restore with the parameter id=ID.
/// Errors: 409 if the backup is damaged or does not fit, 503 if this node stops. Nothing of the backup is left then.
/// </summary>
internal sealed class RestoreApi(RestoreBackup restore)
{
    /// <summary>Number of restores whose progress is kept.</summary>
    private const int MaxKept = 16;

    private readonly ConcurrentDictionary<string, RestoreStatus> _restores = new(StringComparer.Ordinal);
    private readonly ConcurrentDictionary<string, PatientStream> _uploads = new(StringComparer.Ordinal);
    private readonly ConcurrentQueue<string> _order = new();

    public void Map(IEndpointRouteBuilder app)
    {
        app.MapPost("/v1/restores", (HttpContext context) => ApiResponse.WriteAsync(context, async () => await RestoreAsync(context)))
            .WithMetadata(new RouteDescription("restore", "Restores tenants from a backup.", typeof(RestoreReport))
            {
                Body = typeof(byte[]),
                Parameters =
                [
                    new("tenant", typeof(string), "Name of a tenant in the backup; repeat it for several. Defaults to all tenants."),
                    new("as", typeof(string), "Another name for the tenant, if one is chosen."),
                    new("copyTokens", typeof(bool), "True to give a tenant with another name the tokens of the backup, also removed ones."),
                    new("replace", typeof(bool), "True to replace tenants that exist. Their data stays if the restore fails."),
                    new("allowIncomplete", typeof(bool), "True to accept a backup that lacks the keys of a group that was given up."),
                    new("rate", typeof(long), "Maximum bytes that are loaded in a second; 1,000,000 or more. Defaults to no limit."),
                    new("id", typeof(string), "Any name for getRestore, such as a GUID."),
                ],
            });
        app.MapGet("/v1/restores/{id}", (HttpContext context, string id) => ApiResponse.WriteAsync(context, () => Task.FromResult(Poll(id))))
            .WithMetadata(new RouteDescription("getRestore", "Returns the progress of a restore.", typeof(RestoreStatus)));
    }

    private (int Status, byte[] Body) Poll(string id)
    {
        // A client that passes on the bytes of a pipe cannot add signs of life to them.
        if (_uploads.TryGetValue(id, out var upload))
            upload.Prolong();
        return _restores.TryGetValue(id, out var status) ? ApiResponse.Ok(status)
            : throw new ProblemException(ProblemCode.UnknownPath, "This node knows no restore with this id.");
    }

    private async Task<(int Status, byte[] Body)> RestoreAsync(HttpContext context)
    {
        var query = context.Request.Query;
        // The length is that of the data, and a slow disk may send it slowly.
        if (context.Features.Get<IHttpMaxRequestBodySizeFeature>() is { IsReadOnly: false } limit)
            limit.MaxRequestBodySize = null;
        if (context.Features.Get<IHttpMinRequestBodyDataRateFeature>() is { } rate)
            rate.MinDataRate = null;
        var id = query["id"].ToString();
        Report(id, new RestoreStatus());
        using var body = _uploads[id] = new PatientStream(context.Request.Body, GuardedTime.Instance);
        try
        {
            if (query["as"] is not ([] or [{ Length: > 0 }]))
                IgnoredInput.Warn(context, "The parameter 'as' is empty or occurs twice.");
            if (ApiResponse.IsTrue(context, "replace"))
                IgnoredInput.RequireNone(context);
            var report = await ApiResponse.WaitAsync(context, cancellation => restore(
                body,
                new RestoreOptions
                {
                    Tenants = [.. query["tenant"].OfType<string>()],
                    As = query["as"] is [{ Length: > 0 } name] ? name : null,
                    CopyTokens = ApiResponse.IsTrue(context, "copyTokens"),
                    Replace = ApiResponse.IsTrue(context, "replace"),
                    AllowIncomplete = ApiResponse.IsTrue(context, "allowIncomplete"),
                    MaxBytesPerSecond = RateOf(query["rate"]),
                    Progress = new Reporter(progress => Report(id, RestoreStatus.Of(progress))),
                },
                cancellation));
            return ApiResponse.Ok(report);
        }
        catch (Exception e) when (e is RaftKvException or ArgumentException)
        {
            // A client that still sends the backup learns the reason here: its connection may break before it reads the response.
            Report(id, new RestoreStatus { Problem = Problem.Of(e).Detail });
            throw;
        }
        finally
        {
            _uploads.TryRemove(new(id, body));
        }
    }

    private static long RateOf(string? text) =>
        string.IsNullOrEmpty(text) ? 0
        : long.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out var rate) && rate is 0 or >= BackupOptions.MinBytesPerSecond ? rate
        : throw new ArgumentException(
            $"The parameter 'rate' is '{text}'; it must be a number of bytes, {BackupOptions.MinBytesPerSecond} or more, or 0 for no limit.");

    private void Report(string id, RestoreStatus status)
    {
        if (id.Length == 0)
            return;
        if (!_restores.ContainsKey(id))
            _order.Enqueue(id);
        _restores[id] = status;
        while (_order.Count > MaxKept && _order.TryDequeue(out var oldest))
            _restores.TryRemove(oldest, out _);
    }

    /// <summary>Reports at once. <see cref="Progress{T}"/> would change the order.</summary>
    private sealed class Reporter(Action<RestoreProgress> report) : IProgress<RestoreProgress>
    {
        public void Report(RestoreProgress value) => report(value);
    }
}

/// <summary>Restores a backup: <see cref="RaftKvNode.RestoreAsync(Stream, RestoreOptions, CancellationToken)"/>.</summary>
internal delegate Task<RestoreReport> RestoreBackup(Stream backup, RestoreOptions options, CancellationToken cancellationToken);
