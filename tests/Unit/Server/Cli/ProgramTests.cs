using System.Text.Json;
using RaftKv.Server.Cli;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Cli;

/// <summary>
/// The environment does not change the behaviour of a command: proxies, variables, files in the working directory, the
/// terminal.
/// </summary>
[Trait(Tier.Name, Tier.Wide.Cli)]
public sealed class ProgramTests : IDisposable
{
    private readonly string _directory = Directory.CreateTempSubdirectory("raftkv-test-").FullName;

    public void Dispose() => Directory.Delete(_directory, recursive: true);

    /// <summary>Only the node may get the administrator's token.</summary>
    [SkippableTheory]
    [InlineData("tenant list")]
    [InlineData("status")]
    [InlineData("kv watch")]
    [InlineData("lock run x --wait 0 -- true")]
    public async Task Requests_to_nodes_ignore_the_proxy_of_the_environment(string command)
    {
        await using var node = new FakeNode(_ => FakeNode.Answer("400 Bad Request", "refused"));
        await using var proxy = new FakeNode(_ => FakeNode.Answer("400 Bad Request", "proxied"));
        var words = command.Split(" -- ");
        var (_, text) = await BuiltProgram.RunAsync(
            $"\"$0\" {words[0]} --endpoint {node.Endpoint} {(words.Length > 1 ? $"-- {words[1]}" : "")}",
            [("RAFTKV_TOKEN", "secret"),
                .. new[] { "http_proxy", "HTTP_PROXY", "https_proxy", "all_proxy", "ALL_PROXY" }.Select(v => (v, $"http://{proxy.Endpoint}"))]);
        Assert.Empty(proxy.Requests);
        Assert.NotEmpty(node.Requests);
        Assert.DoesNotContain("proxied", text, StringComparison.Ordinal);
    }

    [SkippableFact]
    public async Task A_token_can_come_from_a_file_of_Windows()
    {
        await using var node = new FakeNode(_ => FakeNode.Answer("400 Bad Request", "refused"));
        await BuiltProgram.RunAsync($"\"$0\" status --endpoint {node.Endpoint}", ("RAFTKV_TOKEN", "\uFEFFsecret\r\n"));
        Assert.Contains("Authorization: Bearer secret\r\n", Assert.Single(node.Requests), StringComparison.Ordinal);
        Assert.Equal((ExitCode.Usage, "raftkv: RAFTKV_TOKEN does not contain a valid token\n"),
            await BuiltProgram.RunAsync($"\"$0\" status --endpoint {node.Endpoint}", ("RAFTKV_TOKEN", "geheimer Schlüssel")));
    }

    [SkippableFact]
    public async Task A_token_whose_role_is_not_sufficient_is_named()
    {
        await using var node = new FakeNode(_ => FakeNode.Answer("403 Forbidden", "refused"));
        var (exitCode, text) = await BuiltProgram.RunAsync($"\"$0\" status --endpoint {node.Endpoint}", ("RAFTKV_TOKEN", "secret"));
        Assert.Equal(ExitCode.Failed, exitCode);
        Assert.Contains("refuses this command to the role of the token in RAFTKV_TOKEN", text, StringComparison.Ordinal);
    }

    [SkippableTheory]
    [InlineData("tenant list")]
    [InlineData("status")]
    [InlineData("kv watch")]
    [InlineData("lock info x")]
    public async Task A_redirect_is_not_followed(string command)
    {
        await using var other = new FakeNode(_ => FakeNode.Answer("200 OK", "[]"));
        await using var node = new FakeNode(_ => FakeNode.Answer("307 Temporary Redirect", "", $"Location: http://{other.Endpoint}/\r\n"));
        var error = new StringWriter();
        Assert.Equal(ExitCode.Unreachable, await CommandLineRoot.RunAsync([.. command.Split(' '), "--endpoint", node.Endpoint], error));
        Assert.Equal($"raftkv: {node.Endpoint} did not answer like a RaftKv node; check that it is the HTTP address of a node{Environment.NewLine}",
            error.ToString());
        Assert.Empty(other.Requests);
    }

