using System.Diagnostics.Metrics;
using OpenTelemetry;
using OpenTelemetry.Exporter;
using OpenTelemetry.Metrics;
using OpenTelemetry.Resources;
using OpenTelemetry.Trace;
using RaftKv.Engine.Callbacks;
using RaftKv.Hosting.Metrics;

namespace RaftKv.Server.Telemetry;

/// <summary>
/// Sends the metrics and traces of the process to an OpenTelemetry collector. Threads of the exporter send them, and drop what the collector
/// does not take in time. So a slow or missing collector delays no request. The standard variables <c>OTEL_*</c> apply.
/// </summary>
internal sealed class OtlpExport : IDisposable
{
    /// <summary>Value of the setting for no export.</summary>
    public const string None = "none";

    /// <summary>
    /// Maximum number of series of a metric that has many. A full metric still fits into the 4 MiB that collectors take in a message of gRPC.
    /// </summary>
    public const int MaxSeries = 10_000;

    /// <summary>Port at which collectors expect HTTP instead of gRPC.</summary>
    private const int HttpPort = 4318;

    private const string Sampler = "OTEL_TRACES_SAMPLER";

    /// <summary>Number of requests of which one is traced, unless the user has chosen a sampler.</summary>
    private const int RequestsPerTrace = 1_000;

    /// <summary>Maximum time in milliseconds for the last metrics and spans when the process stops.</summary>
    private const int LastExport = 1_000;

    private readonly CollectorLog _log;
    private readonly TracerProvider _traces;
    private readonly MeterProvider _metrics;

    /// <param name="collector">Address of the collector: see <see cref="IsCollector"/>.</param>
    /// <param name="node">Name of the node.</param>
    /// <param name="sources">The metrics of all nodes in the process.</param>
    public OtlpExport(string collector, string node, IEnumerable<NodeMetrics> sources, ILogger logger)
    {
        _log = new CollectorLog(collector, logger);
        // The last source of a value counts.
        var settings = new ConfigurationBuilder()
            .AddInMemoryCollection([new("OTEL_EXPORTER_OTLP_PROTOCOL", new Uri(collector).Port == HttpPort ? "http/protobuf" : "grpc")])
            .AddEnvironmentVariables()
            .AddInMemoryCollection([new("OTEL_EXPORTER_OTLP_ENDPOINT", collector)])
            .Build();
        foreach (var source in sources)
        {
            source.Requests.HasOwnExporter = true;
            if (string.IsNullOrEmpty(settings[Sampler]))
                source.Requests.RequestsPerTrace = RequestsPerTrace;
        }

        _traces = Sdk.CreateTracerProviderBuilder()
            .ConfigureServices(services => services.AddSingleton<IConfiguration>(settings))
            .ConfigureResource(Describe)
            .AddSource("RaftKv")
            .AddOtlpExporter(ReadAnswers)
            .Build();
        _metrics = Sdk.CreateMeterProviderBuilder()
            .ConfigureServices(services => services.AddSingleton<IConfiguration>(settings))
            .ConfigureResource(Describe)
            .AddMeter("RaftKv", "System.Runtime")
            .AddView(ViewOf)
            .AddOtlpExporter(ReadAnswers)
            .Build();

        void ReadAnswers(OtlpExporterOptions options)
        {
            // The exporter's own client has the certificates and the timeout of the variables.
            var createClient = options.HttpClientFactory;
            options.HttpClientFactory = () => PartialSuccessHandler.Wrap(createClient(), _log);
        }

        void Describe(ResourceBuilder resource) => resource.Clear()
            .AddService("raftkv", autoGenerateServiceInstanceId: false, serviceInstanceId: node)
            .AddTelemetrySdk()
            .AddEnvironmentVariableDetector();
    }

    /// <summary>True for an address without a password: addresses stand in logs.</summary>
    public static bool IsCollector(string text) =>
        Uri.TryCreate(text, UriKind.Absolute, out var address) && address.Scheme is "http" or "https" && address.UserInfo.Length == 0;

    /// <summary>
    /// Raises the limit of 2,000 series for metrics that have several for each tenant or group. Null for other metrics: the memory for a
    /// limit is allocated at once.
    /// </summary>
    public static MetricStreamConfiguration? ViewOf(Instrument instrument) =>
        instrument.Name is "raftkv.request.duration" or "db.client.operation.duration" or "raftkv.leader.changes" or "raftkv.replica.lag"
            ? new MetricStreamConfiguration { CardinalityLimit = MaxSeries }
            : null;

    public void Dispose()
    {
        // A shutdown can cancel an export, which is no failure of the collector.
        _log.Dispose();
        ListenerQueue.Flush();
        // In parallel: without a collector, each of them uses its whole time.
        Parallel.Invoke(() => _traces.Shutdown(LastExport), () => _metrics.Shutdown(LastExport));
        _traces.Dispose();
        _metrics.Dispose();
    }
}
