using System.Net;
using System.Net.Sockets;
using System.Text.Json;
using RaftKv.Redis.Listeners;
using RaftKv.Server.Cli;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Cli;

/// <summary>The program reports a problem in the form and at the place where its reader looks.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class OperatorMessageTests : IDisposable
{
    private readonly string _directory = Directory.CreateTempSubdirectory("raftkv-test-").FullName;

    public void Dispose() => Directory.Delete(_directory, recursive: true);

    [SkippableTheory]
    [InlineData("--log-format json", "", "text")]
    [InlineData("--log-format json --log-level none", "text", "text")]
    [InlineData("", "json", "text")]
    [InlineData("", "", "json")]
    public async Task With_a_JSON_log_the_reason_of_a_failed_start_is_JSON(string flags, string variable, string field)
    {
        using var taken = new TcpListener(IPAddress.Loopback, 0);
        taken.Start();
        await File.WriteAllTextAsync($"{_directory}/node.json", $$"""{ "id": "n1", "data": "{{_directory}}/n1", "logFormat": "{{field}}" }""");
        var result = await BuiltProgram.RunAsync(
            $"\"$0\" serve --config {_directory}/node.json --cluster n1={taken.LocalEndpoint} --resp none --http none {flags}",
            ("RAFTKV_LOG_FORMAT", variable));
        AssertEndsWithJson(result, ExitCode.CannotStart, $"cannot listen on {taken.LocalEndpoint}");
    }

    [SkippableTheory]
    [InlineData("serve --log-format json --config /dev/null/node.json", "", "/dev/null/node.json")]
    [InlineData("serve --log-format json --groups many", "", "--groups")]
    [InlineData("dev --ports 1", "json", "--ports")]
    public async Task With_a_JSON_log_a_wrong_setting_is_reported_as_JSON(string arguments, string variable, string expected) =>
        AssertEndsWithJson(await BuiltProgram.RunAsync($"\"$0\" {arguments}", ("RAFTKV_LOG_FORMAT", variable)), ExitCode.Usage, expected);

    /// <summary>Another process can take the port after the check at the start.</summary>
    [SkippableFact]
    public async Task A_port_for_clients_that_cannot_be_opened_is_named()
    {
        using var taken = new TcpListener(IPAddress.Loopback, 0);
        taken.Start();
        var transport = new CappedTransport(new ReactorTransport([], 1), []);
        var failure = await Assert.ThrowsAsync<IOException>(async () => await transport.BindAsync(taken.LocalEndpoint));
        Assert.Contains($"{taken.LocalEndpoint}", failure.Message, StringComparison.Ordinal);
    }

    [SkippableFact]
    public async Task Warnings_of_the_start_of_dev_follow_its_summary_and_appear_once()
    {
        // Each of the three nodes warns of its directory.
        var ports = string.Join(',', FreePorts.Take(), FreePorts.Take(), FreePorts.Take());
        using var process = BuiltProgram.Start(
            $"cd {_directory}; mkdir -m 777 n1 n2 n3; \"$0\" dev --data . --ports {ports} --resp none --http none & read end; kill $!; wait");
        using var late = new CancellationTokenSource(TimeSpan.FromSeconds(60));
        var summary = new List<string>();
        try
        {
            while (await process.StandardOutput.ReadLineAsync(late.Token) is { } line && !line.StartsWith("Press Ctrl-C", StringComparison.Ordinal))
                summary.Add(line);
        }
        finally
        {
            process.StandardInput.Close();
        }

        var after = (await process.StandardOutput.ReadToEndAsync(late.Token)).Split('\n');
        Assert.DoesNotContain(summary, line => line.Contains(" warn: ", StringComparison.Ordinal));
        var warning = Assert.Single(after, line => line.Contains("RaftKvNode[15]", StringComparison.Ordinal));
        Assert.Contains("2 more", warning, StringComparison.Ordinal);
    }

    [SkippableTheory]
    [InlineData("status")]
    [InlineData("tenant list")]
    [InlineData("backup -")]
    public async Task The_error_page_of_a_proxy_is_reported_as_such(string command)
    {
        await using var proxy = new FakeNode(_ => FakeNode.Answer("502 Bad Gateway", "<html>sorry</html>", "Content-Type: text/html\r\n"));
        var (exitCode, text) = await BuiltProgram.RunAsync($"\"$0\" {command} --endpoint {proxy.Endpoint}");
        Assert.NotEqual(ExitCode.Ok, exitCode);
        Assert.StartsWith($"raftkv: {proxy.Endpoint} answered with status 502", text, StringComparison.Ordinal);
        Assert.Contains("proxy", text, StringComparison.Ordinal);
        Assert.DoesNotContain("<html>", text, StringComparison.Ordinal);
    }

    private static void AssertEndsWithJson((int ExitCode, string Text) result, int exitCode, string reason)
    {
        var entries = result.Text.TrimEnd().Split('\n').Select(line => JsonElement.Parse(line)).ToList();
        Assert.Equal((exitCode, "Critical"), (result.ExitCode, entries[^1].GetProperty("LogLevel").GetString()));
        Assert.Contains(reason, entries[^1].GetProperty("Message").GetString(), StringComparison.Ordinal);
    }
}