    /// <summary>Files and variables that other web hosts of .NET read.</summary>
    [SkippableTheory]
    [InlineData("echo '{' > appsettings.json")]
    [InlineData("echo '{' > appsettings.Production.json")]
    [InlineData("mkdir gone; cd gone; rmdir ../gone")]
    [InlineData("export ASPNETCORE_CONTENTROOT=/nonexistent DOTNET_CONTENTROOT=/nonexistent ASPNETCORE_URLS=nonsense "
        + "ASPNETCORE_HOSTINGSTARTUPASSEMBLIES=nonsense")]
    [InlineData("export LANG=xx_YY LC_ALL=nonsense TZ=Nowhere/City TERM=nonsense")]
    public async Task A_node_ignores_configuration_of_web_hosts(string surroundings)
    {
        using var process = BuiltProgram.Start(
            $"cd {_directory}; {surroundings}; exec \"$0\" serve --id n1 --data {_directory}/data --cluster "
                + $"n1=127.0.0.1:{FreePorts.Take()} --resp 127.0.0.1:0 --http 127.0.0.1:0");
        var lines = new List<string>();
        while (await process.StandardOutput.ReadLineAsync().WaitAsync(TimeSpan.FromSeconds(60)) is { } line
            && !line.StartsWith("ready:", StringComparison.Ordinal))
            lines.Add(line);
        Assert.True(!process.HasExited, string.Join('\n', lines));
        process.Kill();
        await process.WaitForExitAsync();
    }

    /// <summary>The node may have another key, so the command opens the backup itself.</summary>
    [SkippableFact]
    public async Task A_restore_from_standard_input_uses_its_key_file()
    {
        await using var node = new FakeNode(_ => FakeNode.Answer("400 Bad Request", "refused"));
        var (exitCode, text) = await BuiltProgram.RunAsync(
            $"cd {_directory}; \"$0\" key create key > created; "
                + $"echo 'no backup of any kind' | \"$0\" restore - --key-file key --endpoint {node.Endpoint}");
        Assert.Equal((ExitCode.Failed, "raftkv: the backup is no backup of RaftKv; nothing was restored\n"), (exitCode, text));
        Assert.Empty(node.Requests);
    }

    [SkippableFact]
    public async Task Arguments_are_passed_literally()
    {
        await using var node = new FakeNode(_ => FakeNode.Answer("400 Bad Request", "refused"));
        await CommandLineRoot.RunAsync(["lease", "set", "web1", "17", "key", "@/etc/hostname", "--ttl", "5m", "--endpoint", node.Endpoint],
            TextWriter.Null);
        await CommandLineRoot.RunAsync(
            ["tenant", "create", "orders", "--max-bytes", "1GB", "--max-value-bytes", "64 KiB", "--endpoint", node.Endpoint], TextWriter.Null);
        Assert.Collection(
            node.Requests,
            r => Assert.All(["\"value\":\"@/etc/hostname\"", "\"ttlMs\":300000"], part => Assert.Contains(part, r, StringComparison.Ordinal)),
            r => Assert.All(["\"maxBytes\":1000000000", "\"maxValueBytes\":65536"], part => Assert.Contains(part, r, StringComparison.Ordinal)));
        var (exitCode, text) = await BuiltProgram.RunAsync($"\"$0\" tenant show \"$(printf 'caf\\351')\" --endpoint {node.Endpoint}");
        Assert.Equal((ExitCode.Usage, "raftkv: an argument is not valid UTF-8\n"), (exitCode, text));
        Assert.Equal(2, node.Requests.Count);
    }

    /// <summary>An operator watches a restart. If no node has ever answered, the command fails.</summary>
    [SkippableFact]
    public async Task Status_with_watch_continues_while_the_node_restarts()
    {
        var asked = 0;
        await using var node = new FakeNode(_ => Interlocked.Increment(ref asked) == 2 ? FakeNode.Answer("503 Service Unavailable", "")
            : FakeNode.Answer("200 OK", """{"nodes":[],"defaultGroup":1,"groups":[]}"""));
        using var process = BuiltProgram.Start($"exec \"$0\" status --watch --json --endpoint {node.Endpoint}");
        var lines = new string?[3];
        for (var i = 0; i < lines.Length; i++)
            lines[i] = await process.StandardOutput.ReadLineAsync().WaitAsync(TimeSpan.FromSeconds(60));
        process.Kill();
        await process.WaitForExitAsync();
        Assert.Collection(lines, l => Assert.StartsWith("{", l, StringComparison.Ordinal),
            l => Assert.StartsWith(node.Endpoint, l, StringComparison.Ordinal), l => Assert.StartsWith("{", l, StringComparison.Ordinal));
    }

