using System.Diagnostics;
using System.Diagnostics.Metrics;
using System.Net;
using System.Net.Sockets;
using System.Text;
using System.Text.RegularExpressions;
using OpenTelemetry;
using OpenTelemetry.Exporter;
using OpenTelemetry.Metrics;
using RaftKv.Hosting.Requests;
using RaftKv.Server.Telemetry;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Server.Cli;
using Xunit;
using static RaftKv.Tests.Harness.Wait;

namespace RaftKv.Tests.Unit.Server.Telemetry;

/// <summary><c>raftkv serve --otlp</c> with a collector of the test, and without one.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed partial class OtlpExportTests : IDisposable
{
    private readonly string _directory = Directory.CreateTempSubdirectory("raftkv-test-").FullName;
    private Process? _node;

    public void Dispose()
    {
        if (_node is { HasExited: false })
        {
            _node.Kill();
            _node.WaitForExit();
        }

        _node?.Dispose();
        Directory.Delete(_directory, recursive: true);
    }

    [SkippableFact]
    public async Task A_collector_gets_metrics_and_traces_as_the_standard_variables_say()
    {
        await using var collector = await FakeCollector.StartAsync();
        var node = Start(
            collector.Address,
            ("OTEL_EXPORTER_OTLP_PROTOCOL", "http/protobuf"), ("OTEL_EXPORTER_OTLP_HEADERS", "api-key=k1"), ("OTEL_SERVICE_NAME", "shop"),
            ("OTEL_TRACES_SAMPLER", "always_on"), ("OTEL_BSP_SCHEDULE_DELAY", "100"), ("OTEL_METRIC_EXPORT_INTERVAL", "100"));
        var ready = (await ReadUntilAsync(node, "serves RESP on "))[^1];
        using var redis = new TcpClient();
        await redis.ConnectAsync(IPEndPoint.Parse(RespAddress().Match(ready).Groups[1].Value));
        await redis.GetStream().WriteAsync("SET secretkey secretvalue\r\n"u8.ToArray());

        // In the encoding of protobuf, texts stand as they are.
        var traces = await collector.WaitForAsync("/v1/traces", "replicate").WaitAsync(Patience);
        var metrics = await collector.WaitForAsync("/v1/metrics", "raftkv.commit.duration").WaitAsync(Patience);
        Assert.All([traces, metrics], request =>
        {
            Assert.Contains("shop", request.Body, StringComparison.Ordinal);
            Assert.Equal("k1", request.ApiKey);
            Assert.DoesNotContain("secret", request.Body, StringComparison.Ordinal);
        });
        // The request ends after the leader's part, perhaps in the next batch.
        await collector.WaitForAsync("/v1/traces", "db.operation.name").WaitAsync(Patience);
        await StopAsync(node);
    }

    /// <summary>Many collectors take either metrics or traces. Then one of them succeeds each time, and the other one fails.</summary>
    [SkippableFact]
    public async Task A_collector_that_takes_metrics_alone_causes_one_warning()
    {
        await using var collector = await FakeCollector.StartAsync(refused: "/v1/traces");
        var node = Start(
            collector.Address, ("OTEL_EXPORTER_OTLP_PROTOCOL", "http/protobuf"), ("OTEL_TRACES_SAMPLER", "always_on"),
            ("OTEL_BSP_SCHEDULE_DELAY", "100"), ("OTEL_METRIC_EXPORT_INTERVAL", "100"));
        var lines = await ReadUntilAsync(node, "serves RESP on ");
        using var redis = new TcpClient();
        await redis.ConnectAsync(IPEndPoint.Parse(RespAddress().Match(lines[^1]).Groups[1].Value));
        // A successful export of metrics lies between two failed ones of traces.
        foreach (var (path, command) in new[] { ("/v1/traces", "incr"), ("/v1/metrics", "decr"), ("/v1/traces", "getdel") })
        {
            await redis.GetStream().WriteAsync(Encoding.ASCII.GetBytes($"{command} k\r\n"));
            await collector.WaitForAsync(path, command).WaitAsync(Patience);
        }

        lines.AddRange(await StopAsync(node));
        var message = Assert.Single(lines, line => line.Contains("OtlpExport[", StringComparison.Ordinal));
        Assert.Contains("/v1/traces: ", message, StringComparison.Ordinal);
    }

    [SkippableTheory]
    [InlineData("grpc")]
    [InlineData("http/protobuf")]
    public async Task A_collector_that_rejects_a_part_of_the_data_causes_one_warning(string protocol)
    {
        await using var collector = await FakeCollector.StartAsync(isGrpc: protocol == "grpc");
        // partial_success { rejected_data_points: 300, error_message: "too old" }
        collector.Answer = [0x0A, 12, 0x08, 0xAC, 0x02, 0x12, 7, .. "too old"u8];
        var node = Start(
            collector.Address, ("OTEL_EXPORTER_OTLP_PROTOCOL", protocol), ("OTEL_TRACES_SAMPLER", "always_off"),
            ("OTEL_METRIC_EXPORT_INTERVAL", "50"));
        await collector.WaitForRequestsAsync(3).WaitAsync(Patience);
        // partial_success { error_message: "hint" } is a complete success.
        collector.Answer = [0x0A, 6, 0x12, 4, .. "hint"u8];
        await collector.WaitForRequestsAsync(collector.Requests + 2).WaitAsync(Patience);

        var lines = await ReadUntilAsync(node, "serves RESP on ");
        lines.AddRange(await StopAsync(node));
        Assert.Collection(
            lines.Where(line => line.Contains("OtlpExport[", StringComparison.Ordinal)),
            line => Assert.Matches(@"OtlpExport\[83\] .* 300 .*: too old$", line),
            line => Assert.Contains("OtlpExport[81]", line, StringComparison.Ordinal));
    }

    /// <summary>The default of OpenTelemetry is 2,000 series for a metric.</summary>
    [SkippableFact]
    public async Task A_hundred_tenants_with_twenty_commands_and_their_errors_keep_their_series()
    {
        await using var collector = await FakeCollector.StartAsync();
        // The export of a node would also listen to the nodes of other tests.
        using var meter = new Meter($"test-{Guid.NewGuid()}");
        using var provider = Sdk.CreateMeterProviderBuilder().AddMeter(meter.Name).AddView(OtlpExport.ViewOf)
            .AddOtlpExporter(o => (o.Endpoint, o.Protocol) = (new Uri($"{collector.Address}/v1/metrics"), OtlpExportProtocol.HttpProtobuf))
            .Build();
        var requests = new RequestMetrics(meter);
        for (var i = 0; i < 100 * 40; i++)
            requests.RecordRequest($"tenant-{i / 40}", $"command-{i % 20}", Stopwatch.GetTimestamp(), i % 40 < 20 ? null : "ERR");
        provider.ForceFlush();

        var body = (await collector.WaitForAsync("/v1/metrics", "raftkv.request.duration").WaitAsync(Patience)).Body;
        Assert.DoesNotContain("otel.metric.overflow", body, StringComparison.Ordinal);
        Assert.Contains("tenant-99", body, StringComparison.Ordinal);
        // The view keeps the bounds of the buckets.
        Assert.Contains(Encoding.Latin1.GetString(BitConverter.GetBytes(0.00005)), body, StringComparison.Ordinal);
        // A full metric fits into the 4 MiB that a collector takes in a message of gRPC.
        Assert.InRange(body.Length / (100 * 40) * OtlpExport.MaxSeries, 0, 4 << 20);
    }

    [SkippableFact]
    public async Task The_warning_says_why_a_connection_with_TLS_failed()
    {
        await using var collector = await FakeCollector.StartAsync();
        var node = Start(collector.Address.Replace("http:", "https:", StringComparison.Ordinal), ("OTEL_METRIC_EXPORT_INTERVAL", "20"));
        var warning = (await ReadUntilAsync(node, "OtlpExport[80]"))[^1];
        Assert.Contains("The SSL connection could not be established: Cannot determine the frame size", warning, StringComparison.Ordinal);
        await StopAsync(node);
    }

    [SkippableFact]
    public async Task A_node_without_its_collector_warns_once_and_works()
    {
        var node = Start($"http://127.0.0.1:{FreePorts.Take()}", ("OTEL_METRIC_EXPORT_INTERVAL", "20"),
            ("OTEL_EXPORTER_OTLP_TIMEOUT", "soon"));
        var lines = await ReadUntilAsync(node, "serves RESP on ");
        if (!lines.Exists(IsWarning))
            lines.AddRange(await ReadUntilAsync(node, "OtlpExport[80]"));
        lines.AddRange(await StopAsync(node));
        Assert.Matches(@"OtlpExport\[80\] .*http://127\.0\.0\.1:\d+\S*: \S", Assert.Single(lines, IsWarning));

        Assert.Contains(lines, line => line.Contains("OTEL_EXPORTER_OTLP_TIMEOUT", StringComparison.Ordinal));

        static bool IsWarning(string line) => line.Contains("OtlpExport[80]", StringComparison.Ordinal);
    }

    private Process Start(string collector, params (string Name, string Value)[] environment) => _node = BuiltProgram.Start(
        $"exec \"$0\" serve --id n1 --data {_directory}/data --cluster n1=127.0.0.1:{FreePorts.Take()} --resp 127.0.0.1:0 --http none "
            + $"--otlp {collector}",
        environment);

    private static async Task<List<string>> ReadUntilAsync(Process node, string text)
    {
        var lines = new List<string>();
        while (lines.Count == 0 || !lines[^1].Contains(text, StringComparison.Ordinal))
        {
            lines.Add(await node.StandardOutput.ReadLineAsync().WaitAsync(Patience)
                ?? throw new InvalidOperationException($"the node ended:\n{string.Join('\n', lines)}"));
        }

        return lines;
    }

    private static async Task<string[]> StopAsync(Process node)
    {
        await BuiltProgram.RunAsync($"kill -TERM {node.Id}");
        var rest = await node.StandardOutput.ReadToEndAsync().WaitAsync(Patience);
        await node.WaitForExitAsync().WaitAsync(Patience);
        Assert.Equal(0, node.ExitCode);
        return rest.Split('\n');
    }

    [GeneratedRegex(@"RESP on ([\d.:]+)")]
    private static partial Regex RespAddress();
}
