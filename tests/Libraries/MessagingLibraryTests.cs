using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Scenarios;
using Xunit;
using Xunit.Abstractions;

namespace RaftKv.Tests.Libraries;

/// <summary>Libraries that count the subscribers of all nodes, or rely on loaded scripts. A history has 20,000 jobs or messages.</summary>
[Collection(Servers.Name)]
[Trait(Tier.Name, Tier.Wide.Redis)]
public sealed class MessagingLibraryTests(Servers servers, ITestOutputHelper output)
{
    [SkippableTheory]
    [InlineData("socket.io", "plain")]
    [InlineData("socket.io", "sharded")]
    [InlineData("socket.io", "streams")]
    [InlineData("socket.io", "history")]
    [InlineData("bee-queue", "life")]
    [InlineData("bee-queue", "history")]
    public async Task A_library_of_Node_works(string package, string scenario) =>
        output.WriteLine(await (await ClientProgram.ForNodeAsync(servers, package)).RunAsync(scenario));

    [SkippableTheory]
    [InlineData("sidekiq", "life")]
    [InlineData("sidekiq", "history")]
    public async Task A_library_of_Ruby_works(string gem, string scenario) =>
        output.WriteLine(await (await ClientProgram.ForRubyAsync(servers, gem)).RunAsync(scenario));

    [SkippableFact]
    public async Task Bee_queue_keeps_its_scripts_through_a_rolling_restart()
    {
        var program = await ClientProgram.ForNodeAsync(servers, "bee-queue");
        // The program must load the scripts itself.
        await servers.Database.ExecuteAsync("SCRIPT", "FLUSH");
        var running = program.RunAsync("restart");
        await Servers.UntilAsync("the queues are open", async () => running.IsCompleted || await servers.Database.KeyExistsAsync("idle"));
        if (servers.Cluster is { } cluster)
        {
            foreach (var node in cluster.Nodes)
            {
                await cluster.ReplaceProgramAsync(node, cluster.Executable);
                await Bench.AwaitWritesAsync(node);
            }
        }

        await servers.AwaitConnectionsAsync();
        await servers.Database.StringSetAsync("restarted", 1);
        output.WriteLine(await running);
    }
}