    [SkippableTheory]
    [InlineData("--ttl 90x", "--ttl is '90x'; allowed: a number of seconds, or one with a unit, such as 30s or 5m")]
    [InlineData("--ttl 500ms", "--ttl is '500ms'; allowed: a number of seconds, or one with a unit, such as 30s or 5m")]
    [InlineData("--ttl 2s", "--ttl is 2; allowed: 3 to 86400 seconds")]
    public async Task A_wrong_unit_is_refused(string flag, string problem)
    {
        var error = new StringWriter();
        Assert.Equal(ExitCode.Usage, await CommandLineRoot.RunAsync(["lock", "run", "x", .. flag.Split(' '), "--", "true"], error));
        Assert.Equal($"raftkv: {problem}{Environment.NewLine}", error.ToString());
    }

    /// <summary>Paths that the shell does not expand.</summary>
    [SkippableTheory]
    [InlineData("--data=~/kv")]
    [InlineData("--data '$HOME/kv'")]
    [InlineData("--config {0}/n1.json")]
    public async Task A_data_directory_can_be_in_the_home_directory(string flags)
    {
        await File.WriteAllTextAsync($"{_directory}/n1.json", """{ "data": "${HOME}/kv" }""");
        var script = $"mkdir {_directory}/here; cd {_directory}/here; exec \"$0\" serve --id n1 "
            + $"{flags.Replace("{0}", _directory, StringComparison.Ordinal)} --cluster n1=127.0.0.1:{FreePorts.Take()} --resp none --http none";
        using var process = BuiltProgram.Start(script, ("HOME", _directory));
        while (await process.StandardOutput.ReadLineAsync().WaitAsync(TimeSpan.FromSeconds(60)) is { } line
            && !line.StartsWith("ready:", StringComparison.Ordinal))
        {
        }

        process.Kill();
        await process.WaitForExitAsync();
        Assert.True(File.Exists($"{_directory}/kv/identity"));
        Assert.Empty(Directory.GetFileSystemEntries($"{_directory}/here"));
    }

    /// <summary>As after <c>RAFTKV_KEY=$(cat missing)</c>. The data would be unencrypted for good.</summary>
    [SkippableFact]
    public async Task An_empty_master_key_creates_no_data_directory()
    {
        var (exitCode, text) = await BuiltProgram.RunAsync(
            $"\"$0\" serve --id n1 --data {_directory}/kv --cluster n1=127.0.0.1:{FreePorts.Take()} --resp none --http none", ("RAFTKV_KEY", ""));
        Assert.Contains("the variable RAFTKV_KEY has no value", text, StringComparison.Ordinal);
        Assert.NotEqual(ExitCode.Ok, exitCode);
        Assert.False(Directory.Exists($"{_directory}/kv"));
    }

    [SkippableFact]
    public async Task The_log_can_consist_of_JSON_objects()
    {
        // The node logs its start, and then finds that it cannot create the directory.
        var serve = $"\"$0\" serve --id n1 --data /dev/null/n1 --cluster n1=127.0.0.1:{FreePorts.Take()} --resp none --http none";
        var (_, text) = await BuiltProgram.RunAsync($"{serve} --log-format json");
        var first = text.Split('\n')[0];
        using var entry = JsonDocument.Parse(first);
        Assert.Equal("Information", entry.RootElement.GetProperty("LogLevel").GetString());
        Assert.Contains("n1", entry.RootElement.GetProperty("Message").GetString(), StringComparison.Ordinal);
        Assert.DoesNotContain("{\"", (await BuiltProgram.RunAsync(serve)).Text, StringComparison.Ordinal);
    }

    [SkippableFact]
    public async Task Help_fits_the_narrowest_terminal()
    {
        foreach (var columns in new[] { 0, 1, 2, 3, 5, 10 })
        {
            // The program "script" of util-linux creates the terminal.
            var (exitCode, text) = await BuiltProgram.RunAsync($"script -qec \"stty cols {columns}; '$0' serve --help\" /dev/null");
            Assert.True(exitCode == 0 && text.Contains("--cluster", StringComparison.Ordinal), $"{columns}: {text}");
        }
    }
}
