using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Collections;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Collections;

/// <summary>Queues that move into groups whose dropped partitions had much higher revisions.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class QueueMoveTests
{
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Deliveries_outlast_a_move_or_split_after_a_restored_copy_was_dropped(bool splits)
    {
        await using var cluster = await TestCluster.StartAsync(1, o => (o.Groups, o.RequestTimeout) = (3, TimeSpan.FromMinutes(1)));
        var (node, tenants) = (cluster.Nodes[0].Node, cluster.Nodes[0].Node.Tenants);
        var shop = await tenants.CreateAsync("shop");
        await tenants.CreateAsync("other", new() { Partitions = 3 });
        using var backup = new MemoryStream();
        await node.BackupAsync(backup);
        backup.Position = 0;
        await node.RestoreAsync(backup, new RestoreOptions { Tenants = ["other"], As = "copy" });
        for (var partition = 0; partition < 3; partition++)
            await tenants.MoveAsync("copy", partition, (uint)partition + 1);
        await tenants.DropAsync("copy");

        List<(string Key, ulong Revision, QueueMessage<string> Message)> taken = [];
        for (var i = 0; i < 8; i++)
        {
            var queue = shop.Queue($"q{i}", new QueueOptions { LeaseTime = TimeSpan.FromMinutes(5) });
            await queue.EnqueueAsync("job");
            taken.Add(($"k{i}", (await shop.PutAsync($"k{i}", "before")).Revision, await queue.DequeueAsync()));
        }

        if (splits)
        {
            await tenants.AlterAsync("shop", settings => settings with { Partitions = 2 });
            await Wait.UntilAsync(async () => (await tenants.DescribeAsync("shop")).Groups.Count == 2);
        }
        else
        {
            await tenants.MoveAsync("shop", 0, ((await tenants.DescribeAsync("shop")).Groups[0] % 3) + 1);
        }

        foreach (var (key, _, message) in taken)
        {
            Assert.True((await shop.PutAsync(key, "after")).Revision > taken[^1].Revision);
            Assert.True(await message.CompleteAsync());
        }
    }
}
