using System.Diagnostics;
using RaftKv.AspNetCore.Http;
using RaftKv.Hosting.Tenants;
using RaftKv.Server.Cli;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Cli;

[Trait(Tier.Name, Tier.Wide.Cli)]
public class CompletionTests
{
    [SkippableTheory]
    [InlineData("ten", "tenant")]
    [InlineData("tenant sh", "show")]
    [InlineData("tenant create --max-b", "--max-bytes")]
    [InlineData("serve --log-format ", "json\ntext")]
    [InlineData("serve --replication-factor ", "1\n3\n5")]
    [InlineData("config check ", "")]
    [InlineData("bogus x", "")]
    public async Task Words_that_begin_like_the_typed_one_are_suggested(string line, string expected)
    {
        var (exit, text) = await BuiltProgram.RunAsync($"\"$0\" '[suggest]' '{line}'");
        Assert.Equal((ExitCode.Ok, expected), (exit, text.TrimEnd()));
    }

    [SkippableFact]
    public async Task Names_come_from_the_running_node()
    {
        await using var node = new FakeNode(request => FakeNode.Answer("200 OK", request.StartsWith("GET /v1/tenants", StringComparison.Ordinal)
            ? ClusterJson.ToText<List<TenantDescription>>([Tenant("orders"), Tenant("users")])
            : "[]"));
        foreach (var (line, expected) in new[] { ("tenant drop --endpoint {0} o", "orders"), ("kv get --endpoint {0} --tenant ", "orders\nusers") })
        {
            var text = "";
            // The program suggests nothing if its request takes a second. Any other result counts.
            await Wait.UntilAsync(async () =>
            {
                var watch = Stopwatch.StartNew();
                (_, text) = await BuiltProgram.RunAsync($"\"$0\" '[suggest]' '{string.Format(null, line, node.Endpoint)}'");
                return text.Length > 0 || watch.Elapsed < TimeSpan.FromSeconds(1);
            });
            Assert.Equal(expected, text.TrimEnd());
        }
    }

    private static TenantDescription Tenant(string name) => new(name, new TenantSettings(), 0, 0, 0, [1]);

    /// <summary>Bash passes the program, the word and the word before as arguments.</summary>
    [SkippableTheory]
    [InlineData("raftkv tenant s", "show")]
    [InlineData("raftkv node dr", "drain")]
    [InlineData("raftkv node drain --endpoint 127.0.0.1:1 ", "")]
    public async Task Bash_completes_with_the_printed_script(string line, string expected)
    {
        var (exit, text) = await BuiltProgram.RunAsync(
            $"PATH=\"${{0%/*}}:$PATH\" bash -c 'source <(raftkv completion bash); COMP_LINE=\"{line}\"; COMP_POINT=${{#COMP_LINE}}; "
            + "_raftkv raftkv; echo \"${COMPREPLY[@]}\"'");
        Assert.Equal((ExitCode.Ok, expected), (exit, text.TrimEnd()));
    }
}
