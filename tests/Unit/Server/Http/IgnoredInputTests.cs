using System.Net;
using RaftKv.AspNetCore.Http;
using RaftKv.Server.Cli;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Hosting;
using RaftKv.Tests.Unit.Server.Cli;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Http;

/// <summary>Messages about input without an effect reach the sender of a request and the user of the program.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class IgnoredInputTests
{
    [Theory]
    [InlineData("DELETE", "/v1/tenants/orders?dryRun=true")]
    [InlineData("POST", "/v1/tenants/orders/partitions/0/move?dry_run=true")]
    [InlineData("POST", "/v1/tenants/orders/partitions/0/move?dryRun")]
    [InlineData("POST", "/v1/tenants/orders/partitions/0/move?grup=2")]
    public async Task A_change_that_its_sender_does_not_want_is_refused(string method, string path)
    {
        await using var node = await HttpNode.StartAsync();
        using var answer = await node.SendAsync(method, path);
        Assert.Equal(HttpStatusCode.BadRequest, answer.StatusCode);
        Assert.StartsWith($"The parameter '{path.Split('?', '=')[1]}'", await answer.Content.ReadAsStringAsync(), StringComparison.Ordinal);
        Assert.Equal(HttpStatusCode.OK, await node.StatusAsync("GET", "/v1/tenants/orders"));
    }

    [Theory]
    [InlineData("PATCH", "?gr%C3%B6%0A=1", "{}", "The parameter 'gr??' is unknown; allowed: none.")]
    [InlineData("PATCH", "?dry_run=False", "{}", "The parameter 'dry_run' is unknown; allowed: none.")]
    [InlineData("PATCH", "?dryRun=", "{}", "The parameter 'dryRun' is unknown; allowed: none.")]
    [InlineData("PATCH", "", """{"maxKeys":null}""", "maxKeys is null, and counts as missing")]
    [InlineData("POST", "/tokens", """{"role":"read-only"}""", "this route takes no body, so the body is ignored")]
    public async Task Other_ignored_input_is_named_in_a_header(string method, string path, string body, string warning)
    {
        await using var node = await HttpNode.StartAsync();
        using var client = new HttpClient { BaseAddress = node.Address };
        using var request = new HttpRequestMessage(new(method), $"/v1/tenants/orders{path}") { Content = new StringContent(body) };
        using var answer = await client.SendAsync(request);
        Assert.Equal([warning], answer.EnsureSuccessStatusCode().Headers.GetValues(IgnoredInput.Header));
    }

    [Fact]
    public async Task A_step_that_destroys_data_takes_no_ignored_input()
    {
        await using var cluster = new TestCluster(1);
        var whole = await cluster.StartAsync(0);
        await using var node = await HttpNode.StartAsync(view => view with { Members = whole.Members, Restore = whole.RestoreAsync });
        foreach (var path in new[] { "restores?only=orders&replace=true", "restores?as=&tenant=orders&replace=true", "nodes/n9/give-up?group=2" })
        {
            using var answer = await node.SendAsync("POST", $"/v1/{path}");
            Assert.Matches($"^The parameter '{path.Split('?', '=')[1]}' .* cannot be undone", await answer.Content.ReadAsStringAsync());
        }
    }

    [SkippableFact]
    public async Task Altering_a_tenant_says_that_its_split_still_runs()
    {
        await using var node = await HttpNode.StartAsync();
        var (exitCode, text) = await BuiltProgram.RunAsync(
            $"\"$0\" tenant alter orders --partitions 4 --max-bytes 1Gb --endpoint 127.0.0.1:{node.Port}");
        Assert.Equal(ExitCode.Ok, exitCode);
        Assert.Contains("raftkv: warning: --max-bytes is '1Gb'", text, StringComparison.Ordinal);
        Assert.Contains("the split still runs: orders has 1 of 4 partitions", text, StringComparison.Ordinal);
    }

    [SkippableFact]
    public async Task A_node_logs_ignored_variables_and_creates_no_plain_directory_for_a_misspelt_key()
    {
        var data = Path.Combine(Path.GetTempPath(), Path.GetRandomFileName());
        var (exitCode, text) = await BuiltProgram.RunAsync($"\"$0\" serve --id a --data {data} --cluster a=127.0.0.1:0 --resp none --http none",
            ("RAFTKV_KEYFILE", "key"), ("RAFTKV_REQUIRE_TOKEN", "true"));
        Assert.Equal((ExitCode.CannotStart, false), (exitCode, Directory.Exists(data)));
        Assert.Contains("RAFTKV_REQUIRE_TOKEN is ignored: use the flag --require-token", text, StringComparison.Ordinal);
        Assert.Contains("raftkv: the variable RAFTKV_KEYFILE is ignored", text, StringComparison.Ordinal);
    }
}
