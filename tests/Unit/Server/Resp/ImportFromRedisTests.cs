using System.Diagnostics;
using System.Runtime.Versioning;
using System.Text.RegularExpressions;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using RaftKv.Hosting;
using RaftKv.Redis;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Architecture;
using RaftKv.Tests.Unit.Hosting;
using Xunit;
using static RaftKv.Tests.Harness.Wait;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>Runs the shell lines of docs/guide/from-redis.md against a redis-server and a node, and expects the output on that page.</summary>
[Trait(Tier.Name, Tier.Wide.Redis)]
[SupportedOSPlatform("linux")]
public sealed class ImportFromRedisTests : IDisposable
{
    private const string Program = "/usr/bin/redis-server";
    private const string Prompt = "$ ";

    /// <summary>Nine keys in database 0, as on the page. Redis writes each large collection as several commands.</summary>
    private const string Writes = """
        set text "a\x00\r\n\xff"
        set expiring v exat 9999999999
        rpush list $(seq -s ' ' 200)
        hset hash $(seq -s ' ' 100 499)
        sadd set $(seq -s ' ' 100 299)
        zadd ranks -inf last 1.5 half $(seq -s ' ' 400)
        pfadd visitors $(seq -s ' ' 200)
        xadd events 1-1 f a
        xadd events 2-1 f b
        xgroup create events workers 0
        xreadgroup group workers ada count 1 streams events >
        xgroup create empty workers 0 mkstream
        select 3
        rpush list other
        """;

    private const string Reads = """
        get text
        get expiring
        expiretime expiring
        lrange list 0 -1
        hgetall hash
        smembers set
        zrange ranks 0 -1 withscores
        pfcount visitors
        xrange events - +
        xpending events workers
        xinfo groups events
        xinfo groups empty
        select 3
        lrange list 0 -1
        """;

    private readonly string _directory = Directory.CreateTempSubdirectory("raftkv-test-").FullName;

    public void Dispose() => Directory.Delete(_directory, recursive: true);

    [SkippableTheory]
    [InlineData("no")]
    [InlineData("yes")]
    public async Task The_steps_of_the_guide_copy_every_type_and_can_be_repeated(string appendOnly)
    {
        Skip.IfNot(File.Exists(Program), $"{Program} is missing: apt-get install redis-server");
        Skip.IfNot((await RunAsync($"{Program} --version")).Contains("v=7.0.", StringComparison.Ordinal), $"{Program} is not of version 7.0");
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Services.AddRaftKv(options => SmallNode.Configure(options, _directory, FreePorts.Take()));
        builder.Services.AddRaftKvRedisPort("127.0.0.1:0");
        using var host = builder.Build();
        await host.StartAsync();
        var port = FreePorts.Take();
        using var redis = Process.Start(
            Program, ["--bind", "127.0.0.1", "--port", $"{port}", "--dir", _directory, "--logfile", "redis.log", "--appendonly", appendOnly]);
        try
        {
            await RunAsync($"until grep -qs 'Ready to accept' '{_directory}/redis.log'; do sleep 0.1; done");
            await FollowAsync(await PreparePageAsync(host.Services, port));
        }
        finally
        {
            redis.Kill();
            await redis.WaitForExitAsync();
            await host.StopAsync();
        }
    }

    /// <summary>Creates the tenant, and returns the page with the addresses, the access token and the directory of this test.</summary>
    private async Task<ManualPage> PreparePageAsync(IServiceProvider services, int redisPort)
    {
        var node = services.GetRequiredService<RaftKvNode>();
        var port = services.GetRequiredService<RaftKvRedisPort>();
        await node.FirstReady.WaitAsync(Patience);
        await port.OpenAsync();
        await node.Tenants.CreateAsync("shop");
        var text = SourceTree.Read("docs/guide/from-redis.md");
        // With --no-raw, redis-cli prints replies as it does in a terminal.
        Replace("-h 127.0.0.1 -p 6379", $"--no-raw -h 127.0.0.1 -p {redisPort}");
        Replace("-h 10.0.0.1 -p 6379", $"--no-raw -h 127.0.0.1 -p {port.EndPoint!.Port}");
        Replace("TOKEN", await node.Tenants.CreateTokenAsync("shop"));
        Replace("/var/lib/redis", $"'{_directory}'");
        return new ManualPage("", text);

        void Replace(string example, string actual)
        {
            // After a change of the page, its lines must not reach a server that is not this test's.
            Assert.Contains(example, text, StringComparison.Ordinal);
            text = text.Replace(example, actual, StringComparison.Ordinal);
        }
    }

    private static async Task FollowAsync(ManualPage page)
    {
        var shorthands = CommandsOf(page.Blocks[0].Lines.Where(line => line.Contains("() {", StringComparison.Ordinal)));
        Assert.DoesNotContain("(error)", await SendAsync("old", Writes), StringComparison.Ordinal);
        var data = await SendAsync("old", Reads);
        Assert.DoesNotContain("(error)", data, StringComparison.Ordinal);

        foreach (var step in page.Blocks.SkipLast(1))
            await TakeAsync(step);
        Assert.Equal(data, await SendAsync("new", Reads));

        // The last block prepares a second attempt.
        await TakeAsync(page.Blocks[^1]);
        await TakeAsync(page.Blocks.Single(block => block.Text.Contains("--pipe", StringComparison.Ordinal)));
        Assert.Equal(data, await SendAsync("new", Reads));

        // After a slow reply, redis-cli prints a line with its duration.
        Task<string> SendAsync(string side, string commands) => RunAsync($"{shorthands}\n{side} <<END | grep -v '^([0-9.]*s)$'\n{commands}\nEND");

        async Task TakeAsync(ManualPage.CodeBlock step)
        {
            var output = string.Join('\n', step.Lines.Where(line => !IsCommand(line))).Trim();
            var pattern = string.Join(".*", output.Split("...").Select(Regex.Escape));
            Assert.Matches($"^{pattern}$", await RunAsync($"{shorthands}\n{CommandsOf(step.Lines)}"));
        }
    }

    private static bool IsCommand(string line) => line.StartsWith(Prompt, StringComparison.Ordinal);

    private static string CommandsOf(IEnumerable<string> lines) => string.Join('\n', lines.Where(IsCommand).Select(line => line[Prompt.Length..]));

    /// <summary>Returns the output and the errors of a script.</summary>
    private static async Task<string> RunAsync(string script)
    {
        using var shell = Process.Start(new ProcessStartInfo("bash", ["-c", $"exec 2>&1\n{script}"]) { RedirectStandardOutput = true })!;
        try
        {
            return (await shell.StandardOutput.ReadToEndAsync().WaitAsync(Patience)).ReplaceLineEndings("\n").Trim();
        }
        finally
        {
            shell.Kill(entireProcessTree: true);
        }
    }
}
