using System.Text;
using RaftKv.Engine.Io;
using RaftKv.Hosting;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Node;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Harness.Wait;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>A single node loses some old values on its disk, in a store that is large enough for key files.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class OnlyCopyTests
{
    private const int Keys = 140;

    private static readonly byte[] Value = Store.StoreFixture.Value(1, 512 << 10);

    [Fact]
    public async Task The_node_serves_the_other_keys_and_is_whole_when_the_named_ones_are_written_again()
    {
        await using var cluster = new TestCluster(1, o => (o.Shards, o.RetainedLogBytes, o.StoreMemoryBytes, o.ScrubRate) = (1, 0, 128 << 20, 0));
        await cluster.StartAllAsync();
        await UntilAsync(() => cluster[0].Running.Open.Directory.Level >= 6);
        for (var i = 0; i < Keys; i++)
            await cluster[0].DefaultTenant.PutAsync(Encoding.UTF8.GetBytes($"key {i}"), Value);
        await cluster[0].Runtime.CheckpointAsync(Patience);
        await cluster[0].DefaultTenant.PutAsync("last", "1");
        await cluster.StopAsync(0);
        var directory = cluster.DirectoryOf(0);
        using (var log = File.OpenHandle(Path.Combine(directory, "store-0", "log.0"), access: FileAccess.Write))
            RandomAccess.Write(log, new byte[256 << 10], (10 << 20) + (128 << 10));

        var findings = Inspect(directory);
        Assert.Contains("start the node", findings[0].Remedy, StringComparison.Ordinal);
        Assert.Matches("^tenant default has lost the saved values of these keys: 'key (19|20)'$", findings[1].Problem);
        var lost = findings[1].Problem.Split('\'')[1];
        var lines = new Transport.LineLogger();
        using var loggers = new DamagedLogStartTests.SingleLogger(lines);
        var node = cluster.Nodes[0] = await RaftKvNode.StartAsync(cluster.OptionsOf(0), loggers);
        await node.FirstReady.WaitAsync(Patience);
        await Assert.ThrowsAnyAsync<RaftKvException>(async () => await node.DefaultTenant.GetAsync(lost));
        // Compaction stops at the lost value, so that the next start meets it at once.
        await lines.ExpectAsync($"the value of key '{lost}' in partition 0 is unreadable");
        await node.DefaultTenant.PutAsync("last", "2");
        await cluster.StopAsync(0);

        var refusal = await Assert.ThrowsAsync<RaftKvStartException>(() => SurvivorRecovery.Open(directory).RunAsync(acceptsLoss: false));
        Assert.Contains("lacks the values of some keys", refusal.Message, StringComparison.Ordinal);
        await SurvivorRecovery.Open(directory).RunAsync(acceptsLoss: true);
        node = await cluster.StartAsync(0);
        await node.FirstReady.WaitAsync(Patience);
        await node.DefaultTenant.PutAsync(Encoding.UTF8.GetBytes(lost), Value);
        await UntilAsync(() => node.Runtime.RereadStore(0).All(part => part.Damage is null));
        for (var i = 0; i < Keys; i++)
            Assert.True((await node.DefaultTenant.GetAsync($"key {i}"))!.Value.Value.Span.SequenceEqual(Value));
        await cluster.StopAsync(0);
        Assert.Empty(Inspect(directory));
    }

    private static List<Finding> Inspect(string directory) =>
        DirectoryInspection.Run(new PhysicalFileSystem(), directory, null, static _ => { }).Findings;
}
