using RaftKv.AspNetCore.Metrics;
using RaftKv.Hosting.Metrics;

namespace RaftKv.AspNetCore.Http;

/// <summary>GET /metrics: the node's metrics and those of the .NET runtime, in the text format of Prometheus.</summary>
internal static class MetricsApi
{
    private const string Format = "text/plain; version=0.0.4; charset=utf-8";

    /// <summary>Time for values that the node has to read. Later ones are in the next report.</summary>
    private static readonly TimeSpan ReadTime = TimeSpan.FromSeconds(1);

    public static void Map(IEndpointRouteBuilder app, NodeMetrics metrics)
    {
        // Measurements cost time, so they begin with the first request for them.
        var collector = new Lazy<MetricsCollector>(() => new MetricsCollector(metrics.Meter));
        app.ServiceProvider.GetRequiredService<IHostApplicationLifetime>().ApplicationStopped.Register(() =>
        {
            if (collector.IsValueCreated)
                collector.Value.Dispose();
        });
        app.MapGet("/metrics", async (HttpContext context) =>
        {
            await metrics.RefreshAsync(ReadTime);
            await HttpBody.WriteAsync(context, StatusCodes.Status200OK, Format, collector.Value.Report());
        }).WithMetadata(new RouteRights(RouteAccess.Metrics) { IsForDiagnosis = true })
        .WithMetadata(new RouteDescription("getMetrics", "Returns metrics for Prometheus.")
        {
            Answers = [new(StatusCodes.Status200OK, MediaType: Format)],
        });
    }
}
