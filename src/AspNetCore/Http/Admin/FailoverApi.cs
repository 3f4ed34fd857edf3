using System.Globalization;
using System.Text;
using RaftKv.Hosting.Cluster;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// Changes of the groups' leaders: GET /v1/failovers?limit=N returns the newest ones, and
/// GET /v1/availability?target=PERCENT compares their gaps with a target. Errors: 400 for an invalid parameter, 503 if the
/// meta group has no leader.
/// </summary>
internal static class FailoverApi
{
    /// <summary>Target in percent if a request names none.</summary>
    public const double DefaultTarget = 99.999;

    public const string AllowedTargets = "a percentage above 0 and below 100, such as 99.99";

    private const int DefaultLimit = 100;

    public static void Map(IEndpointRouteBuilder app, FailoverDirectory failovers)
    {
        app.MapGet("/v1/failovers", (HttpContext context) => ApiResponse.WriteAsync(context, async () =>
        {
            var limit = new ByteQuery(context).NumberOf("limit", FailoverDirectory.MaxListed) ?? DefaultLimit;
            return ApiResponse.Ok(await failovers.ListAsync((int)limit, context.RequestAborted));
        })).WithMetadata(new RouteDescription("listFailovers", "Returns the latest changes of leaders.", typeof(FailoverList))
        {
            Parameters = [new("limit", typeof(int), "Maximum number of changes. Defaults to 100.")],
        });
        app.MapGet("/v1/availability", (HttpContext context) => ApiResponse.WriteAsync(context, async () =>
        {
            var target = DefaultTarget;
            if (new ByteQuery(context).BytesOf("target") is { } bytes && Encoding.UTF8.GetString(bytes) is var text
                && !TryReadTarget(text, out target))
                throw new ArgumentException($"The parameter 'target' is '{text}'; it must be {AllowedTargets}.");
            return ApiResponse.Ok(await failovers.ReportAsync(target, context.RequestAborted));
        })).WithMetadata(new RouteDescription("getAvailability", "Compares the time without leaders with a target.", typeof(AvailabilityReport))
        {
            Parameters = [new("target", typeof(double), "Target in percent. Defaults to 99.999.")],
        });
    }

    public static bool TryReadTarget(string text, out double target) =>
        double.TryParse(text, NumberStyles.AllowDecimalPoint, CultureInfo.InvariantCulture, out target) && target is > 0 and < 100;
}
