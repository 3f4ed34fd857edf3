using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Tests.Harness;
using Xunit;
using MemoryCluster = RaftKv.Testing.TestCluster;

namespace RaftKv.Tests.Unit.Hosting.Backup;

/// <summary>Backups through a node that knows of feature level 2, while the groups have that level or the next one.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class BackupDuringUpgradeTests
{
    /// <summary>Position of the keyspace in a ReadCut for a first page.</summary>
    private static readonly Index KeyspaceAt = ^14;

    /// <summary>
    /// A program of level 2 looks for the keys of earlier transactions in whichever keyspace is read. It does not find them among the elements, and
    /// answers that these keys were removed.
    /// </summary>
    [Fact]
    public async Task An_increment_keeps_a_key_that_an_earlier_program_would_miss_among_the_elements()
    {
        await using var cluster = await StartAsync(level: 2);
        await cluster.Tenant.PutAsync("k", "1");
        var cuts = CutsOf(cluster, (command, result) =>
        {
            if (IsRead(command, Keyspace.Elements) && command.Span[^9..].ContainsAnyExcept((byte)0))
                TransferredRecords.WriteRemoved(result, "k"u8);
        });
        var first = await cuts.OpenAsync(default);
        var copy = await first.ReadAsync("default");
        first.KeepKeys(instead: 0);
        await first.DisposeAsync();

        await using var second = await cuts.OpenAsync(default);
        Assert.True(await second.AddToAsync(copy, 0, new(first)));
        Assert.Equal([new("k", "1")], copy);
        Assert.Equal(2, new ClusterBackup(cuts, 1, null, Ambient.Time).Describe(second).Needs);
        Assert.Null(await second.SummarizeAsync(0, default));
    }

    [Fact]
    public async Task A_backup_has_the_level_of_the_groups_and_refuses_misplaced_records()
    {
        await using var cluster = await StartAsync(level: 3);
        await cluster.Tenant.PutAsync("k", "1");
        var added = default((Keyspace Keyspace, byte[] Key)?);
        var cuts = CutsOf(cluster, (command, result) =>
        {
            if (added is { } wrong && IsRead(command, wrong.Keyspace))
                TransferredRecords.WriteRemoved(result, wrong.Key);
        });
        await using var cut = await cuts.OpenAsync(default);
        Assert.Equal(3, new ClusterBackup(cuts, 1, null, Ambient.Time).Describe(cut).Needs);
        Assert.Equal(1, (await cut.SummarizeAsync(0, default))?.Keys);

        foreach (var (keyspace, key) in new[] { (Keyspace.User, 'a'), (Keyspace.User, 'k'), (Keyspace.Elements, 'z') })
        {
            added = (keyspace, [(byte)key]);
            var refusal = await Assert.ThrowsAsync<CutException>(() => cut.ReadAsync("default"));
            Assert.Equal("Group 1 has sent malformed or misplaced records of partition 0.", refusal.Message);
        }
    }

    private static async Task<MemoryCluster> StartAsync(int level)
    {
        var cluster = await MemoryCluster.StartAsync(1, o => (o.Groups, o.KeepsFirstLevel) = (1, true));
        var runtime = cluster.Nodes[0].Node.Runtime;
        runtime.SetFeatureLevel(level);
        await Wait.UntilAsync(() => runtime.Views.All(v => v.FeatureLevel == level));
        return cluster;
    }

    private static ClusterCuts CutsOf(MemoryCluster cluster, Action<PooledBuffer, PooledBuffer> afterAnswer) =>
        new InterposedCutNode(cluster.Nodes[0].Node, () => Task.CompletedTask) { KnownLevel = 2, AfterAnswer = afterAnswer }.CreateCuts();

    private static bool IsRead(PooledBuffer command, Keyspace keyspace) =>
        CommandEnvelope.Kind(command.Span) == CommandKind.ReadCut && command.Span[KeyspaceAt] == (byte)keyspace;
}
