using System.Globalization;
using System.Text;
using RaftKv.Hosting.Audit;
using RaftKv.Hosting.Settings;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// GET /v1/audit?since=TIME&amp;action=KIND&amp;limit=N: the replicated log of administrative actions. Errors: 400 for an invalid parameter.
/// </summary>
internal static class AuditApi
{
    public const string Times =
        "a time to look back with its unit, such as 90min or 7d, or a date in UTC, such as 2026-12-31 or 2026-12-31T23:59:00Z";

    private const int DefaultLimit = 100;

    private static readonly string[] Dates =
    [
        "yyyy-MM-dd", "yyyy-MM-dd HH:mm", "yyyy-MM-dd HH:mm:ss", "yyyy-MM-dd HH:mm:ssK", "yyyy-MM-ddTHH:mmK", "yyyy-MM-ddTHH:mm:ssK",
        "yyyy-MM-ddTHH:mm:ss.FFFFFFFK",
    ];

    public static void Map(IEndpointRouteBuilder app, AuditTrail trail, TimeProvider clock) =>
        app.MapGet("/v1/audit", (HttpContext context) => ApiResponse.WriteAsync(context, async () =>
        {
            var query = new ByteQuery(context);
            var limit = query.NumberOf("limit", AuditTrail.MaxActions) ?? DefaultLimit;
            DateTimeOffset? since = null;
            if (TextOf("since") is { } text)
                since = TryReadTime(text, clock.GetUtcNow(), out var time) ? time
                    : throw new ArgumentException($"The parameter 'since' is '{text}'; it must be {Times}.");
            if (QuantityWarning.Of("The parameter 'since'", TextOf("since") ?? "") is { } warning)
                IgnoredInput.Warn(context, warning);
            return ApiResponse.Ok(await trail.ListAsync(since, TextOf("action"), (int)limit, context.RequestAborted));

            string? TextOf(string name) => query.BytesOf(name) is { } bytes ? Encoding.UTF8.GetString(bytes) : null;
        })).WithMetadata(new RouteDescription("listAudit", "Returns the latest administrative actions.", typeof(AuditList))
        {
            Parameters =
            [
                new("since", typeof(string), "Earliest time: a date in UTC, or a time to look back, such as 7d."),
                new("action", typeof(string), "Kind of the actions. Defaults to all."),
                new("limit", typeof(int), "Maximum number of actions. Defaults to 100."),
            ],
        });

    /// <summary>Reads a date in UTC, or a time to look back.</summary>
    public static bool TryReadTime(string text, DateTimeOffset now, out DateTimeOffset time)
    {
        if (Quantity.TryReadTime(text, TimeSpan.Zero, out var back) && back < now - DateTimeOffset.UnixEpoch)
        {
            time = now - back;
            return true;
        }

        return DateTimeOffset.TryParseExact(
            text.Trim(), Dates, CultureInfo.InvariantCulture, DateTimeStyles.AssumeUniversal | DateTimeStyles.AdjustToUniversal, out time);
    }
}
